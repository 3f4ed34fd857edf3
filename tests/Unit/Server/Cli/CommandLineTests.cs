using System.CommandLine.Parsing;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli;
using RaftKv.Server.Cli.Tables;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public sealed class CommandLineTests
{
    private const string Three = "n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003";

    [Theory]
    [InlineData("serve", "--id is missing: the name of this node")]
    [InlineData("serve --id n1", "--data is missing: the directory for this node's data")]
    [InlineData("serve --id n1 --data d", "--cluster is missing: all nodes, as in n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003")]
    [InlineData("serve --id n1 --data d --cluster n1", "--cluster: 'n1' is not of the form NAME=HOST:PORT")]
    [InlineData("serve --id n9 --data d --cluster " + Three, "--id is 'n9'; allowed: one of the members (n1, n2, n3).")]
    [InlineData("serve --id n1 --data d --groups 0 --cluster " + Three, "--groups is '0'; allowed: 1 to 1024.")]
    [InlineData("serve --id n1 --data d --groups 1025 --cluster " + Three, "--groups is '1025'; allowed: 1 to 1024.")]
    [InlineData("serve --id n1 --data d --cluster-name a/b --cluster "
        + Three, "--cluster-name is 'a/b'; allowed: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone.")]
    [InlineData("serve --id n1 --data d --groups many --cluster " + Three, "--groups is 'many'; allowed: a whole number")]
    [InlineData("serve --id n1 --data d --resp 6379 --cluster " + Three, "--resp: '6379' is no address of the form HOST:PORT (or none)")]
    [InlineData("serve --id n1 --data d --http localhost:99999 --cluster "
        + Three, "--http: 'localhost:99999' is no address of the form HOST:PORT with a port from 0 to 65535 (or none)")]
    [InlineData("serve --id n1 --data d --listen 7001 --cluster " + Three, "--listen: '7001' is no address of the form HOST:PORT.")]
    [InlineData("serve --id n1 --data d --listen 0.0.0.0:0 --cluster "
        + Three, "--listen: '0.0.0.0:0' is no address of the form HOST:PORT with a port from 1 to 65535.")]
    [InlineData("serve --id n1 --data d --cluster n1=0.0.0.0:7001",
        "--cluster: '0.0.0.0:7001' is a wildcard, to which nothing can connect; use a name or an address of the machine.")]
    [InlineData("serve --id n1 --data d --cluster n1=[::1]:7001,n2=[0:0::1]:7001",
        "--cluster is '[::1]:7001,[0:0::1]:7001'; allowed: each address once.")]
    [InlineData("serve --id n1 --data d --cluster n1=a:7001,n2=A:7001", "--cluster is 'a:7001,A:7001'; allowed: each address once.")]
    [InlineData("serve --id n1 --data d --resp ::1:6379 --cluster "
        + Three, "--resp: the host of '::1:6379' is no name; an IPv6 address stands in brackets, as in [::1]:7001 (or none)")]
    [InlineData("serve --id n1 --data d --resp 127.1:6379 --cluster "
        + Three, "--resp: the host of '127.1:6379' is no IPv4 address of four numbers from 0 to 255 (or none)")]
    [InlineData("serve --id n1 --data d --http 256.0.0.1:80 --cluster "
        + Three, "--http: the host of '256.0.0.1:80' is no IPv4 address of four numbers from 0 to 255 (or none)")]
    [InlineData("serve --id n1 --data d --http b\u00fccher.example:80 --cluster "
        + Three, "--http: the host of 'b\u00fccher.example:80' has characters beyond A-Z a-z 0-9 - _ and dots; an internationalized name "
        + "is written in its xn-- form (or none)")]
    [InlineData("serve --id n1 --data d --resp 127.0.0.1:6379 --http 127.0.0.1:6379 --cluster "
        + Three, "--resp and --http are both 127.0.0.1:6379; they need different addresses")]
    [InlineData("serve --id n1 --data d --http-names kv,*.example.org --cluster "
        + Three, "--http-names is '*.example.org'; allowed: whole names of hosts, as in kv.example.com.")]
    [InlineData("serve --id n1 --data d --log-format xml --cluster " + Three, "--log-format is 'xml'; allowed: text or json.")]
    [InlineData("serve --id n1 --data d --notify-keyspace-events KEm --cluster "
        + Three, "--notify-keyspace-events is 'KEm'; allowed: none, or some of KEAg$lshzxetdn.")]
    [InlineData("dev --resp nowhere", "--resp: 'nowhere' is no address of the form HOST:PORT (or none)")]
    [InlineData("serve --id n1 --data d --resp-tls 127.0.0.1:0 --tls-key k --cluster "
        + Three, "--tls-cert is missing: the PEM file with the certificate for clients")]
    [InlineData("serve --id n1 --data d --http-tls 127.0.0.1:0 --tls-cert c --cluster "
        + Three, "--tls-key is missing: the PEM file with the key of the certificate")]
    [InlineData("serve --id n1 --data d --tls-cert c --tls-key k --cluster " + Three, "--tls-cert needs a port with TLS: --resp-tls or --http-tls")]
    [InlineData("serve --id n1 --data d --http-tls 127.0.0.1:6379 --tls-cert c --tls-key k --cluster "
        + Three, "--resp and --http-tls are both 127.0.0.1:6379; they need different addresses")]
    [InlineData("status --endpoint https://n1", "--endpoint: 'https://n1' is no address of the form HOST:PORT")]
    [InlineData("status --endpoint http://n1", "--endpoint: 'http://n1' is no address of the form HOST:PORT")]
    [InlineData("status --endpoint *:80",
        "--endpoint: '*:80' is a wildcard, to which nothing can connect; use a name or an address of the machine")]
    [InlineData("serve --id n4 --data d --join 127.0.0.1:7001", "--listen is missing: the address at which the cluster's nodes reach this node")]
    [InlineData("serve --bogus", "'--bogus' is not an option of 'serve'; see --help")]
    [InlineData("kv put -- -k -v --endpoint a:1", "'--endpoint' stands behind '--', where no options are read; see --help")]
    [InlineData("serve --id", "Required argument missing for option: '--id'.")]
    [InlineData("completion tcsh", "SHELL is 'tcsh'; allowed: bash, zsh, fish, pwsh")]
    [InlineData("bogus", "'bogus' is not a command; allowed are: serve, dev, config, status, top, cluster, node, backup, recover, restore, "
        + "export, import, key, doctor, group, tenant, token, audit, lock, lease, txn, kv, queue, slo, completion; see --help")]
    [InlineData("slo --target 100", "--target is '100'; allowed: a percentage above 0 and below 100, such as 99.99")]
    [InlineData("slo --target 99,9", "--target is '99,9'; allowed: a percentage above 0 and below 100, such as 99.99")]
    [InlineData("txn", "the transaction is empty; add --then with " + TransactionText.Operations)]
    [InlineData("txn --then put", "'put' is not an operation; allowed are " + TransactionText.Operations)]
    [InlineData("txn --if a", "'a' is not a condition; allowed are " + TransactionText.Conditions)]
    [InlineData("txn --if a --file -", "'a' is not a condition; allowed are " + TransactionText.Conditions)]
    [InlineData("txn --tenant a/b --then get",
        "'a/b' is not a valid name of a tenant: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone")]
    [InlineData("tenant show ..", "'..' is not a valid name of a tenant: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone")]
    [InlineData("tenant alter orders --max-keys 1.5", "--max-keys is '1.5'; allowed: a whole number of digits alone, such as 10")]
    [InlineData("tenant alter orders --weight 2147483648", "--weight is '2147483648'; allowed: at most 2147483647")]
    [InlineData("group skip --group 1 --index -1", "--index is '-1'; allowed: a whole number of digits alone, such as 10")]
    [InlineData("group weight 1 much", "WEIGHT is 'much'; allowed: a whole number of digits alone, such as 10")]
    [InlineData("tenant list --endpoint a:1,b:2", "--endpoint: 'a:1,b:2' contains several nodes, but this command accepts only one")]
    [InlineData("lock run .. -- ls", "the name '..' is not possible over HTTP; use another name, or LOCK.ACQUIRE or LEASE.GRANT of a Redis client")]
    [InlineData("lock info ", "the name is empty; it must have 1 character or more")]
    [InlineData("group ship --group 1",
        "'ship' is not a command; allowed are: list, add, weight, remove, transfer, replicas, move, moves, skip, restore; see --help")]
    [InlineData("token create --name a --role metrics --expires 1000000d",
        "--expires is '1000000d'; allowed: 1 second to 36500 days, with the unit, such as 12h or 90d")]
    [InlineData("token create --name a --expires= --role metrics",
        "--expires is ''; allowed: 1 second to 36500 days, with the unit, such as 12h or 90d")]
    [InlineData("token create --role= --name a", "--role is ''; allowed: administrator, read-write, read-only, metrics")]
    [InlineData("audit --action= --limit 5", "--action is ''; allowed: the name of an action, such as dropTenant")]
    [InlineData("lease grant web1 --ttl 0", "--ttl is 0; allowed: 1 to 86400 seconds")]
    [InlineData("lease keep web1 17 --ttl 86401", "--ttl is 86401; allowed: 1 to 86400 seconds")]
    [InlineData("lease set web1 17 k v --ttl -1", "--ttl is -1; allowed: 1 to 86400 seconds")]
    [InlineData("group", "a command is missing; allowed are: list, add, weight, remove, transfer, replicas, move, moves, skip, restore; see --help")]
    [InlineData("backup", "DIR is missing; see --help")]
    [InlineData("serve --id n1 --data d --listen 0.0.0.0:6379 --http none --cluster n1=a:7001",
        "--resp and the address for peers both use port 6379; they need different ports")]
    [InlineData("serve --id n1 --data d --resp none --http 127.0.0.1:7001 --cluster "
        + Three, "--http and the address for peers both use port 7001; they need different ports")]
    [InlineData("serve --id Groups --data d --cluster Members=a:1", "--id is 'Groups'; allowed: one of the members (Members).")]
    [InlineData("[suggest:x] serve",
        "'[suggest:x]' is not a request for completions; allowed are [suggest] and [suggest:POSITION] before a command line")]
    [InlineData("[suggest:-1] serve",
        "'[suggest:-1]' is not a request for completions; allowed are [suggest] and [suggest:POSITION] before a command line")]
    [InlineData("status --endpoint nowhere", "--endpoint: 'nowhere' is no address of the form HOST:PORT")]
    public async Task A_usage_error_is_reported_in_one_line_and_changes_nothing(string line, string problem)
    {
        var error = new StringWriter();
        Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(line.Split(' '), error));
        Assert.Equal($"raftkv: {problem}{Environment.NewLine}", error.ToString());
    }

    /// <summary>The web server refuses a long path itself.</summary>
    [Fact]
    public async Task A_refusal_without_a_text_is_reported_with_its_reason()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("414 URI Too Long", ""));
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(["kv", "get", new string('k', 9_000), "--endpoint", node.Endpoint], error));
        Assert.Equal($"raftkv: {node.Endpoint} answered with status 414 (URI Too Long){Environment.NewLine}", error.ToString());
    }

    /// <summary>During an upgrade, some nodes do not know the newest commands.</summary>
    [Theory]
    [InlineData("slo", "there is nothing at this path")]
    [InlineData("top --once", "there is nothing at this path")]
    [InlineData("kv count a", """{"code":"unknown-path","detail":"the path is unknown"}""", "Content-Type: application/problem+json\r\n")]
    public async Task A_node_that_does_not_know_a_command_is_said_to_be_too_old(string line, string answer, string headers = "")
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("404 Not Found", $"{answer}\n", headers));
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync([.. line.Split(' '), "--endpoint", node.Endpoint], error));
        Assert.Equal(
            $"raftkv: {node.Endpoint} does not know this command; its version is too old, or it is not a node; "
            + $"upgrade the nodes to the version of this program{Environment.NewLine}",
            error.ToString());
    }

    [Theory]
    [InlineData("kv.example.com", "kv.example.com")]
    [InlineData("kv.example.com.", "kv.example.com")]
    [InlineData("proxy.test:8443", "proxy.test")]
    [InlineData("proxy.test.:8443", "proxy.test")]
    [InlineData("kv", "kv")]
    [InlineData("http://kv", null)]
    [InlineData("http://kv:8080", null)]
    [InlineData("*", null)]
    [InlineData("*.example.org", null)]
    [InlineData("a b", null)]
    [InlineData("x..y", null)]
    [InlineData("x..", null)]
    [InlineData(".", null)]
    [InlineData("kv:", null)]
    public void A_host_name_is_stored_in_the_form_of_the_Host_header(string text, string? expected)
    {
        var settings = ServeSettings.None.With("httpNames", text);
        if (expected is not null)
            Assert.Contains(expected, settings.ToHostSettings().ToWebSettings([]).HostNames);
        else
            Assert.Equal($"--http-names is '{text}'; allowed: whole names of hosts, as in kv.example.com.",
                Assert.Throws<CommandLineException>(settings.ToHostSettings).Message);
    }

    /// <summary>The quotes would be part of the key.</summary>
    [Theory]
    [InlineData("--then", "put \"a b\" c")]
    [InlineData("--then", "get 'a")]
    [InlineData("--if", "\"a b\" absent")]
    public async Task A_key_in_quotes_is_refused(string option, string text)
    {
        var error = new StringWriter();
        Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(["txn", option, text], error));
        Assert.Equal($"raftkv: '{text}': keys have no quotes and no spaces here; use --file for other keys{Environment.NewLine}",
            error.ToString());
    }

    [Theory]
    [InlineData("a b:1")]
    [InlineData("")]
    [InlineData(" ")]
    [InlineData(":6379")]
    [InlineData("n1:")]
    [InlineData("n1:+1")]
    [InlineData("[]:1")]
    [InlineData("[n1]:1")]
    [InlineData("[::1:1")]
    [InlineData("a..b:1")]
    [InlineData("0.-2.0.0:1")]
    [InlineData("0x7f.1:1")]
    [InlineData("host.1:1")]
    [InlineData("n1.:1")]
    [InlineData("http://n1:80/v1:1")]
    [InlineData("n1:8\n0")]
    public async Task An_invalid_address_is_reported_in_one_line_by_every_option(string text)
    {
        var longLabel = new string('x', 64);
        foreach (var address in new[] { text, $"{longLabel}:1", $"{string.Join('.', Enumerable.Repeat("host", 60))}:1", new string('9', 100_000),
            $"n1:{new string('9', 100_000)}" })
        {
            foreach (string[] line in new string[][]
            {
                ["serve", "--id", "n1", "--data", "d", "--cluster", $"n1={address}"],
                ["serve", "--id", "n1", "--data", "d", "--cluster", Three, "--listen", address],
                ["serve", "--id", "n1", "--data", "d", "--cluster", Three, "--resp", address],
                ["serve", "--id", "n1", "--data", "d", "--cluster", Three, "--http", address],
                ["dev", "--resp", address],
                ["dev", "--http", address],
                ["status", "--endpoint", address],
            })
            {
                var error = new StringWriter();
                Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(line, error));
                Assert.Single(error.ToString().TrimEnd().Split('\n'));
                Assert.InRange(error.ToString().Length, 20, 400);
            }
        }
    }

    [Theory]
    [InlineData("0.0.0.0:6379", "0.0.0.0:6379", "127.0.0.1:6379")]
    [InlineData("[::]:6379", "[::]:6379", "127.0.0.1:6379")]
    [InlineData("[::1]:6379", "[::1]:6379", "[::1]:6379")]
    [InlineData("127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0")]
    public void Listen_addresses_accept_common_notations(string text, string bound, string reachable)
    {
        var address = ListenAddress.Parse("--resp", text)!;
        Assert.Equal(bound, address.ToString());
        Assert.Equal(reachable, ListenAddress.ToLocalAddress(address).ToString());
        Assert.Null(ListenAddress.Parse("--resp", ListenAddress.None));
        Assert.True(ListenAddress.Parse("--resp", "*:1")!.Address is { } any
            && (any.Equals(System.Net.IPAddress.IPv6Any) || any.Equals(System.Net.IPAddress.Any)));
    }

    [Theory]
    [InlineData("0.0.0.0:6379", "redis-cli -h 127.0.0.1 -p 6379 set greeting hello", "curl -s http://127.0.0.1:6379/v1/cluster")]
    [InlineData("[::]:6379", "redis-cli -h 127.0.0.1 -p 6379 get greeting", "raftkv status --endpoint 127.0.0.1:6379")]
    [InlineData("[::1]:6379", "redis-cli -h ::1 -p 6379 get greeting", "raftkv status --endpoint [::1]:6379")]
    public void Dev_prints_addresses_that_clients_can_use(string listening, string redis, string http)
    {
        var address = System.Net.IPEndPoint.Parse(listening);
        var text = new StringWriter();
        var console = Spectre.Console.AnsiConsole.Create(new()
        {
            Ansi = Spectre.Console.AnsiSupport.No,
            Out = new Spectre.Console.AnsiConsoleOutput(text),
        });
        console.Profile.Width = 200;
        DevCommand.PrintWelcome("/tmp/[dir]", [new("n1", "[::1]:7101")], new ClientEndpoints(address, address), console);
        foreach (var line in new[] { $"RESP    {listening}", $"HTTP    http://{listening}", redis, http, "n1 ([::1]:7101)", "/tmp/[dir]" })
            Assert.Contains(line, text.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Without_a_terminal_a_table_has_one_line_per_row_with_tabs()
    {
        var text = new StringWriter { NewLine = "\n" };
        var console = Spectre.Console.AnsiConsole.Create(new()
        {
            Ansi = Spectre.Console.AnsiSupport.No,
            Out = new Spectre.Console.AnsiConsoleOutput(text),
        });
        console.Profile.Width = 1_000;
        var table = new TextTable("lock", "held by", "since");
        table.Add("or\tders", "", Cell.Time(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.FromHours(2))));
        table.Add("b", "me", "");
        console.WriteTable(table);
        Assert.Equal("lock\theld by\tsince\nor\uFFFDders\t\t2026-01-02 01:04:05Z\nb\tme\t\n", text.ToString());
    }

    [Fact]
    public void A_failed_write_to_standard_output_ends_a_command_with_an_error()
    {
        using var disk = new SmallDisk(4 + Environment.NewLine.Length);
        using var output = new Terminal.Output(disk);
        output.WriteLine("abc");
        output.Write('d');
        Assert.Equal($"abc{Environment.NewLine}d", disk.ToString());
        foreach (var write in new Action[] { () => output.Write('x'), () => output.Write("x"), () => output.WriteLine("x"), output.WriteLine })
        {
            var refusal = Assert.Throws<CommandLineException>(write);
            Assert.Equal((ExitCode.Failed, "cannot write to standard output: No space left on device"), (refusal.ExitCode, refusal.Message));
        }
    }

    /// <summary>Like <c>raftkv serve >&amp;-</c> and some service managers.</summary>
    [Fact]
    public void A_closed_standard_output_ends_a_command_with_an_error()
    {
        using var output = new Terminal.Output(new ClosedOutput());
        Assert.Equal("cannot write to standard output: Bad file descriptor",
            Assert.Throws<CommandLineException>(() => output.Write("x")).Message);
    }

    [Fact]
    public async Task A_failed_write_to_standard_error_does_not_change_the_exit_code()
    {
        using var disk = new SmallDisk(5);
        foreach (var error in new[] { new Terminal.Errors(disk), new Terminal.Errors(new ClosedOutput()) })
        {
            error.Write("abc");
            error.Write('d');
            Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(["bogus"], error));
            error.WriteLine();
        }

        Assert.Equal("abcd", disk.ToString()[..4]);
    }

    /// <summary>Like <c>raftkv kv watch | head -1</c>: the system drops output to such a pipe without an error.</summary>
    [Fact]
    public void An_endless_command_ends_when_its_pipe_has_no_reader()
    {
        var reader = new System.IO.Pipes.AnonymousPipeServerStream(System.IO.Pipes.PipeDirection.In);
        using var writer = reader.ClientSafePipeHandle;
        var descriptor = (int)writer.DangerousGetHandle();
        Terminal.RequireReader(descriptor);
        reader.Dispose();
        var refusal = Assert.Throws<CommandLineException>(() => Terminal.RequireReader(descriptor));
        Assert.Equal((ExitCode.Failed, "cannot write to standard output: the pipe has no reader"), (refusal.ExitCode, refusal.Message));
    }

    /// <summary>Like <c>raftkv serve 2>&amp;1 | less</c>: a blocked node would never end.</summary>
    [Fact]
    public void A_full_pipe_does_not_block_the_process()
    {
        using var writer = new System.IO.Pipes.AnonymousPipeServerStream(System.IO.Pipes.PipeDirection.Out);
        var descriptor = (int)writer.SafePipeHandle.DangerousGetHandle();
        Terminal.RequireWritable(descriptor);
        writer.Write(new byte[64 << 10]);
        Assert.Equal("cannot write to standard output: the pipe is full and is not being read",
            Assert.Throws<CommandLineException>(() => Terminal.RequireWritable(descriptor)).Message);
    }

    /// <summary>The node then stops because of its invalid settings.</summary>
    [Fact]
    public async Task A_node_serves_even_if_it_cannot_print_its_ready_line()
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-test-");
        var options = ServeSettings.None.With("id", "n1").With("data", directory.FullName).With("cluster", $"n1=127.0.0.1:{FreePorts.Take()}")
            .With("groups", "1").With("shards", "1").With("storeMemoryBytes", "128MiB").ToOptions();
        var anyPort = ListenAddress.Parse("--resp", "127.0.0.1:0");
        var run = new HostRun(new ClientEndpoints(anyPort, null), [options], new HostSettings());
        var end = await Assert.ThrowsAsync<CommandLineException>(() => run.RunAsync((node, _, _) =>
        {
            node.Runtime.Fail("the test ends");
            throw new CommandLineException(ExitCode.Failed, "standard output cannot be written to");
        }));
        Assert.Contains("the test ends", end.Message, StringComparison.Ordinal);
        directory.Delete(recursive: true);
    }

    [Fact]
    public void A_flag_overrides_the_configuration_file()
    {
        using var file = new TemporaryFile("""
            {
              "id": "n1", "data": "from-file", "cluster": { "n1": "a:1", "n2": "b:2" }, "groups": 3, "electionTimeoutMs": 500,
            }
            """);
        var settings = ServeSettings.None.With("data", "from-flag").Over(ServeSettings.FromFile(file.Path));
        var options = settings.ToOptions();
        Assert.Equal("from-flag", options.DataDirectory);
        Assert.Equal("n1", options.NodeName);
        Assert.Equal(3, options.Groups);
        Assert.Equal(500, options.ElectionTimeout.TotalMilliseconds);
        Assert.Equal(["n1=a:1", "n2=b:2"], options.Members.Select(m => $"{m.Name}={m.Address}"));
    }

    [Fact]
    public void A_node_listens_at_its_address_in_the_member_list_by_default()
    {
        using var file = new TemporaryFile("""{ "id": "n1", "data": "d", "cluster": "n1=a:1", "clusterName": "blue", "listen": "127.0.0.1:9" }""");
        Assert.Equal("blue", ServeSettings.FromFile(file.Path).ToOptions().ClusterName);
        Assert.Equal("127.0.0.1:9", ServeSettings.FromFile(file.Path).ToOptions().ListenAddress);
        Assert.Equal("[::]:8", ServeSettings.None.With("listen", "[::]:8").Over(ServeSettings.FromFile(file.Path)).ToOptions().ListenAddress);
        Assert.Null(ServeSettings.None.With("id", "n1").With("data", "d").With("cluster", "n1=a:1").ToOptions().ListenAddress);
    }

    [Theory]
    [InlineData("{ \"groupes\": 3 }", "the field 'groupes' is not known; the nearest one is 'groups'")]
    [InlineData("{ \"groups\": \"three\" }", "the field 'groups' is 'three'; allowed: a whole number")]
    [InlineData("{ \"groups\": 1.5 }", "the field 'groups' is '1.5'; allowed: a whole number")]
    [InlineData("{ \"id\": true }", "the field 'id' must be a string")]
    [InlineData("{ \"groups\": 99999999999 }", "the field 'groups' is '99999999999'; allowed: at most 2147483647")]
    [InlineData("{ \"id\": \"n1\", \"id\": \"n2\" }", "the field 'id' occurs twice, first on line 1")]
    [InlineData("{ \"cluster\": [] }", "the field 'cluster' must be a string as for --cluster, or an object with the address of each node")]
    [InlineData("{ \"cluster\": { \"n1\": 1 } }",
        "the field 'cluster' must be a string as for --cluster, or an object with the address of each node")]
    [InlineData("{ \"id\": ",
        "not valid JSON: Expected depth to be zero at the end of the JSON payload. There is an open JSON object or array that should be closed")]
    public void An_invalid_file_is_refused_with_its_name(string json, string problem)
    {
        using var file = new TemporaryFile(json);
        var refusal = Assert.Throws<CommandLineException>(() => ServeSettings.FromFile(file.Path));
        Assert.Equal($"{file.Path}, line 1: {problem}", refusal.Message);
        Assert.Equal(ExitCode.Usage, refusal.ExitCode);
    }

    [Fact]
    public void A_file_may_begin_with_a_byte_order_mark_and_a_directory_is_refused()
    {
        using var file = new TemporaryFile("\uFEFF{ \"id\": \"n1\" }");
        Assert.Equal("n1", ServeSettings.FromFile(file.Path).Get("id"));
        var directory = Path.GetTempPath();
        Assert.Equal($"{directory} is a directory, not a file",
            Assert.Throws<CommandLineException>(() => ServeSettings.FromFile(directory)).Message);
    }

    [Fact]
    public void A_field_out_of_range_is_reported_with_its_spelling_in_the_file()
    {
        using var file = new TemporaryFile("""{ "id": "n1", "data": "d", "cluster": "n1=a:1", "electionTimeoutMs": 2147483647 }""");
        var settings = ServeSettings.FromFile(file.Path);
        Assert.Equal($"{file.Path}, line 1: electionTimeoutMs is '2147483647 ms'; allowed: 50 ms to 1 min.",
            Assert.Throws<CommandLineException>(() => settings.ToOptions()).Message);
        settings = ServeSettings.None.With("electionTimeoutMs", "1s").With("leaderLeaseMs", "100s").Over(settings);
        Assert.Equal("--leader-lease-ms is '100000 ms'; allowed: 1 ms to 100 ms.",
            Assert.Throws<CommandLineException>(() => settings.ToOptions()).Message);
    }

    /// <summary>Scripts read --json and must not get the output of another server.</summary>
    [Theory]
    [InlineData("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", "did not answer like a RaftKv node; check that it is the HTTP address of a node")]
    [InlineData("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n",
        "did not answer like a RaftKv node; check that it is the HTTP address of a node")]
    [InlineData("-ERR unknown command\r\n", "did not answer like a RaftKv node; check that it is the HTTP address of a node")]
    public async Task Status_refuses_the_output_of_other_servers(string answer, string problem)
    {
        foreach (var json in new[] { "", " --json" })
        {
            using var server = new System.Net.Sockets.TcpListener(System.Net.IPAddress.Loopback, 0);
            server.Start();
            var serving = Task.Run(async () =>
            {
                using var client = await server.AcceptTcpClientAsync();
                await using var stream = client.GetStream();
                _ = await stream.ReadAsync(new byte[4096]);
                await stream.WriteAsync(System.Text.Encoding.ASCII.GetBytes(answer));
            });
            var error = new StringWriter();
            Assert.Equal(ExitCode.Unreachable, await CommandLineRoot.RunAsync($"status --endpoint {server.LocalEndpoint}{json}".Split(' '), error));
            Assert.Equal($"raftkv: {server.LocalEndpoint} {problem}{Environment.NewLine}", error.ToString());
            await serving;
        }
    }

    /// <summary>
    /// A script relies on the exit code. Another command may have moved the partition meanwhile, and partitions may
    /// have been split.
    /// </summary>
    [Theory]
    [InlineData("[{\"number\":7,\"group\":3}]", ExitCode.Ok)]
    [InlineData("[{\"number\":7,\"group\":2}]", ExitCode.Failed)]
    [InlineData("[{\"number\":8,\"group\":2},{\"number\":9,\"group\":2},{\"number\":7,\"group\":3}]", ExitCode.Ok)]
    [InlineData("[{\"number\":8,\"group\":3},{\"number\":9,\"group\":3},{\"number\":7,\"group\":2}]", ExitCode.Failed)]
    [InlineData("[{\"number\":8,\"group\":2},{\"number\":9,\"group\":2}]", ExitCode.Ok)]
    [InlineData("[{\"number\":7,\"group\":3}]", ExitCode.Ok, "orders:17:1")]
    public async Task A_move_succeeds_only_if_the_partition_is_in_the_target_group(string partitions, int exitCode, string name = "orders")
    {
        using var server = new System.Net.Sockets.TcpListener(System.Net.IPAddress.Loopback, 0);
        server.Start();
        var serving = Task.Run(async () =>
        {
            // Responses: the requested move, no moves in progress, the groups of the partitions.
            foreach (var answer in new[] { "[{\"tenant\":\"orders\",\"partition\":0,\"number\":7,\"from\":1,\"to\":3,\"bytes\":1,\"sent\":0}]", "[]",
                partitions })
            {
                using var client = await server.AcceptTcpClientAsync();
                await using var stream = client.GetStream();
                _ = await stream.ReadAsync(new byte[4096]);
                await stream.WriteAsync(System.Text.Encoding.ASCII.GetBytes(
                    $"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {answer.Length}\r\n\r\n{answer}"));
            }
        });
        var error = new StringWriter();
        Assert.Equal(exitCode, await CommandLineRoot.RunAsync($"group move {name} 3 --endpoint {server.LocalEndpoint}".Split(' '), error));
        Assert.Equal(exitCode != ExitCode.Ok,
            error.ToString().Contains("partition 0 of orders is in group 2, not in group 3", StringComparison.Ordinal));
        await serving.WaitAsync(TimeSpan.FromSeconds(30));
    }

    [Theory]
    [InlineData(0, "0 of 100 bytes")]
    [InlineData(99, "99 of 100 bytes")]
    [InlineData(250, "100 of 100 bytes")]
    public void The_progress_of_a_move_does_not_exceed_its_size(long sent, string progress) =>
        Assert.Equal(progress, MoveCommand.ProgressOf(new RaftKv.Hosting.Tenants.PartitionMoveDescription("orders", 0, 1, 3, 100, sent)));

    /// <summary>The connection breaks within an event, after its id and before its changes.</summary>
    [Fact]
    public async Task A_watch_continues_after_the_last_complete_event()
    {
        using var server = new System.Net.Sockets.TcpListener(System.Net.IPAddress.Loopback, 0);
        server.Start();
        var requests = new List<string>();
        var serving = Task.Run(async () =>
        {
            foreach (var answer in new[] { "id: first\ndata: {\"changes\":[]}\n\nid: second\n", "event: dropped\ndata: \"gone\"\n\n" })
            {
                using var client = await server.AcceptTcpClientAsync();
                await using var stream = client.GetStream();
                var request = new byte[4096];
                requests.Add(System.Text.Encoding.ASCII.GetString(request, 0, await stream.ReadAsync(request)));
                await stream.WriteAsync(System.Text.Encoding.ASCII.GetBytes($"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{answer}"));
            }
        });
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync($"kv watch orders/ --endpoint {server.LocalEndpoint}".Split(' '), error));
        Assert.Equal($"raftkv: gone{Environment.NewLine}", error.ToString());
        await serving.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.DoesNotContain("Last-Event-ID", requests[0], StringComparison.Ordinal);
        Assert.Contains("Last-Event-ID: first\r\n", requests[1], StringComparison.Ordinal);
    }

    [Fact]
    public void Dev_keeps_its_cluster_name_and_uses_another_port_if_one_is_taken()
    {
        var directory = Directory.CreateTempSubdirectory();
        var name = DevClusterName.ReadOrCreate(directory.FullName);
        Assert.Equal(name, DevClusterName.ReadOrCreate(directory.FullName));
        File.WriteAllText(Path.Combine(directory.FullName, "cluster"), "not a name");
        Assert.Equal(ExitCode.CannotStart, Assert.Throws<CommandLineException>(() => DevClusterName.ReadOrCreate(directory.FullName)).ExitCode);
        File.Move(Path.Combine(directory.FullName, "cluster"), Path.Combine(directory.FullName, "identity"));
        Assert.Contains("a single node",
            Assert.Throws<CommandLineException>(() => DevClusterName.ReadOrCreate(directory.FullName)).Message, StringComparison.Ordinal);
        directory.Delete(recursive: true);

        var ports = DevPorts.Choose(3);
        using var taken = new System.Net.Sockets.TcpListener(System.Net.IPAddress.Loopback, ports[1]);
        taken.Start();
        var others = DevPorts.Choose(3);
        Assert.DoesNotContain(ports[1], others);
        Assert.All(ports.Concat(others), p => Assert.InRange(p, DevPorts.First, DevPorts.Last));
        Assert.Equal(ExitCode.CannotStart, Assert.Throws<CommandLineException>(() => DevPorts.Choose(100)).ExitCode);
    }

    [Fact]
    public void Dev_takes_three_different_ports()
    {
        Assert.Equal([7201, 7202, 7203], DevPorts.Parse("--ports", "7201, 7202,7203", 3));
        foreach (var text in new[] { "", "7201", "7201,7202", "7201,7202,7202", "7201,7202,0", "7201,7202,65536", "7201,7202,-1", "1,2,3,4" })
            Assert.Equal($"--ports is '{text}'; allowed: 3 different ports, as in 7201,7202,7203",
                Assert.Throws<CommandLineException>(() => DevPorts.Parse("--ports", text, 3)).Message);
    }

    /// <summary>The test provides the files and hosts of the examples; no node is started.</summary>
    [Fact]
    public void Every_example_in_the_help_is_a_valid_command_line()
    {
        var examples = CommandLineRoot.Create().Subcommands.SelectMany(c => c.Subcommands.Append(c))
            .SelectMany(c => c.Description!.Split('\n')).Where(l => l.StartsWith("  raftkv ", StringComparison.Ordinal))
            .Select(l => l.Trim()).ToList();
        Assert.InRange(examples.Count, 7, 100);
        foreach (var example in examples)
        {
            string[] words = [.. CommandLineParser.SplitCommandLine(example.Split(["|", " > "], StringSplitOptions.None)[0]).Skip(1)];
            var parsed = CommandLineRoot.Create().Parse(words);
            Assert.Empty(parsed.Errors);
            using var file = new TemporaryFile($$"""{ "id": "n1", "data": "data/n1", "cluster": "{{Three}}" }""");
            var settings = ServeSettings.None;
            for (var i = Array.FindIndex(words, w => w.StartsWith('-') && w != "--"); i >= 0 && i < words.Length; i += 2)
            {
                var value = i + 1 < words.Length ? words[i + 1] : "";
                settings = words[i] switch
                {
                    "--id" or "--data" or "--cluster" or "--cluster-name" or "--listen" or "--join" or "--resp" or "--http"
                        or "--resp-tls" or "--http-tls" or "--tls-cert" or "--tls-key" => settings.With(words[i][2..], value),
                    "--config" => settings.Over(ServeSettings.FromFile(file.Path)),
                    "--endpoint" when HostPort.TryParse(value, AddressUse.Ask, out _, out _) => settings,
                    "--undo" or "--only-survivor" or "--json" or "--if" or "--then" or "--else" or "--file"
                        or "--group" or "--index" or "--max-bytes" or "--dry-run" or "--weight" or "--ttl" or "--in-doubt" or "--ports"
                        or "--target" or "--once" or "--tenant" or "--as" or "--at" or "--rate" or "--key-file"
                        or "--name" or "--role" or "--expires" or "--since" or "--action" or "--dead" or "--cluster-secret"
                        or "--replace" or "--reverse" or "--limit" or "--values" or "--backup" or "--prefix" or "--output"
                        or "--all-tenants" or "--archive" => settings,
                    _ => throw new InvalidOperationException($"the example '{example}' has a flag that this test does not know"),
                };
            }

            if (words[0] == "serve")
                Assert.Equal(settings.Get("id") ?? "n1", settings.ToOptions().NodeName);
            Assert.NotNull(ListenAddress.Parse("--resp", settings.ToHostSettings().Resp));
            Assert.NotNull(ListenAddress.Parse("--http", settings.ToHostSettings().Http));
        }
    }

    private sealed class SmallDisk(int size) : StringWriter
    {
        public override void Write(ReadOnlySpan<char> buffer)
        {
            if (GetStringBuilder().Length + buffer.Length > size)
                throw new IOException("No space left on device");
            base.Write(buffer);
        }
    }

    /// <summary>Rethrows the exceptions of the console.</summary>
    private sealed class ClosedOutput : StringWriter
    {
        public override void Write(ReadOnlySpan<char> buffer) =>
            throw new UnauthorizedAccessException("Access to the path is denied.", new IOException("Bad file descriptor"));
    }

    private sealed class TemporaryFile : IDisposable
    {
        public TemporaryFile(string content) => File.WriteAllText(Path, content);

        public string Path { get; } = System.IO.Path.GetTempFileName();

        public void Dispose() => File.Delete(Path);
    }

    [Theory]
    [InlineData(3, true, true,
        "3 nodes should hold each group, but only 1 can (n2 is draining, n3 is unreachable); "
            + "the missing replicas are created when there are enough nodes")]
    [InlineData(5, false, false, "5 nodes should hold each group, but only 3 can; the missing replicas are created when there are enough nodes")]
    [InlineData(3, false, false, null)]
    [InlineData(1, true, true, null)]
    public void Missing_replicas_are_explained(int factor, bool drains, bool isAway, string? reason)
    {
        MemberDescription[] nodes =
            [new("n1", "a:1", true, false, 1, 1), new("n2", "b:1", true, drains, 1, 0), new("n3", "c:1", !isAway, false, 1, 0)];
        Assert.Equal(reason, GroupCommand.DescribeMissingReplicas(factor, [new GroupSummary(1, 1, "n1", ["n1"])], nodes));
    }
}
