using System.Diagnostics;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Postgres;

/// <summary>Three instances of <c>bench/Postgres/Instance</c> that keep their records in one system.</summary>
internal sealed class Service : IDisposable
{
    private const int Instances = 3, Loaders = 64;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-instances-");
    private readonly WorkerProcess[] _instances;
    private readonly int _records;

    /// <param name="name">Name in the table.</param>
    /// <param name="system">A system that the instance knows.</param>
    /// <param name="program">The published instance.</param>
    /// <param name="records">Number of records.</param>
    /// <param name="ports">Those of the three nodes, or that of PostgreSQL.</param>
    public Service(string name, string system, FileInfo program, int records, int[] ports)
    {
        (Name, _records) = (name, records);
        _instances = [.. Enumerable.Range(0, Instances).Select(i => new WorkerProcess(
            $"instance {i} of {name}", $"{system} {i} {records} \"{_directory.FullName}/{i}\" {string.Join(' ', ports)}", program.FullName))];
    }

    public string Name { get; }

    public Task StartAsync() => Task.WhenAll(_instances.Select(instance => instance.StartAsync()));

    /// <summary>Starts the instances, and creates the records.</summary>
    public async Task LoadAsync()
    {
        await StartAsync();
        await _instances[0].AskAsync("create 1 1");
        await _instances[0].AskAsync($"load {_records} {Loaders}");
    }

    /// <summary>Returns calls a second. Each instance makes a third of the calls, as behind a load balancer, so no quick one counts more.</summary>
    /// <remarks>A single caller uses one instance after the other. More callers are divided among them.</remarks>
    public async Task<double> MeasureAsync(string step, int calls, int callers)
    {
        var each = Math.Max(calls / Instances, callers);
        var began = Stopwatch.GetTimestamp();
        if (callers < Instances)
        {
            foreach (var instance in _instances)
                await instance.AskAsync($"{step} {each} {callers}");
        }
        else
        {
            await Task.WhenAll(_instances.Select((instance, i) => instance.AskAsync($"{step} {each} {(callers + i) / Instances}")));
        }

        return Instances * each / Stopwatch.GetElapsedTime(began).TotalSeconds;
    }

    public void Dispose()
    {
        Array.ForEach(_instances, instance => instance.Dispose());
        _directory.Delete(recursive: true);
    }
}
