using System.Net;
using System.Net.Http.Json;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>An instance or a worker of <c>samples/Shop</c> as a real process, and a client of it.</summary>
internal sealed class ShopInstance(string name, string directory) : IDisposable
{
    private const string OperatorKey = "the-key-of-the-test";

    private static readonly TimeSpan ClientTimeout = TimeSpan.FromSeconds(8);

    private readonly HttpClient _http = new() { BaseAddress = new($"http://127.0.0.1:{FreePorts.Take()}"), Timeout = Timeout.InfiniteTimeSpan };
    private ServerProcess? _process;

    public string Name => name;

    public string DataDirectory => Path.Combine(directory, name);

    public string PeerAddress { get; } = $"127.0.0.1:{FreePorts.Take()}";

    public string ClientAddress { get; } = $"127.0.0.1:{FreePorts.Take()}";

    public int RedisPort { get; } = FreePorts.Take();

    public ServerProcess Process => _process ?? throw new InvalidOperationException($"{name} was not started");

    /// <summary>The end of the log, for the message of a failed test.</summary>
    public string LastLines => $"{name}:\n{string.Join('\n', Process.Errors.TakeLast(25))}";

    /// <summary>Copies the program, with the server's libraries. The gate has compiled those ahead, which shortens each start.</summary>
    public static void Install(string directory, string project = "RaftKv.Samples.Shop")
    {
        var own = new DirectoryInfo(AppContext.BaseDirectory);
        var server = Path.GetDirectoryName(RealCluster.BuiltServer())!;
        var built = Path.Combine(own.Parent!.Parent!.FullName, project, own.Name);
        // The native libraries of a sample's packages.
        if (Path.Combine(built, "runtimes") is var runtimes && Directory.Exists(runtimes))
            Directory.CreateSymbolicLink(Path.Combine(directory, "runtimes"), runtimes);
        foreach (var file in Directory.GetFiles(built))
        {
            var name = Path.GetFileName(file);
            File.Copy(File.Exists(Path.Combine(server, name)) ? Path.Combine(server, name) : file, Path.Combine(directory, name));
        }
    }

    /// <summary>The setting that switches on the endpoints for <see cref="OperateAsync"/>.</summary>
    public static string OperatorSetting => $"--OperatorKey={OperatorKey}";

    public void Start(IEnumerable<ShopInstance> join, IEnumerable<string>? settings = null, MachineShim? machine = null) => StartProcess(
        ["--Redis", $"127.0.0.1:{RedisPort}",
            "--RaftKv:NodeName", name, "--RaftKv:DataDirectory", DataDirectory, $"--RaftKv:Members:{name}", PeerAddress,
            .. JoinSetting(join), "--RaftKv:StoreMemoryBytes", "128MiB",
            .. settings ?? []],
        machine);

    public void StartAsWorker(IEnumerable<ShopInstance> instances, IEnumerable<string> settings, MachineShim machine) => StartProcess(
        ["--RaftKvClient:Name", name, "--RaftKvClient:Addresses", string.Join(',', instances.Select(i => i.ClientAddress)), .. settings], machine);

    public Task KillAsync() => Process.IsAlive ? Process.KillAsync() : throw new InvalidOperationException($"it has ended by itself: {LastLines}");

    public async Task<bool> IsReadyAsync() => await AskAsync(HttpMethod.Get, "health", answer => answer.Content.ReadAsStringAsync()) == "Healthy";

    /// <summary>Returns the status of a request; 0 without an answer.</summary>
    public Task<HttpStatusCode> SendAsync(HttpMethod method, string path) => AskAsync(method, path, answer => Task.FromResult(answer.StatusCode));

    /// <summary>Returns the answer to a GET; the default after a failure.</summary>
    public Task<T?> ReadAsync<T>(string path) =>
        AskAsync(HttpMethod.Get, path, async answer => answer.IsSuccessStatusCode ? await answer.Content.ReadFromJsonAsync<T>() : default);

    /// <summary>Returns the text of a successful answer; null after a failure.</summary>
    public Task<string?> ReadTextAsync(HttpMethod method, string path) =>
        AskAsync(method, path, async answer => answer.IsSuccessStatusCode ? await answer.Content.ReadAsStringAsync() : null);

    /// <summary>Calls the HTTP API as the operator. Returns the status and the body of the answer.</summary>
    public async Task<(HttpStatusCode Status, byte[] Body)> OperateAsync(HttpMethod method, string path, TimeSpan timeout, byte[]? body = null)
    {
        using var limit = new CancellationTokenSource(timeout);
        using var request = new HttpRequestMessage(method, $"raftkv/v1/{path}") { Headers = { Authorization = new("Bearer", OperatorKey) } };
        request.Content = body is null ? null : new ByteArrayContent(body);
        using var answer = await _http.SendAsync(request, limit.Token);
        return (answer.StatusCode, await answer.Content.ReadAsByteArrayAsync());
    }

    public void Dispose()
    {
        _process?.Dispose();
        _http.Dispose();
    }

    /// <summary>An instance that is alone has nobody to join.</summary>
    private string[] JoinSetting(IEnumerable<ShopInstance> join) =>
        string.Join(',', join.Select(instance => instance.PeerAddress)) is var all && all == PeerAddress ? [] : ["--RaftKv:Join", all];

    private void StartProcess(string[] settings, MachineShim? machine)
    {
        _process?.Dispose();
        _process = ServerProcess.Start(
            Path.Combine(directory, "shop"),
            ["--contentRoot", directory, "--urls", $"{_http.BaseAddress}", "--Logging:Console:LogToStandardErrorThreshold", "Trace", .. settings],
            Path.Combine(directory, $"{name}.log"),
            // The machine may have few watches of files left.
            new Dictionary<string, string>(machine?.Environment.ToArray() ?? []) { ["DOTNET_hostBuilder__reloadConfigOnChange"] = "false" });
    }

    private async Task<T?> AskAsync<T>(HttpMethod method, string path, Func<HttpResponseMessage, Task<T>> read)
    {
        try
        {
            using var request = new HttpRequestMessage(method, path);
            using var limit = new CancellationTokenSource(ClientTimeout);
            using var answer = await _http.SendAsync(request, limit.Token);
            return await read(answer);
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException or IOException or System.Net.Sockets.SocketException)
        {
            return default;
        }
    }
}
