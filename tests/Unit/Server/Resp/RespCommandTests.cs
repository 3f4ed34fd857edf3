using RaftKv.Redis.Commands;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

public sealed class RespCommandTests
{
    [SeededProperty(30)]
    public void SCAN_returns_every_key_that_exists_throughout_exactly_once(Seed seed)
    {
        var random = new Random(seed);
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        var stay = Enumerable.Range(0, 100).Select(i => $"stay:{random.Next(1000):d3}:{i}").ToHashSet();
        foreach (var key in stay)
            client.Do("SET", key, "v");
        var seen = new List<string>();
        var cursor = "0";
        do
        {
            var reply = client.Do("SCAN", cursor, "COUNT", "7", "MATCH", "stay:*").Split("\r\n");
            cursor = reply[2];
            for (var i = 5; i < reply.Length; i += 2)
                seen.Add(reply[i]);
            for (var i = 0; i < 10; i++)
                client.Do(random.Next(2) == 0 ? ["SET", $"stay:{random.Next(1000)}", "x"] : ["DEL", $"stay:{random.Next(1000)}"]);
        }
        while (cursor != "0");
        Assert.Equal(seen.Count, seen.Distinct().Count());
        Assert.True(stay.IsSubsetOf(seen), $"{stay.Except(seen).Count()} keys were not met");
    }

