using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Channels;

/// <summary>Counts and lists the subscriptions of this node and of the nodes that answer in time. Thread-safe.</summary>
/// <remarks>
/// A question has <see cref="Mark"/>, a <see cref="Kind"/>, a scope and names. The thread of a shard answers it, so long lists travel in pages,
/// and only the asking node compares names with a pattern.
/// Invariant: a subscription that exists throughout a survey is in its result once (ClusterSubscriptionTests).
/// </remarks>
/// <param name="nodes"><see cref="NodeQuestions.None"/> for this node alone, whose tasks are complete at once.</param>
internal sealed class SubscriptionSurvey(ChannelHub hub, NodeQuestions nodes)
{
    /// <summary>First byte of a question. No published message begins with it, because a scope has at least three bytes.</summary>
    public const byte Mark = 2;

    /// <summary>Limits of one message. It takes no further name once it has <see cref="EnoughBytes"/>.</summary>
    private const int MaxNames = 1024, EnoughBytes = 256 << 10;

    /// <summary>Memory of a listed name beside its bytes.</summary>
    private const long NameBytes = 64;

    private enum Kind : byte
    {
        /// <summary>Answer with the number of subscribers of each name (4 bytes).</summary>
        Count = 1,

        /// <summary>Answer with a page of channels from this name on, behind a byte that is 1 if more may follow.</summary>
        Channels = 2,

        /// <summary>Like <see cref="Channels"/>.</summary>
        Patterns = 3,
    }

    /// <summary>Answers the question of another node, on the thread of a shard.</summary>
    public static byte[] Answer(ChannelHub hub, ReadOnlySpan<byte> question)
    {
        var reader = new ByteReader(question[1..]);
        if (!reader.TryReadByte(out var kind) || !reader.TryReadBytes(out var scopeBytes))
            return [];
        var scope = Encoding.ASCII.GetString(scopeBytes);
        using var answer = new PooledBuffer();
        if ((Kind)kind == Kind.Count)
        {
            while (reader.TryReadBytes(out var channel))
                answer.WriteUInt32((uint)hub.CountSubscribers(scope, channel));
        }
        else if ((Kind)kind is Kind.Channels or Kind.Patterns && reader.TryReadBytes(out var first))
        {
            var names = hub.ListNames(scope, (Kind)kind == Kind.Patterns, first.ToArray(), MaxNames + 1);
            answer.WriteByte(0);
            if (WritePage(answer, names) < names.Length)
                answer.WritableSpan[0] = 1;
        }

        return answer.Span.ToArray();
    }

    /// <summary>Returns the number of subscribers of each channel.</summary>
    public async Task<long[]> CountAsync(string scope, byte[][] channels)
    {
        var counts = Array.ConvertAll(channels, channel => (long)hub.CountSubscribers(scope, channel));
        for (var done = 0; done < channels.Length && nodes.HasPeers;)
        {
            var question = Ask(Kind.Count, scope, channels.AsSpan(done), out var asked);
            foreach (var answer in await NodeQuestion.CollectAsync(question).ConfigureAwait(false))
            {
                var reader = new ByteReader(answer);
                for (var i = 0; i < asked && reader.TryReadUInt32(out var count); i++)
                    counts[done + i] += count;
            }

            done += asked;
        }

        return counts;
    }

    /// <summary>Returns the channels or the patterns that have subscribers; null if they have no memory.</summary>
    /// <param name="tryReserve">Reserves so many bytes for names, or returns false.</param>
    public async Task<HashSet<byte[]>?> ListAsync(string scope, bool isPattern, Func<byte[], bool> isWanted, Func<long, bool> tryReserve)
    {
        var found = new HashSet<byte[]>(BytesComparer.Instance);
        for (byte[]? first = []; first is not null;)
        {
            var question = Ask(isPattern ? Kind.Patterns : Kind.Channels, scope, [first], out _);
            first = null;
            foreach (var answer in await NodeQuestion.CollectAsync(question).ConfigureAwait(false))
            {
                var names = ReadPage(answer);
                if (!TryAdd(names))
                    return null;
                // All nodes get the same question, so the next page begins behind the page that ends first.
                if (answer[0] == 1 && names is [.., var last] && (first is null || last.AsSpan().SequenceCompareTo(first) < 0))
                    first = [.. last, 0];
            }
        }

        return TryAdd(hub.ListNames(scope, isPattern, [], int.MaxValue)) ? found : null;

        bool TryAdd(IEnumerable<byte[]> names) =>
            tryReserve(names.Where(name => isWanted(name) && found.Add(name)).Sum(static name => NameBytes + name.Length));
    }

    /// <summary>Writes the first names. Returns their number.</summary>
    private static int WritePage(PooledBuffer into, ReadOnlySpan<byte[]> names)
    {
        var count = 0;
        while (count < Math.Min(names.Length, MaxNames) && into.Length < EnoughBytes)
            into.WriteBytes(names[count++]);
        return count;
    }

    private static List<byte[]> ReadPage(byte[] answer)
    {
        var names = new List<byte[]>();
        for (var reader = new ByteReader(answer.AsSpan(1)); reader.TryReadBytes(out var name);)
            names.Add(name.ToArray());
        return names;
    }

    private NodeQuestion? Ask(Kind kind, string scope, ReadOnlySpan<byte[]> names, out int asked)
    {
        using var question = new PooledBuffer();
        question.Write([Mark, (byte)kind]);
        question.WriteBytes(Encoding.ASCII.GetBytes(scope));
        asked = WritePage(question, names);
        return nodes.AskCurrent(question.Span.ToArray(), TimeSpan.Zero);
    }
}
