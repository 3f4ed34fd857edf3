using System.Text;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness.DataDriven;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Compares replies byte for byte with recorded replies of redis-server 7.0.15 in testdata: "&gt; command", then its
/// reply with \r and \n escaped. The reply to "!command" is ignored.
/// <see cref="TranscriptRecorder"/> records the replies. Intended differences from Redis have their own
/// tests.
/// </summary>
public sealed class TranscriptTests
{
    [Theory]
    [InlineData("strings")]
    [InlineData("keys")]
    [InlineData("bits")]
    [InlineData("transactions")]
    [InlineData("connection")]
    [InlineData("resp3")]
    [InlineData("subcommands")]
    public void Replies_equal_those_of_Redis(string name)
    {
        Replay(name, NewFixture());
    }

    [Fact]
    public void Replies_for_hashes_equal_those_of_Redis()
    {
        var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        Replay("hashes", fixture);
    }

    [Theory]
    [InlineData("sets", true)]
    [InlineData("hyperloglog", true)]
    [InlineData("hyperloglog", false)]
    public void Replies_for_sets_and_HyperLogLogs_equal_those_of_Redis(string name, bool hasLease)
    {
        var fixture = NewFixture();
        (fixture.Executor.FeatureLevel, fixture.Executor.HasLease) = (FeatureLevel.Current, hasLease);
        Replay(name, fixture);
    }

    [Fact]
    public void Replies_for_sorted_sets_equal_those_of_Redis()
    {
        var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        Replay("sorted-sets", fixture);
    }

    [Fact]
    public void Replies_for_streams_equal_those_of_Redis()
    {
        var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        Replay("streams", fixture);
    }

    [Theory]
    [InlineData("geo")]
    [InlineData("sort")]
    public void Replies_that_the_node_computes_equal_those_of_Redis(string name)
    {
        var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        Replay(name, fixture);
    }

    /// <summary>Without a lease, reads go through the shard.</summary>
    [Theory]
    [InlineData("strings")]
    [InlineData("keys")]
    [InlineData("bits")]
    public void Replies_equal_those_of_Redis_without_a_lease(string name)
    {
        var fixture = NewFixture();
        fixture.Executor.HasLease = false;
        Replay(name, fixture);
    }

    [Fact]
    public void Replies_for_lists_equal_those_of_Redis()
    {
        var fixture = NewFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        Replay("lists", fixture);
    }

    /// <summary>Slow commands also run on the test's thread.</summary>
    // The time stands still, because the transcripts have exact times to live.
    private static RespFixture NewFixture() =>
        new(schedule: static item => item.Execute()) { Executor = { Time = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() } };

    private static void Replay(string name, RespFixture fixture)
    {
        using var owned = fixture;
        var path = Path.Combine(DataDrivenFile.FindInRepository("tests/Unit/Server/Resp/testdata"), name + ".txt");
        TranscriptRecorder.RecordIfAsked(path);
        var client = fixture.Connect();
        var lines = File.ReadAllLines(path);
        var differences = new List<string>();
        for (var i = 0; i < lines.Length; i++)
        {
            if (lines[i].StartsWith('!'))
                client.Do([.. Words(lines[i][1..])]);
            if (!lines[i].StartsWith("> ", StringComparison.Ordinal))
                continue;
            Assert.True(i + 1 < lines.Length && lines[i + 1] is not ['>' or '!' or '#', ..],
                $"{name}.txt:{i + 1}: {lines[i]} has no recorded reply: see {nameof(TranscriptRecorder)}");
            var actual = Escape(client.Do([.. Words(lines[i][2..])]));
            if (actual != lines[++i])
                differences.Add($"{name}.txt:{i}: {lines[i - 1]}\n  Redis:  {lines[i]}\n  RaftKv: {actual}");
        }
        Assert.True(differences.Count == 0, string.Join('\n', differences));
    }

    /// <summary>Splits a line at spaces; "..." is one word.</summary>
    internal static List<string> Words(string line)
    {
        var words = new List<string>();
        var word = new StringBuilder();
        var (quoted, any) = (false, false);
        foreach (var c in line)
        {
            if (c == '"')
                (quoted, any) = (!quoted, true);
            else if (c == ' ' && !quoted)
            {
                if (any)
                    words.Add(word.ToString());
                word.Clear();
                any = false;
            }
            else
            {
                word.Append(c);
                any = true;
            }
        }
        if (any)
            words.Add(word.ToString());
        return words;
    }

    internal static string Escape(string reply)
    {
        var text = new StringBuilder();
        foreach (var c in reply)
        {
            text.Append(c switch
            {
                '\r' => "\\r",
                '\n' => "\\n",
                '\\' => "\\\\",
                >= ' ' and < '\u007f' => c.ToString(),
                _ => $"\\x{(int)c:x2}",
            });
        }
        return text.ToString();
    }
}