    [Fact]
    public void KEYS_reads_all_pages()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        for (var i = 0; i < 12_000; i++)
            client.Do("SET", $"k{i}", "");
        Assert.StartsWith("*12000\r\n", client.Do("KEYS", "*"), StringComparison.Ordinal);
        // 1, 1x, 1xx, 1xxx and 10000 to 11999.
        Assert.StartsWith("*3111\r\n", client.Do("KEYS", "k1*"), StringComparison.Ordinal);
        Assert.Equal("*1\r\n$4\r\nk777\r\n", client.Do("KEYS", "k777"));
    }

    [Fact]
    public void The_state_machine_expires_keys_and_the_time_to_live_is_never_negative()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        var now = fixture.Server.Context.Clock.GetUtcNow().ToUnixTimeMilliseconds();
        // The state machine is behind log time, so the key is overdue but still exists.
        fixture.Executor.Time = 1;
        client.Do("SET", "a", "v", "PXAT", $"{now - 1000}");
        fixture.Executor.Time = now;
        Assert.Equal(":0\r\n", client.Do("PTTL", "a"));
        Assert.Equal("$1\r\nv\r\n", client.Do("GET", "a"));
        fixture.Executor.Expire(now);
        Assert.Equal(":-2\r\n", client.Do("PTTL", "a"));
        Assert.Equal("$-1\r\n", client.Do("GET", "a"));
    }

    [Theory]
    [InlineData("EXPIRE never 5 XX LT", ":0")]
    [InlineData("EXPIRE never 5 LT", ":1")]
    [InlineData("EXPIRE never 5 XX GT", ":0")]
    [InlineData("EXPIRE in100 50 XX LT", ":1")]
    [InlineData("PEXPIRE in100 50000 lt xx", ":1")]
    [InlineData("EXPIRE in100 200 XX LT", ":0")]
    [InlineData("EXPIRE in100 200 XX GT", ":1")]
    [InlineData("PEXPIRE in100 200000 GT XX", ":1")]
    [InlineData("EXPIRE in100 50 XX GT", ":0")]
    [InlineData("EXPIRE absent 50 XX LT", ":0")]
    [InlineData("EXPIRE in100 50 XX XX", ":1")]
    [InlineData("EXPIRE in100 50 NX XX", "-ERR NX and XX, GT or LT options at the same time are not compatible")]
    [InlineData("EXPIRE in100 50 LT NX", "-ERR NX and XX, GT or LT options at the same time are not compatible")]
    [InlineData("EXPIRE in100 50 GT LT", "-ERR GT and LT options at the same time are not compatible")]
    [InlineData("EXPIRE in100 50 XX GT LT", "-ERR GT and LT options at the same time are not compatible")]
    public void Conditions_of_EXPIRE_combine_as_in_Redis(string command, string reply)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        client.Do("SET", "never", "v");
        client.Do("SET", "in100", "v", "EX", "100");
        Assert.Equal($"{reply}\r\n", client.Do(command.Split(' ')));
    }

    [Theory]
    [InlineData("-9223372036854775808")]
    [InlineData("9223372036854775807gb")]
    [InlineData("-4294967296k")]
    public void CONFIG_SET_refuses_any_other_number(string value)
    {
        using var fixture = new RespFixture();
        Assert.Contains("clients cannot change it", fixture.Connect().Do("CONFIG", "SET", "maxclients", value), StringComparison.Ordinal);
    }

    [Fact]
    public void WAIT_returns_the_guaranteed_number_of_other_nodes()
    {
        using var fixture = new RespFixture();
        Assert.Equal(":1\r\n", fixture.Connect().Do("WAIT", "2", "0"));
    }

    [Fact]
    public void HELLO_3_returns_a_map_and_INFO_verbatim_text()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.StartsWith("%7\r\n$6\r\nserver\r\n", client.Do("HELLO", "3", "SETNAME", "me"), StringComparison.Ordinal);
        Assert.Equal("$2\r\nme\r\n", client.Do("CLIENT", "GETNAME"));
        Assert.Matches("^=[0-9]+\r\ntxt:# Server\r\n", client.Do("INFO", "server"));
        Assert.StartsWith("-WRONGPASS ", client.Do("HELLO", "3", "AUTH", "a", "b"), StringComparison.Ordinal);
    }

    /// <summary>Each name, pattern and channel is processed on a shared thread.</summary>
    [Fact]
    public void Commands_that_the_node_answers_itself_have_limits()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.StartsWith("*1000\r\n", client.Do(["COMMAND", "INFO", .. Enumerable.Repeat("get", 1_000)]), StringComparison.Ordinal);
        Assert.Equal("-ERR COMMAND describes at most 1000 commands by name\r\n", client.Do(["COMMAND", "INFO", .. Enumerable.Repeat("get", 1_001)]));
        Assert.Equal("-ERR CONFIG GET takes at most 64 patterns\r\n", client.Do(["CONFIG", "GET", .. Enumerable.Repeat("*", 65)]));
        Assert.Equal("-ERR the name of the channel has 1025 bytes; the limit is 1024 bytes\r\n",
            client.Do("PUBLISH", new string('a', 1_025), "x"));
    }

    [Theory]
    [InlineData("EXPIRE", "k", "10")]
    [InlineData("HELLO", "3")]
    public void Errors_quote_only_the_beginning_of_long_arguments(params string[] command)
    {
        using var fixture = new RespFixture();
        var error = fixture.Connect().Do([.. command, new string('x', 100_000)]);
        Assert.StartsWith("-ERR", error, StringComparison.Ordinal);
        Assert.InRange(error.Length, 128, 200);
    }

    [Fact]
    public void COMMAND_returns_the_command_table()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal($":{CommandTable.All.Count}\r\n", client.Do("COMMAND", "COUNT"));
        Assert.StartsWith("*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n", client.Do("COMMAND", "INFO", "GET"),
            StringComparison.Ordinal);
        Assert.StartsWith("*2\r\n$3\r\nset\r\n", client.Do("COMMAND", "DOCS", "set"), StringComparison.Ordinal);
    }

    [Fact]
    public void Every_command_has_exactly_one_handler()
    {
        Assert.Equal(CommandTable.All.Count, CommandTable.All.Select(c => c.Name).Distinct().Count());
        foreach (var command in CommandTable.All.SelectMany(c => (c.Subcommands?.All ?? []).Prepend(c)))
        {
            Assert.Same(command, CommandTable.Index.FindByFullName(System.Text.Encoding.ASCII.GetBytes(command.Name.ToUpperInvariant())));
            Assert.True(command.IsExec || command.Handle is not null || command.Encode is not null || command is { Subcommands: not null, Arity: -2 },
                command.Name);
        }
    }

    [SeededProperty(40)]
    public void Every_command_survives_arguments_of_any_number_and_kind(Seed seed)
    {
        var random = new Random(seed);
        using var fixture = new RespFixture(schedule: static item => item.Execute());
        string[] words = ["", "a", "0", "-1", "1", "9223372036854775807", "EX", "GET", "NX", "abc", "*", "[", "MATCH", "COUNT", "SETNAME", "\0\r\n",
            "1.5", "LIST", "INFO", "ENCODING"];
        foreach (var command in CommandTable.All.Where(c => c.Name is not ("quit" or "client")))
        {
            var client = fixture.Connect();
            client.Do("SET", "a", "1");
            string[] name = command.Subcommands is { } subcommands && random.Next(5) > 0
                ? subcommands.All[random.Next(subcommands.All.Count)].Name.Split('|') : [command.Name];
            var arguments = name.Concat(Enumerable.Range(0, random.Next(6)).Select(_ => words[random.Next(words.Length)])).ToArray();
            Assert.NotEqual("", client.Do(arguments));
            Assert.False(client.IsClosed, string.Join(' ', arguments));
        }
    }

    [Theory]
    [InlineData("*", "", true)]
    [InlineData("*", "abc", true)]
    [InlineData("a*c", "abbbc", true)]
    [InlineData("a*c", "abbb", false)]
    [InlineData("a?c", "abc", true)]
    [InlineData("a[b-d]e", "ace", true)]
    [InlineData("a[d-b]e", "ace", true)]
    [InlineData("a[^b-d]e", "ace", false)]
    [InlineData("a\\*c", "a*c", true)]
    [InlineData("a\\*c", "abc", false)]
    [InlineData("[", "[", false)]
    [InlineData("[abc", "a", true)]
    [InlineData("*a*a*a*a*a*a*a*a*a*b", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", false)]
    public void Patterns_match_as_in_Redis(string pattern, string text, bool matches) =>
        Assert.Equal(matches, new GlobPattern(System.Text.Encoding.Latin1.GetBytes(pattern)).Matches(System.Text.Encoding.Latin1.GetBytes(text)));

    [Fact]
    public void A_pattern_over_the_limit_is_refused()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("*0\r\n", client.Do("KEYS", new string('*', 1024)));
        Assert.Equal("-ERR the pattern has 1025 bytes; the limit is 1024 bytes\r\n", client.Do("KEYS", new string('*', 1025)));
        Assert.Equal("-ERR the pattern has 1025 bytes; the limit is 1024 bytes\r\n",
            client.Do("SCAN", "0", "MATCH", new string('a', 1025)));
        Assert.Equal("*0\r\n", client.Do("CONFIG", "GET", new string('a', 1025)));
    }

    [Theory]
    [InlineData("CLIENT SETNAME {0}")]
    [InlineData("CLIENT SETINFO LIB-NAME {0}")]
    [InlineData("CLIENT SETINFO LIB-VER {0}")]
    [InlineData("HELLO 2 SETNAME {0}")]
    public void Names_of_clients_have_a_limit(string command)
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        string Call(int length) =>
            client.Do(string.Format(System.Globalization.CultureInfo.InvariantCulture, command, new string('n', length)).Split(' '));
        Assert.DoesNotContain("-ERR", Call(256), StringComparison.Ordinal);
        Assert.Equal("-ERR the name of the client or library has 257 bytes; the limit is 256 bytes\r\n", Call(257));
        Assert.DoesNotContain(new string('n', 257), client.Do("CLIENT", "LIST"), StringComparison.Ordinal);
    }

    /// <summary>
    /// Tests and tools call these commands. A node serves all tenants, so only a signal to its process stops it.
    /// </summary>
    [Fact]
    public void SAVE_returns_OK_and_SHUTDOWN_is_refused()
    {
        using var fixture = new RespFixture();
        var client = fixture.Connect();
        Assert.Equal("+OK\r\n", client.Do("SAVE"));
        Assert.StartsWith("-ERR SHUTDOWN is not supported", client.Do("SHUTDOWN", "NOSAVE"), StringComparison.Ordinal);
        foreach (var command in new[] { "SAVE", "SHUTDOWN" })
        {
            client.Do("MULTI");
            Assert.Equal("-ERR Command not allowed inside a transaction\r\n", client.Do(command));
            Assert.StartsWith("-EXECABORT", client.Do("EXEC"), StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData(62)]
    [InlineData(63)]
    [InlineData(64)]
    [InlineData(65)]
    [InlineData(1022)]
    public void Patterns_of_many_words_match(int literals)
    {
        var text = Enumerable.Range(0, literals).Select(i => (byte)(1 + (i % 30))).ToArray();
        Assert.True(new GlobPattern(text).Matches(text));
        Assert.False(new GlobPattern(text).Matches(text.AsSpan(1)));
        Assert.False(new GlobPattern(text).Matches([.. text, 1]));
        Assert.True(new GlobPattern([(byte)'*', .. text, (byte)'*']).Matches([7, .. text, 9, 9]));
        Assert.False(new GlobPattern([(byte)'*', .. text, (byte)'?']).Matches([7, .. text]));
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Matching_time_is_linear_for_every_pattern()
    {
        // A backtracking matcher would compare half a billion pairs of bytes for each of these keys, on a thread that
        // serves sockets.
        var text = new byte[65_536];
        text.AsSpan().Fill((byte)'a');
        var pattern = new GlobPattern([(byte)'*', .. text.AsSpan(0, 1_000), (byte)'b']);
        var since = System.Diagnostics.Stopwatch.StartNew();
        for (var i = 0; i < 16; i++)
            Assert.False(pattern.Matches(text));
        Assert.True(since.Elapsed < TimeSpan.FromSeconds(20), $"16 keys took {since.Elapsed}");
    }
}
