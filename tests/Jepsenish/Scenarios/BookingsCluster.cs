using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Three processes of <c>samples/Bookings</c>. <c>RAFTKV_BOOKINGS</c> names a published program in place of the built one.</summary>
internal sealed class BookingsCluster : IDisposable
{
    public const int Size = 3;

    /// <summary>The account that sends a request unless the test names another.</summary>
    private const string Owner = "owner@example.com";

    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-bookings-").FullName;
    private readonly string? _published = Environment.GetEnvironmentVariable("RAFTKV_BOOKINGS");
    private readonly string[] _web = TakeAddresses(), _peers = TakeAddresses(), _clients = TakeAddresses();
    private readonly ServerProcess[] _processes;
    private readonly HttpClient _http = new() { Timeout = Patience };
    private readonly ConcurrentDictionary<string, Lazy<Task<string>>> _tokens = [];
    private readonly string _operatorKey = $"{Guid.NewGuid():N}{Guid.NewGuid():N}";
    private readonly string[] _archiveSettings = [];
    private int _requests;

    /// <param name="hasArchive">True if the instances add a restore point to the directory <c>backups</c> every few seconds.</param>
    public BookingsCluster(bool hasArchive = false)
    {
        if (hasArchive)
            _archiveSettings = [$"--RaftKv:ArchiveDirectory={Directory.CreateDirectory($"{_directory}/backups")}", "--RaftKv:ArchiveInterval=5s"];
        if (_published is null)
            ShopInstance.Install(_directory, "RaftKv.Samples.Bookings");
        File.WriteAllText(TokenFile, $"{Guid.NewGuid():N}{Guid.NewGuid():N}");
        Client = new(new() { Addresses = string.Join(',', _clients), TokenFile = TokenFile, RequestTimeout = Patience });
        _processes = [.. Enumerable.Range(0, Size).Select(Start)];
    }

    /// <summary>An administrator's client.</summary>
    public RaftKvClient Client { get; }

    /// <summary>The latest output of the running processes.</summary>
    public IEnumerable<string> Lines => _processes.SelectMany(process => process.Errors);

    /// <summary>The SQLite file that all instances share.</summary>
    public string SearchFile => Path.Combine(_directory, "search-data", "members.db");

    private string TokenFile => Path.Combine(_directory, "token");

    private string LastLines => string.Join("\n\n", _processes.Select(process => string.Join('\n', process.Errors.TakeLast(25))));

    public async Task KillAndStartAsync(params int[] instances)
    {
        Assert.True(_processes.All(process => process.IsAlive), $"an instance has ended by itself\n{LastLines}");
        await Task.WhenAll(instances.Select(i => _processes[i].KillAsync()));
        foreach (var i in instances)
        {
            using var killed = _processes[i];
            _processes[i] = Start(i);
        }
    }

    /// <summary>Sends a request once. Returns null if the caller has to repeat it.</summary>
    /// <param name="account">An address, which is registered at its first use; null for no login.</param>
    public async Task<Answer?> TrySendAsync(int instance, HttpMethod method, string path, object? body = null, string? account = Owner)
    {
        using var request = new HttpRequestMessage(method, $"http://{_web[instance]}/{path}");
        request.Content = body is null ? null : JsonContent.Create(body);
        if (account is not null)
            request.Headers.Authorization = new("Bearer", await _tokens.GetOrAdd(account, email => new(() => LogInAsync(email))).Value);
        try
        {
            using var answer = await _http.SendAsync(request);
            Assert.True(answer.StatusCode != HttpStatusCode.InternalServerError, $"{method} {path} has failed\n{LastLines}");
            // An instance that has started during an outage cannot read tokens yet.
            return answer.StatusCode is HttpStatusCode.ServiceUnavailable or HttpStatusCode.GatewayTimeout
                || (answer.StatusCode == HttpStatusCode.Unauthorized && account is not null)
                ? null
                : new(answer.StatusCode, await answer.Content.ReadAsStringAsync());
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException)
        {
            return null;
        }
    }

    /// <summary>Repeats a request at the instances in turn, as a load balancer would.</summary>
    public async Task<Answer> SendAsync(HttpMethod method, string path, object? body = null, string? account = Owner)
    {
        var (answer, attempts, first) = (default(Answer), 0, Interlocked.Increment(ref _requests));
        await UntilAsync($"{method} {path} is answered", async () =>
            (answer = await TrySendAsync((first + attempts++) % Size, method, path, body, account)) is not null);
        return answer! with { IsRepeated = attempts > 1 };
    }

    /// <summary>Runs the command <c>raftkv</c> as an operator, in the parent directory of the archive.</summary>
    public Task<ChildProcess.Result> OperateAsync(params string[] arguments) => ChildProcess.RunAsync(
        "env", _directory, [$"RAFTKV_TOKEN={_operatorKey}", RealCluster.BuiltServer(), .. arguments], Patience, CancellationToken.None);

    /// <summary>Returns the value for <c>--endpoint</c>.</summary>
    public string EndpointOf(int instance) => $"http://{_web[instance]}/raftkv";

    public async Task UntilAsync(string what, Func<Task<bool>> condition)
    {
        if (!await RealTime.Until(condition, Patience))
            Assert.Fail($"waited in vain until {what}\n{LastLines}");
    }

    public void Dispose()
    {
        Client.Dispose();
        _http.Dispose();
        Array.ForEach(_processes, process => process.Dispose());
        Directory.Delete(_directory, recursive: true);
    }

    private static string[] TakeAddresses() => [.. Enumerable.Range(0, Size).Select(_ => $"127.0.0.1:{FreePorts.Take()}")];

    private async Task<string> LogInAsync(string email)
    {
        var login = new { email, password = "Pass-w0rd" };
        var registered = await SendAsync(HttpMethod.Post, "account/register", login, account: null);
        Assert.True(registered is { Status: HttpStatusCode.OK } or { Status: HttpStatusCode.BadRequest, IsRepeated: true }, $"{registered}");
        var answer = await SendAsync(HttpMethod.Post, "account/login", login, account: null);
        Assert.Equal(HttpStatusCode.OK, answer.Status);
        return (string)JsonNode.Parse(answer.Body)!["accessToken"]!;
    }

    private ServerProcess Start(int i) => ServerProcess.Start(
        _published ?? Path.Combine(_directory, "bookings"),
        [
            $"--contentRoot={_directory}", $"--urls=http://{_web[i]}", "--Logging:Console:LogToStandardErrorThreshold=Trace",
            $"--RaftKv:NodeName=n{i}", $"--RaftKv:DataDirectory={_directory}/n{i}", "--RaftKv:StoreMemoryBytes=128MiB",
            $"--RaftKv:ClientAddress={_clients[i]}", $"--RaftKv:ClientTokenFile={TokenFile}", $"--OperatorKey={_operatorKey}",
            .. _archiveSettings,
            .. _peers.Select((address, member) => $"--RaftKv:Members:n{member}={address}"),
        ],
        Path.Combine(_directory, $"n{i}.log"),
        new Dictionary<string, string> { ["DOTNET_hostBuilder__reloadConfigOnChange"] = "false" });

    /// <summary>An answer. If the request was repeated, an earlier copy can still take effect.</summary>
    internal sealed record Answer(HttpStatusCode Status, string Body, bool IsRepeated = false);
}
