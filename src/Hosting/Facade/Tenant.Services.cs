using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>What the library's background services need of their tenant.</content>
public sealed partial class Tenant
{
    /// <summary>Shows in the health check that a service of this tenant waits. Returns true if the caller should log the reason.</summary>
    /// <param name="service">Name of the service.</param>
    /// <param name="reason">Reason without stored values.</param>
    /// <param name="pause">Time before the service's next request.</param>
    internal bool ReportProblem(string service, string reason, TimeSpan pause) =>
        Queues?.Problems.Report($"{service} of tenant {Name}", reason, pause + _timeout) == true;

    /// <summary>Gives an encoded command its kind that no quota of keys or bytes refuses, if the cluster has the feature level.</summary>
    internal void WaiveQuota(Span<byte> command, CommandKind kind)
    {
        if (_executor.FeatureLevel >= FeatureLevel.Of(kind))
            CommandEnvelope.SetKind(command, kind);
    }

    /// <summary>Writes the key of a singleton's leader, also in a full tenant.</summary>
    internal ValueTask<PutResult> PutBeyondQuotaAsync(string name, string value, WriteOptions options, CancellationToken cancellationToken)
    {
        var key = Encoding.UTF8.GetBytes(name);
        var operation = Rent<PutResult>(key, OperationKind.Write, null);
        PutCommand.Encode(operation.Command, key, Encoding.UTF8.GetBytes(value), expiry: TenantChecks.Expiry(options));
        WaiveQuota(operation.Command.WritableSpan, CommandKind.PutBeyondQuota);
        return RunWriteAsync(operation, AddConditions(operation, key, options.Lock, options.Lease), ReadPut, cancellationToken);
    }
}
