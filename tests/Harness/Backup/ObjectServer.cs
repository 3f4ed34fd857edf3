using System.Collections.Concurrent;
using System.Diagnostics;
using Amazon.Runtime;
using Amazon.S3;
using Azure.Storage.Blobs;
using RaftKv.Backup.Azure;
using RaftKv.Backup.S3;
using RaftKv.Hosting;

namespace RaftKv.Tests.Harness.Backup;

/// <summary>MinIO or Azurite on the loopback address, with made-up keys and one bucket. <c>.ci/install-object-stores</c> installs both.</summary>
/// <remarks>A test begins with <c>Skip.If(ObjectServer.IsMissing(scheme), ObjectServer.HowToInstall)</c>.</remarks>
public sealed class ObjectServer : IAsyncDisposable
{
    public const string S3 = "s3", Azure = "azblob";
    public const string Bucket = "backups", User = "testuser", Secret = "bWFkZS11cC1zZWNyZXQx";
    public const string HowToInstall = "the object store is not installed: run .ci/install-object-stores";

    private const string Region = "us-east-1";

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private readonly string _scheme;
    private readonly int _port = FreePorts.Take();
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-objects-").FullName;
    private readonly ConcurrentQueue<string> _output = [];
    private Process? _process;

    static ObjectServer() => Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");

    private ObjectServer(string scheme) => (_scheme, Store) = (scheme, Connect(scheme, _port));

    /// <summary>The store for nodes in this process.</summary>
    public BackupStore Store { get; }

    public int Port => _port;

    /// <summary>The environment that lets raftkv, or an SDK in another process, use this server.</summary>
    public Dictionary<string, string> Variables => _scheme == Azure ? new() { ["AZURE_STORAGE_CONNECTION_STRING"] = ConnectionOf(_port, Secret) }
        : new()
        {
            ["AWS_ENDPOINT_URL"] = EndpointOf(_port), ["AWS_ENDPOINT_URL_S3"] = EndpointOf(_port), ["AWS_REGION"] = Region,
            ["AWS_ACCESS_KEY_ID"] = User, ["AWS_SECRET_ACCESS_KEY"] = Secret, ["AWS_SESSION_TOKEN"] = "", ["AWS_EC2_METADATA_DISABLED"] = "true",
        };

    /// <summary>True if tests should skip. <c>.ci/wide</c> requires the stores, so a failed installation fails their tests.</summary>
    public static bool IsMissing(string scheme) => FindProgram(scheme) is null
        && Environment.GetEnvironmentVariable("REQUIRED_OBJECT_STORES")?.Contains(scheme, StringComparison.Ordinal) != true;

    /// <summary>Returns a store for a port of the loopback address. It repeats no request.</summary>
    public static BackupStore Connect(string scheme, int port, string secret = Secret) =>
        scheme == S3 ? new S3BackupStore(ConnectS3(port, secret)) : new AzureBackupStore(ConnectAzure(port, secret));

    /// <summary>Starts an empty server for <see cref="S3"/> or <see cref="Azure"/>.</summary>
    public static async Task<ObjectServer> StartAsync(string scheme)
    {
        var server = new ObjectServer(scheme);
        try
        {
            await server.ResumeAsync();
            return server;
        }
        catch
        {
            await server.DisposeAsync();
            throw;
        }
    }

    public string UrlOf(string prefix) => $"{_scheme}://{Bucket}/{prefix}";

    /// <summary>Kills the server. MinIO keeps all objects, and Azurite loses them.</summary>
    public async Task StopAsync()
    {
        using var process = _process;
        _process = null;
        process?.Kill();
        await (process?.WaitForExitAsync() ?? Task.CompletedTask);
    }

    /// <summary>Starts the stopped server at its port, and returns when it serves.</summary>
    public async Task ResumeAsync()
    {
        var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _process = Process.Start(DescribeStart())!;
        _process.OutputDataReceived += (_, line) => Record(line.Data ?? "");
        _process.ErrorDataReceived += (_, line) => Record(line.Data ?? "");
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        if (await Task.WhenAny(listening.Task, _process.WaitForExitAsync()).WaitAsync(Patience) != listening.Task)
            throw new InvalidOperationException($"the object store has not started: {string.Join('\n', _output)}");
        await CreateBucketAsync();

        void Record(string line)
        {
            _output.Enqueue(line);
            // Both servers print their endpoint when they serve.
            if (line.Contains(EndpointOf(_port), StringComparison.Ordinal))
                listening.TrySetResult();
        }
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        Directory.Delete(_directory, recursive: true);
    }

    private static string EndpointOf(int port) => $"http://127.0.0.1:{port}";

    private static string ConnectionOf(int port, string secret) => $"AccountName={User};AccountKey={secret};BlobEndpoint={EndpointOf(port)}/{User}";

    private static BlobServiceClient ConnectAzure(int port, string secret) => new(ConnectionOf(port, secret), new() { Retry = { MaxRetries = 0 } });

    private static AmazonS3Client ConnectS3(int port, string secret, int retries = 0) => new(
        new BasicAWSCredentials(User, secret),
        new AmazonS3Config { ServiceURL = EndpointOf(port), ForcePathStyle = true, AuthenticationRegion = Region, MaxErrorRetry = retries });

    private static string? FindProgram(string scheme)
    {
        var name = scheme == S3 ? "artifacts/minio/bin/minio" : "artifacts/azurite/node_modules/.bin/azurite-blob";
        for (var directory = new DirectoryInfo(AppContext.BaseDirectory); directory is not null; directory = directory.Parent)
        {
            if (Path.Combine(directory.FullName, name) is var path && File.Exists(path))
                return path;
        }

        return null;
    }

    private ProcessStartInfo DescribeStart()
    {
        string[] arguments = _scheme == S3 ? ["server", "data", "--address", $"127.0.0.1:{_port}", "--certs-dir", "certs"] :
        [
            "--blobHost", "127.0.0.1", "--blobPort", $"{_port}", "--blobKeepAliveTimeout", "600", "--inMemoryPersistence", "--disableTelemetry",
            "--skipApiVersionCheck", "--silent",
        ];
        return new(FindProgram(_scheme) ?? throw new InvalidOperationException(HowToInstall), arguments)
        {
            WorkingDirectory = _directory, RedirectStandardOutput = true, RedirectStandardError = true,
            Environment =
            {
                ["MINIO_ROOT_USER"] = User, ["MINIO_ROOT_PASSWORD"] = Secret, ["MINIO_UPDATE"] = "off", ["MINIO_BROWSER"] = "off",
                ["MINIO_CALLHOME_ENABLE"] = "off", ["AZURITE_ACCOUNTS"] = $"{User}:{Secret}",
            },
        };
    }

    private async Task CreateBucketAsync()
    {
        if (_scheme == Azure)
        {
            await ConnectAzure(_port, Secret).GetBlobContainerClient(Bucket).CreateIfNotExistsAsync();
            return;
        }

        // MinIO can answer 503 while it completes its start.
        using var client = ConnectS3(_port, Secret, retries: 8);
        if ((await client.ListBucketsAsync()).Buckets is null or [])
            await client.PutBucketAsync(Bucket);
    }
}
