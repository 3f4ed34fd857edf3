using System.Formats.Tar;
using System.IO.Compression;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Creates data directories with a released program: an archive per cluster, and a file of questions with the program's answers.
/// </summary>
internal sealed class DataRecorder(string host, string release, string folder)
{
    /// <summary>Small log segments and checkpoints, so that a directory has several of both.</summary>
    private const string SmallFiles = """{ "logSegmentBytes": 1048576, "checkpointBytes": 1048576 }""";

    /// <summary>The least memory, with which a store gets key files from 64 MiB on, and no other copy of the values.</summary>
    private const string SmallMemory = """
        { "logSegmentBytes": "2MiB", "checkpointBytes": "1MiB", "storeMemoryBytes": "128MiB", "retainedLogBytes": 0, "changeHistoryBytes": "1MiB" }
        """;

    /// <summary>Name of the recorded directory with key files. It has no other content.</summary>
    public const string LargeNode = "large-node-stopped";

    /// <summary>Name of the recorded archive, and of its directory in the packed file.</summary>
    public const string Archive = "archive";

    /// <summary>Names of the recorded export, and of the file with the answers after its import.</summary>
    public const string Export = "export.jsonl.gz", ExportAnswers = "export.txt";

    /// <summary>Suffix of the file with the master key of an encrypted directory.</summary>
    public const string KeySuffix = ".key";

    private const int Writers = 4;

    private static readonly string[] AllTenants = ["default", "orders", "carts", "split"];

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <summary>Creates all archives.</summary>
    public async Task RecordAsync()
    {
        Directory.CreateDirectory(folder);
        await RecordAsync("one-node-stopped", "one node, stopped in order", 1, null, StopAsync);
        await RecordAsync("one-node-killed", "one node with small log segments and checkpoints, killed under writes", 1, SmallFiles, KillAsync);
        await RecordAsync("three-nodes-stopped", "three nodes, of which one was removed and one has joined since, stopped in order", 3, SmallFiles,
            ReplaceNodeAsync);
        await RecordAsync("three-nodes-killed", "three nodes with small log segments and checkpoints, killed together under writes", 3, SmallFiles,
            KillAsync);
        if (release == ReleasedHost.First)
            return;
        await RecordAsync("encrypted-node-stopped", "one node with encrypted data, stopped in order", 1, SmallFiles, StopAsync, isEncrypted: true);
        await RecordAsync("encrypted-node-killed", "one node with encrypted data, killed under writes", 1, SmallFiles, KillAsync, isEncrypted: true);
        await RecordArchiveAsync();
        if (ReleasedHost.HasLevel6(release))
            await RecordAsync(LargeNode, "one node whose store has key files, stopped in order", 1, SmallMemory, StopAsync);
    }

