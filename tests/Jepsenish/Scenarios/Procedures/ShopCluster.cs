using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The machines of a shop as in production: each has a secret and a master key, and n1 keeps an archive.</summary>
/// <remarks>Invariant: each wait fails as soon as a process has ended that the test did not stop.</remarks>
internal sealed class ShopCluster : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-procedures-").FullName;
    private readonly List<ShopInstance> _created = [];
    private readonly MachineShim _clock;
    private volatile ShopInstance[] _all = [];
    private volatile ShopInstance[] _workers = [];
    private TimeSpan _clockOffset;
    private bool _shouldKeepLogs;

    public ShopCluster(string tenant, ObjectServer? store = null)
    {
        if (MachineShim.Build(_directory) is not { } library)
        {
            Dispose();
            throw new SkipException("setting the clocks needs Linux and a C compiler");
        }

        (Tenant, _clock) = (tenant, new MachineShim(library, Path.Combine(_directory, "clock")));
        Store = store;
        Archive = store?.UrlOf(Path.GetFileName(_directory)) ?? Directory.CreateDirectory(Path.Combine(_directory, "archive")).FullName;
        ShopInstance.Install(_directory);
        File.WriteAllText(TokenFile, CreateKey());
    }

    /// <summary>Name of the tenant with the shop's data.</summary>
    public string Tenant { get; }

    public string Archive { get; }

    /// <summary>The object store in which all instances keep the archive; null for a directory.</summary>
    public ObjectServer? Store { get; }

    /// <summary>The instances to which customers are sent, by name. One that restarts stays among them. Thread-safe.</summary>
    public ShopInstance[] All => _all;

    /// <summary>The secret that a new machine gets.</summary>
    public string Secret { get; set; } = CreateKey();

    /// <summary>The master key that a new machine gets.</summary>
    public string MasterKey { get; set; } = CreateKey();

    /// <summary>Further arguments of each later start.</summary>
    public string[] Settings { get; set; } = [];

    /// <summary>The zone of each instance that has one, by its name.</summary>
    public Dictionary<string, string> Zones { get; } = [];

    /// <summary>The wall clock of all instances.</summary>
    public DateTimeOffset Now => TimeProvider.System.GetUtcNow() + _clockOffset;

    private string TokenFile => Path.Combine(_directory, "client-token");

    private string[] CommonSettings =>
        [$"--OwnTenant={Tenant != "default"}", "--Shop:PaymentTime=00:00:00.2", "--Logging:Console:FormatterOptions:TimestampFormat=HH:mm:ss.fff "];

    public static string CreateKey() => RandomNumberGenerator.GetHexString(64);

    public static void WriteSecrets(ShopInstance instance, params string[] lines) => WriteFile($"{instance.DataDirectory}.secret", lines);

    public static void WriteMasterKeys(ShopInstance instance, params string[] lines) => WriteFile($"{instance.DataDirectory}.key", lines);

    /// <summary>Sets all wall clocks forward to the next full minute, so that no row waits for the schedule. Returns this minute.</summary>
    public DateTimeOffset SkipToNextMinute()
    {
        var now = Now;
        var rest = TimeSpan.FromTicks(TimeSpan.TicksPerMinute - (now.Ticks % TimeSpan.TicksPerMinute));
        _clock.SetClock(_clockOffset += rest);
        return now + rest;
    }

    /// <summary>Starts instances with new addresses and without data, and waits until they are ready.</summary>
    public async Task AddAsync(params string[] names)
    {
        ShopInstance[] added = [.. names.Select(name => new ShopInstance(name, _directory))];
        ShopInstance[] all = [.. _all.Concat(added).OrderBy(instance => instance.Name, StringComparer.Ordinal)];
        _created.AddRange(added);
        foreach (var instance in added)
        {
            WriteSecrets(instance, Secret);
            WriteMasterKeys(instance, MasterKey);
            Start(instance, all);
        }

        _all = all;
        foreach (var instance in added)
            await UntilAsync($"{instance.Name} is ready", instance.IsReadyAsync);
    }

    /// <summary>Starts workers without data, and waits until they are ready.</summary>
    public async Task<ShopInstance[]> AddWorkersAsync(int count)
    {
        ShopInstance[] added = [.. Enumerable.Range(_workers.Length + 1, count).Select(number => new ShopInstance($"w{number}", _directory))];
        _created.AddRange(added);
        foreach (var worker in added)
            StartWorker(worker);
        _workers = [.. _workers, .. added];
        foreach (var worker in added)
            await UntilAsync($"{worker.Name} is ready", worker.IsReadyAsync);
        return added;
    }

    /// <summary>Gives up the machine of a stopped instance, with its disk.</summary>
    public void Discard(ShopInstance instance)
    {
        _all = [.. _all.Where(other => other != instance)];
        Directory.Delete(instance.DataDirectory, recursive: true);
    }

    /// <summary>Starts a stopped instance or worker, and waits until it is ready.</summary>
    public Task StartAsync(ShopInstance instance)
    {
        if (_workers.Contains(instance))
            StartWorker(instance);
        else
            Start(instance, _all);
        return UntilAsync($"{instance.Name} is ready", instance.IsReadyAsync);
    }

    /// <summary>Shuts an instance down gracefully.</summary>
    public async Task StopAsync(ShopInstance instance)
    {
        AssertNoneHasEnded();
        var exitCode = await instance.Process.TerminateAsync(Patience);
        Assert.True(exitCode == 0, $"{instance.Name} has stopped with exit code {exitCode}");
    }

    public async Task RestartAsync(ShopInstance instance)
    {
        await StopAsync(instance);
        await StartAsync(instance);
    }

    /// <summary>Calls an endpoint of the operator at n1, and returns the answer. Repeats the call only after "unavailable".</summary>
    public async Task<byte[]> OperateAsync(HttpMethod method, string path, byte[]? body = null)
    {
        var answer = await AwaitAsync($"{method} {path} is served",
            () => _all[0].OperateAsync(method, path, Patience, body), a => a.Status != HttpStatusCode.ServiceUnavailable);
        Assert.True((int)answer.Status is >= 200 and < 300, $"{method} {path} has failed: {answer.Status} {Encoding.UTF8.GetString(answer.Body)}");
        return answer.Body;
    }

    /// <summary>Reads an endpoint of the operator.</summary>
    public async Task<T> DescribeAsync<T>(string path) =>
        JsonSerializer.Deserialize<T>(await OperateAsync(HttpMethod.Get, path), JsonSerializerOptions.Web)!;

    public Task UntilAsync(string what, Func<Task<bool>> condition) => AwaitAsync(what, condition, holds => holds);

    public Task UntilAsync(string what, Func<bool> condition) => UntilAsync(what, () => Task.FromResult(condition()));

    /// <summary>Reads a value until it is the expected one, and returns it.</summary>
    public async Task<T> AwaitAsync<T>(string what, Func<Task<T>> read, Func<T, bool> isExpected)
    {
        T last = default!;
        var hasCome = await RealTime.Until(async () =>
        {
            AssertNoneHasEnded();
            return isExpected(last = await read());
        }, Patience);
        Assert.True(hasCome, $"waited in vain until {what}; the last answer was '{last}'");
        return last;
    }

    /// <summary>Keeps the log files beyond <see cref="Dispose"/>. Returns their place and their last lines.</summary>
    public string KeepLogs()
    {
        _shouldKeepLogs = true;
        return $"the whole logs are in {_directory}\n{string.Join('\n', _all.Select(instance => instance.LastLines))}";
    }

    public void Dispose()
    {
        foreach (var instance in _created)
            instance.Dispose();
        foreach (var directory in _shouldKeepLogs ? Directory.GetDirectories(_directory) : [_directory])
            Directory.Delete(directory, recursive: true);
    }

    /// <summary>Replaces a file in one step, because a node can read it at any time.</summary>
    private static void WriteFile(string path, string[] lines)
    {
        File.WriteAllLines($"{path}.new", lines);
        File.Move($"{path}.new", path, overwrite: true);
    }

    private void Start(ShopInstance instance, ShopInstance[] join)
    {
        string[] archive = instance.Name == "n1" || Store is not null ? [$"--RaftKv:ArchiveDirectory={Archive}", "--RaftKv:ArchiveInterval=1s"] : [];
        string[] store = Store is null ? [] :
        [
            $"--S3:Endpoint=http://127.0.0.1:{Store.Port}", "--S3:Region=us-east-1", $"--S3:KeyId={ObjectServer.User}",
            $"--S3:Secret={ObjectServer.Secret}",
        ];
        instance.Start(
            join,
            [ShopInstance.OperatorSetting, .. CommonSettings,
                $"--RaftKv:ClientAddress={instance.ClientAddress}", $"--RaftKv:ClientTokenFile={TokenFile}",
                $"--RaftKv:ClusterSecretFile={instance.DataDirectory}.secret", $"--RaftKv:KeyFile={instance.DataDirectory}.key",
                $"--RaftKv:Zone={Zones.GetValueOrDefault(instance.Name)}", "--RaftKv:ReplaceEmptyNodesAfter=2s",
                "--RaftKv:Groups=4", "--RaftKv:LogSegmentBytes=4MiB", .. archive, .. store, .. Settings],
            _clock);
    }

    private void StartWorker(ShopInstance worker) =>
        worker.StartAsWorker(_all, [.. CommonSettings, $"--RaftKvClient:TokenFile={TokenFile}", .. Settings], _clock);

    private void AssertNoneHasEnded()
    {
        if (_all.Concat(_workers).FirstOrDefault(instance => instance.Process is { IsExpectedToEnd: false, IsAlive: false }) is { } ended)
            Assert.Fail($"{ended.Name} has ended by itself, with exit code {ended.Process.ExitCode}");
    }
}
