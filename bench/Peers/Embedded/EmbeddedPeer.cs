using System.Text.Json;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Peers.Embedded;

/// <summary>An embedded library with three members and their callers in one process, so that no client protocol is measured.</summary>
/// <param name="name"><see cref="RaftKv"/> or <see cref="DotNext"/>. Libraries in other languages have their own classes.</param>
/// <param name="description">Description of the software.</param>
/// <param name="arguments">More arguments of <see cref="EmbeddedWorker"/>.</param>
internal class EmbeddedPeer(string name, string description, string arguments = "") : Peer(name)
{
    /// <summary>RaftKv's nodes.</summary>
    public const string RaftKv = "raftkv-embedded";

    /// <summary>dotNext's Raft.</summary>
    public const string DotNext = "dotnext";

    private WorkerProcess? _worker;

    /// <inheritdoc/>
    public override string Reference => RaftKv;

    /// <inheritdoc/>
    public override string Description => description;

    /// <inheritdoc/>
    public override async Task StartAsync(string directory, CancellationToken cancellation)
    {
        _worker = await CreateWorkerAsync(directory, cancellation);
        await _worker.StartAsync().WaitAsync(cancellation);
    }

    /// <inheritdoc/>
    public override async Task FillAsync(LoadOptions load, CancellationToken cancellation) =>
        await AskAsync(EmbeddedWorker.Fill, load with { Clients = 256 }, cancellation);

    /// <inheritdoc/>
    public override Task<LoadResult> MeasureAsync(LoadOptions load, CancellationToken cancellation) => AskAsync("", load, cancellation);

    /// <inheritdoc/>
    public override void Dispose()
    {
        _worker?.Dispose();
        base.Dispose();
    }

    /// <summary>
    /// Creates the process of the members and their callers, without starting it. It accepts the commands of <see cref="EmbeddedWorker"/>.
    /// </summary>
    protected virtual Task<WorkerProcess> CreateWorkerAsync(string directory, CancellationToken cancellation) =>
        Task.FromResult(new WorkerProcess(Name, $"{EmbeddedWorker.CommandName} --system {Name} --data \"{directory}\" {arguments}"));

    private async Task<LoadResult> AskAsync(string prefix, LoadOptions load, CancellationToken cancellation)
    {
        var answer = await _worker!.AskAsync(prefix + JsonSerializer.Serialize(load)).WaitAsync(cancellation);
        return answer.StartsWith('{') ? LoadResult.FromJson(answer) : throw new InvalidOperationException(answer);
    }
}
