using System.Diagnostics;
using System.Net.Http.Json;
using System.Text.Json;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Tenants;

/// <summary>
/// Many tenants with bounded data use small machines, while an operator splits, backs up and restores. No node may end, and memory and disk
/// have to level off. Problems go to <see cref="RealCluster.Findings"/>.
/// </summary>
internal sealed class TenantSoak(RealCluster cluster, List<SmallMachine> machines, TimeSpan duration)
{
    private const int TenantsPerLargeOne = 20, PartitionsAfterSplit = 3;

    /// <summary>In a shorter run, the data and the caches still grow.</summary>
    private static readonly TimeSpan TimeToLevelOff = TimeSpan.FromMinutes(10);

    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    private readonly List<TenantLoad> _loads = [];
    private readonly Stopwatch _time = new();

    private string Endpoint => $"127.0.0.1:{cluster.Nodes[0].HttpPort}";

    public async Task RunAsync(int tenants, int rate, CancellationToken cancellation)
    {
        await Task.WhenAll(machines.Select(machine => machine.StartAsync()));
        for (var i = 0; i < tenants; i++)
        {
            var name = $"tenant-{i}";
            await SetPartitionsAsync(HttpMethod.Put, name, 1, cancellation);
            var node = cluster.Nodes[i % cluster.Nodes.Count];
            _loads.Add(new TenantLoad(await PartitionShuffle.LogInAsync(node, name), node, isLarge: i % TenantsPerLargeOne == 0));
        }

        _time.Start();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var perCommand = TimeSpan.FromSeconds((double)tenants / rate);
        var procedures = OperateAsync(stop.Token);
        List<Task> work = [procedures, .. _loads.Select((load, i) => load.RunAsync(perCommand, (double)i / tenants, stop.Token))];
        for (var second = 0; _time.Elapsed < duration || !procedures.IsCompleted; second++)
        {
            var use = string.Join("; ", machines.Select(machine => machine.Sample()));
            if (second % 30 == 0)
                Say(use);
            if (work.Exists(task => task.IsFaulted || task.IsCanceled) || stop.IsCancellationRequested)
                break;
            await RealTime.Pass(TimeSpan.FromSeconds(1), cancellation);
        }

        await stop.CancelAsync();
        machines.ForEach(machine => machine.Check(mustLevelOff: _time.Elapsed >= TimeToLevelOff));
        await Task.WhenAll(work);
        cancellation.ThrowIfCancellationRequested();
        if (_time.Elapsed < TimeToLevelOff)
            Say("the run is too short to check that memory and disk level off");
        await CheckClientsAsync(planned: (long)(rate * duration.TotalSeconds));
    }

    private async Task CheckClientsAsync(long planned)
    {
        var sent = _loads.Sum(load => load.Sent.Values.Sum());
        var errors = _loads.SelectMany(load => load.Errors).ToList();
        Say($"{sent} commands, {errors.Count} errors");
        foreach (var kind in errors.GroupBy(error => error.Text.Split(' ')[0]))
            Say($"{kind.Count()} like: {kind.First().Text}");
        if (errors.Count * 100L > sent)
            cluster.Report($"{errors.Count} of {sent} commands failed");
        if (2 * sent < planned)
            cluster.Report($"the nodes answered only {sent} of {planned} planned commands");
        // The commands on large collections are too few for the check of all commands.
        foreach (var (command, failed) in errors.CountBy(error => error.Command))
        {
            if (failed * 10L > _loads.Sum(load => load.Sent.GetValueOrDefault(command)))
                cluster.Report($"{command} failed {failed} times, which is more than a tenth");
        }

        foreach (var load in _loads)
            await load.CheckCounterAsync(load.Increments);
    }

    /// <summary>Runs the procedures early, so that the second half shows whether the nodes level off.</summary>
    private async Task OperateAsync(CancellationToken stop)
    {
        await RealTime.Pass(duration / 6, stop);
        foreach (var load in _loads.Where(load => load.IsLarge))
            await SetPartitionsAsync(HttpMethod.Patch, load.Tenant, PartitionsAfterSplit, stop);
        foreach (var load in _loads.Where(load => load.IsLarge))
        {
            if (!await RealTime.Until(() => IsSplitAsync(load.Tenant, stop), TimeSpan.FromMinutes(3)))
                throw new TimeoutException($"the split of {load.Tenant} did not end");
        }

        Say("the splits have ended");
        await RealTime.Pass(duration / 6, stop);
        stop.ThrowIfCancellationRequested();
        var backups = Path.Combine(cluster.Directory, "backups");
        var increments = _loads[0].Increments;
        await RunProgramAsync("backup", backups);
        await RunProgramAsync("restore", backups, "--tenant", _loads[0].Tenant, "--as", "restored");
        await _loads[0].CheckCounterAsync(increments, await PartitionShuffle.LogInAsync(cluster.Nodes[0], "restored"));
    }

    private async Task<bool> IsSplitAsync(string tenant, CancellationToken stop)
    {
        await RealTime.Pass(TimeSpan.FromMilliseconds(300), stop);
        using var answer = await Http.GetAsync(UriOf(tenant), stop);
        return answer.IsSuccessStatusCode
            && (await answer.Content.ReadFromJsonAsync<JsonElement>(stop)).GetProperty("groups").GetArrayLength() == PartitionsAfterSplit;
    }

    private async Task SetPartitionsAsync(HttpMethod method, string tenant, int partitions, CancellationToken stop)
    {
        using var request = new HttpRequestMessage(method, UriOf(tenant)) { Content = JsonContent.Create(new { partitions }) };
        using var answer = await Http.SendAsync(request, stop);
        if (!answer.IsSuccessStatusCode)
            throw new InvalidOperationException($"{method} of {tenant} failed: {await answer.Content.ReadAsStringAsync(stop)}");
    }

    private async Task RunProgramAsync(params string[] arguments)
    {
        if (await SmallMachine.TryRunAsync(cluster.Executable, [.. arguments, "--endpoint", Endpoint]) is { } error)
            throw new InvalidOperationException($"the {arguments[0]} failed: {error}");
        Say($"the {arguments[0]} has ended");
    }

    private Uri UriOf(string tenant) => new($"http://{Endpoint}/v1/tenants/{tenant}");

    private void Say(string text) => Console.WriteLine($"{(int)_time.Elapsed.TotalSeconds,5} s  {text}");
}