    private async Task RecordAsync(string name, string what, int nodes, string? config, Func<RealCluster, StoredContent, Task<List<Question>>> end,
        bool isEncrypted = false)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-record-").FullName;
        try
        {
            using var cluster = new RealCluster(directory, host, config, nodes);
            var key = isEncrypted ? Path.Combine(folder, name + KeySuffix) : null;
            if (key is not null)
            {
                await File.WriteAllTextAsync(key, MasterKey.CreateText());
                cluster.Nodes[0].MoreArguments = ["--key-file", key];
            }

            await cluster.StartAsync();
            // Encrypted data cannot be compressed, and three nodes have three copies, so these directories get less data.
            var isSmall = isEncrypted || nodes > 1;
            using var content = new StoredContent(cluster, isSmall ? ["default"] : AllTenants, release, key) { IsSmall = isSmall };
            await (name == LargeNode ? content.WritePagesAsync() : content.WriteAsync());
            var questions = await AskAsync(cluster.Nodes[0], content.Questions, content.Tenants);
            questions.AddRange(await end(cluster, content));
            await WriteAsync(name, what, content, questions);
            Pack(cluster.Directory, cluster.Nodes.Select(n => n.DataDirectory), Path.Combine(folder, $"{name}.tar.gz"));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>
    /// Records an archive with increments. The answers are those of a new cluster in which the released program has restored it.
    /// </summary>
    private async Task RecordArchiveAsync()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-record-").FullName;
        try
        {
            var archive = Directory.CreateDirectory(Path.Combine(directory, Archive)).FullName;
            using var cluster = new RealCluster(Path.Combine(directory, "cluster"), host, SmallFiles, nodes: 1);
            cluster.Nodes[0].MoreArguments = ["--archive", archive, "--archive-interval", "1s"];
            await cluster.StartAsync();
            using var content = new StoredContent(cluster, AllTenants, release);
            await content.WriteAsync();
            // The second one after the last write has begun after it.
            var backups = Directory.GetFiles(archive).Length;
            if (!await RealTime.Until(() => Task.FromResult(Directory.GetFiles(archive).Length >= backups + 2), Patience))
                throw new TimeoutException($"the archive has no new backup after {Patience.TotalSeconds} s");
            await StopAsync(cluster, content);

            using var restored = new RealCluster(Path.Combine(directory, "restored"), host, nodes: 1);
            await restored.StartAsync();
            await RestoreAsync(host, archive, restored.Nodes[0]);
            await WriteAsync(Archive, "an archive with increments, and the answers after its restore", content,
                // A restore keeps the time to live, not the date. Locks and leases begin anew.
                await AskAsync(restored.Nodes[0], content.Questions.Where(q => !q.Contains("LOCK.", StringComparison.Ordinal)
                    && !q.Contains("LEASE.", StringComparison.Ordinal) && !q.EndsWith("/locks", StringComparison.Ordinal))
                    .Select(q => q.Replace(" EXPIRETIME ", " TTL ", StringComparison.Ordinal)), content.Tenants));
            Pack(directory, [archive], Path.Combine(folder, $"{Archive}.tar.gz"));
            if (ReleasedHost.HasLevel5(release))
                await RecordExportAsync(directory, archive, content);
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>Records the export of an archive. The answers are those of a new cluster into which the released program has imported it.</summary>
    private async Task RecordExportAsync(string directory, string archive, StoredContent content)
    {
        var lines = Path.Combine(directory, "export.jsonl");
        await ReleasedAssemblies.Bind(host, ExportAsync)(archive, lines);
        using var imported = new RealCluster(Path.Combine(directory, "imported"), host, nodes: 1);
        await imported.StartAsync();
        await Bench.AwaitWritesAsync(imported.Nodes[0]);
        await NodeCommand.RunAsync(host, imported.Nodes[0], "import", lines);
        // An export has one tenant, and neither locks nor access tokens.
        var questions = content.Questions.Where(q => q.StartsWith("default", StringComparison.Ordinal)
            && q.Split(' ', '.')[1] is not ("LOCK" or "LEASE" or "AUTH"));
        await WriteAsync(Path.GetFileNameWithoutExtension(ExportAnswers), "an export of the archive, and the answers after its import", content,
            await AskAsync(imported.Nodes[0], questions, content.Tenants));
        await using var packed = new GZipStream(File.Create(Path.Combine(folder, Export)), CompressionLevel.SmallestSize);
        await packed.WriteAsync(await File.ReadAllBytesAsync(lines));
    }

    /// <summary>Exports the default tenant of an archive to a file.</summary>
    public static async Task ExportAsync(string archive, string path)
    {
        await using var file = File.Create(path);
        await JsonLines.ExportBackupAsync(archive, file);
    }

    /// <summary>Restores the newest moment of an archive with a program.</summary>
    public static async Task RestoreAsync(string program, string archive, RealNode into)
    {
        await Bench.AwaitWritesAsync(into);
        using (var client = await Bench.ConnectAsync(into))
            await client.AskAsync("FLUSHALL");
        await NodeCommand.RunAsync(program, into, "restore", archive);
    }

    private static async Task<List<Question>> AskAsync(RealNode node, IEnumerable<string> texts, IReadOnlyDictionary<string, Login> tenants)
    {
        var questions = new List<Question>();
        foreach (var question in texts)
            questions.Add(new Question(question, await Question.AskAsync(node, tenants, question)));
        return questions;
    }

    private Task WriteAsync(string name, string what, StoredContent content, IEnumerable<Question> questions) =>
        File.WriteAllLinesAsync(Path.Combine(folder, $"{name}.txt"),
            [$"# Written by {release}: {what}.",
            $"# Made by: dotnet run -c Release --project tests/Jepsenish -- release {release}",
            .. content.Tenants.Values.Select(t => $"tenant {t.Tenant} {t.Token}"),
            .. questions.SelectMany(q => new[] { "", q.Text, $"    {q.Answer}" })]);

    private static void Pack(string root, IEnumerable<string> directories, string path)
    {
        using var file = new GZipStream(File.Create(path), CompressionLevel.SmallestSize);
        using var archive = new TarWriter(file);
        foreach (var entry in directories.SelectMany(d =>
            Directory.EnumerateFiles(d, "*", SearchOption.AllDirectories).Order(StringComparer.Ordinal)))
            archive.WriteEntry(entry, Path.GetRelativePath(root, entry));
    }

    private static async Task<List<Question>> StopAsync(RealCluster cluster, StoredContent content)
    {
        var codes = await Task.WhenAll(cluster.Nodes.Select(n => n.Process!.TerminateAsync(Patience)));
        return codes.All(c => c == 0) ? [] : throw new InvalidOperationException($"nodes ended with {string.Join(", ", codes)}");
    }

    /// <summary>Adds one node and removes another.</summary>
    private static async Task<List<Question>> ReplaceNodeAsync(RealCluster cluster, StoredContent content)
    {
        await cluster.JoinAsync("n4");
        var removed = cluster.Nodes[2];
        using var http = new HttpClient { Timeout = Patience };
        if (!await RealTime.Until(async (
            ) => (await http.DeleteAsync(new Uri($"http://127.0.0.1:{cluster.Nodes[0].HttpPort}/v1/nodes/{removed.Name}"))).IsSuccessStatusCode,
            4 * Patience))
            throw new TimeoutException($"{removed.Name} is not removed");
        await removed.Process!.WaitAsync(Patience);
        cluster.Forget(removed);
        const string Nodes = "http GET /v1/nodes";
        var members = new Question(Nodes, await Question.AskAsync(cluster.Nodes[0], content.Tenants, Nodes));
        return [members, .. await StopAsync(cluster, content)];
    }

    /// <summary>Kills all nodes while clients write keys, transfer money between partitions and wait for a lock.</summary>
    private async Task<List<Question>> KillAsync(RealCluster cluster, StoredContent content)
    {
        using var end = new CancellationTokenSource();
        var (written, bank) = (new int[Writers], new BankWorkload(new Recorder(), seed: 1));
        var writers = Enumerable.Range(0, Writers).Select(w => Task.Run(async () =>
        {
            using var client = await Bench.ConnectAsync(cluster.Nodes[w % cluster.Nodes.Count]);
            // The next start then replays commits of scripts.
            string[] set = w == 0 && ReleasedHost.HasLevel5(release) ? ["EVAL", "return redis.call('APPEND', KEYS[1], ARGV[1])", "1"] : ["SET"];
            while (await Worker.TryAsync(client, [.. set, $"killed-{w}-{written[w]}", $"killed-{w}-{written[w]}"]) is { IsError: false })
                written[w]++;
        })).ToList();
        var movers = Enumerable.Range(0, 2 * Writers).Select(w => Task.Run(async () =>
        {
            using var worker = new Worker(cluster.Nodes[w % cluster.Nodes.Count].RespPort, w, 2 * Writers, content.Tenants["carts"]);
            await worker.RunAsync(bank.Operations(w), end.Token);
        })).ToList();
        // This client has no reply when the nodes are killed.
        using var waiter = await Bench.ConnectAsync(cluster.Nodes[0], 2 * Patience);
        var waiting = Worker.TryAsync(waiter, "LOCK.ACQUIRE", "held", "waiter", "1000", "WAIT", "60000");
        await RealTime.Until(() => Task.FromResult(written.Min() > 300), Patience);
        await Task.WhenAll(cluster.Nodes.Select(n => n.Process!.KillAsync()));
        await end.CancelAsync();
        await Task.WhenAll([waiting, .. writers, .. movers]);
        return [.. written.Select((n, w) => new Question($"written default killed-{w}- {n}", "all")),
            new Question($"total carts {string.Join(' ', Enumerable.Range(0, 8).Select(i => $"account-{i}"))}", "0")];
    }
}
