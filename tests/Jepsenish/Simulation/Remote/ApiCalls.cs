using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>
/// Makes the Redis requests of a workload as calls of a client without data, so that the same checkers judge both kinds of clients. After an
/// unknown outcome it asks for that outcome, and reports the answer as certain.
/// </summary>
internal sealed class ApiCalls(ClientMachine machine, string tenantName, SeededRandom random)
{
    private static readonly RespReply Ok = new('+', "OK"), Nil = new('$', null);

    private (string Key, ulong Revision)? _watched;

    private Tenant Tenant => machine.Process.Open(tenantName);

    /// <summary>Some calls reach their deadline while others of the process go on.</summary>
    private TimeSpan Timeout => TimeSpan.FromMilliseconds(random.Pick([100, 2_000, 2_000]));

    /// <summary>Returns the replies; null if the client's process ends first.</summary>
    public Task<RespReply[]?> AskAllAsync(IReadOnlyList<string[]> requests) => machine.Process.CallAsync<RespReply[]>(async () =>
    {
        if (requests is [["WATCH", _], ["GET", var key]])
            return [Ok, await JudgeAsync(WatchAsync(key), null)];
        // A write that has ended as unknown has no order with later ones, so a pipeline never reports it as done.
        if (requests is not [["MULTI"], .., ["EXEC"]])
            return await Task.WhenAll(requests.Select(words => JudgeAsync(CallAsync(words), requests is [["SET" or "APPEND", ..]] ? Ok : null)));
        var commands = requests.Take(1..^1).ToList();
        var ifCommitted = commands.Exists(words => words[0] == "GET") ? null : new RespReply('*', null, [.. commands.Select(_ => Ok)]);
        return [.. requests.Skip(1).Select(_ => Ok), await JudgeAsync(TransactAsync(commands), ifCommitted)];
    });

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    private static RespReply TokenOf(LockState state) => state.IsHeld ? new(':', state.FencingToken.ToString(CultureInfo.InvariantCulture)) : Nil;

    private static LockOptions LockOptionsOf(string[] words) => words switch
    {
        [.. var rest, "SHARED"] => LockOptionsOf(rest) with { IsShared = true },
        [.. var rest, "PERMITS", var permits] => LockOptionsOf(rest) with { Permits = (int)Number(permits) },
        [.. var rest, "WAIT", var wait] => LockOptionsOf(rest) with { Wait = TimeSpan.FromMilliseconds(Number(wait)) },
        _ => new LockOptions { TimeToLive = TimeSpan.FromMilliseconds(Number(words.Single())), Wait = TimeSpan.Zero },
    };

    private static NotSupportedException Unknown(string[] words) => new($"no call stands for {string.Join(' ', words)}");

    private async Task<RespReply> CallAsync(string[] words) => words switch
    {
        ["GET", var key] => new('$', (await Tenant.GetAsync(key))?.Text),
        ["STRLEN", var key] => new(':', $"{(await Tenant.GetAsync(key))?.Value.Length ?? 0}"),
        ["MGET", .. var keys] => await TransactAsync([.. keys.Select(key => new[] { "GET", key })]),
        ["LOCK.ACQUIRE", var name, var owner, .. var rest] => TokenOf(await Tenant.AcquireLockAsync(name, owner, LockOptionsOf(rest))),
        ["LOCK.RENEW", var name, var owner, var life] => TokenOf(await Tenant.RenewLockAsync(name, owner, TimeSpan.FromMilliseconds(Number(life)))),
        _ => await WriteAsync(words),
    };

    private async Task<RespReply> WriteAsync(string[] words)
    {
        await (words switch
        {
            ["SET", var key, var value] => Tenant.PutAsync(key, value, new() { Timeout = Timeout }).AsTask(),
            ["DEL", var key] => Tenant.DeleteAsync(key).AsTask(),
            ["APPEND", var key, var value] => Tenant.ExecuteAsync(AppendCall.Name, [key], value, new() { Timeout = Timeout }).AsTask(),
            ["LOCK.RELEASE", var name, var owner] => Tenant.ReleaseLockAsync(name, owner).AsTask(),
            ["LOCK.GUARD", var prefix, var name] => Tenant.GuardAsync(prefix, name),
            ["LOCK.WITH", var name, var token, "SET", var key, var value] =>
                Tenant.PutAsync(key, value, new() { Lock = new(name, (ulong)Number(token)) }).AsTask(),
            ["LEASE.SET", var name, var token, var key, var value] =>
                Tenant.PutAsync(key, value, new() { Lease = new(name, (ulong)Number(token)) }).AsTask(),
            _ => throw Unknown(words),
        });
        return Ok;
    }

    private async Task<RespReply> WatchAsync(string key)
    {
        var entry = await Tenant.GetAsync(key);
        _watched = (key, entry?.Revision ?? 0);
        return new('$', entry?.Text);
    }

    private async Task<RespReply> TransactAsync(List<string[]> commands)
    {
        using var batch = Tenant.CreateBatch();
        if (_watched is var (watched, revision))
            batch.Require(watched, revision);
        _watched = null;
        commands.ForEach(words => _ = words switch
        {
            ["GET", var key] => batch.Get(key),
            ["SET", var key, var value] => batch.Put(key, value),
            ["APPEND", var key, var value] => batch.Execute(AppendCall.Name, [key], value),
            ["INCRBY", var key, var amount] => batch.Increment(key, Number(amount)),
            ["DECRBY", var key, var amount] => batch.Increment(key, -Number(amount)),
            _ => throw Unknown(words),
        });
        var result = await Tenant.TransactAsync(batch, options: new() { Timeout = Timeout });
        return !result.Succeeded ? Nil
            : new('*', null, [.. commands.Select((words, i) => words[0] == "GET" ? new RespReply('$', result.Items[i].Entry?.Text) : Ok)]);
    }

    /// <summary>Turns an exception into the error with the same meaning. All but one promise that the call had no effect.</summary>
    private async Task<RespReply> JudgeAsync(Task<RespReply> call, RespReply? ifCommitted)
    {
        RespReply reply;
        try
        {
            reply = await call;
        }
        catch (OutcomeUnknownException e)
        {
            reply = await FindOutcomeAsync(e.Request, ifCommitted) ?? new('-', $"UNKNOWN {e.Message}");
            machine.Cluster.History.Count("client outcome", Client.Judge(reply));
        }
        catch (RaftKvException e) when (e is not (ClientAccessException or WrongValueException or LockMismatchException))
        {
            reply = new('-', $"{(e is StaleFencingTokenException ? "STALETOKEN" : "CLUSTERDOWN")} {e.Message}");
        }

        machine.Cluster.History.Count("client call", reply.ErrorCode == "STALETOKEN" ? EventType.Fail : Client.Judge(reply));
        return reply;
    }

    private async Task<RespReply?> FindOutcomeAsync(RequestId request, RespReply? ifCommitted)
    {
        try
        {
            // The question cancels the write, and some writes are to arrive late.
            var outcome = random.Chance(800) ? await Tenant.GetOutcomeAsync(request) : default;
            return outcome.Kind == OutcomeKind.Unknown ? null : outcome.TookEffect ? ifCommitted : new('-', $"CLUSTERDOWN {request} had no effect");
        }
        catch (RaftKvException e) when (e is UnavailableException or OutcomeUnknownException)
        {
            return null;
        }
    }
}
