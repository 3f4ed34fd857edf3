using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>The questions with which nodes keep the same loaded scripts, and their answers. See docs/inside/scripts.md. Thread-safe.</summary>
/// <remarks>
/// A question has <see cref="IScripts.Mark"/>, a <see cref="Kind"/> and <see cref="ScriptChange"/>s. An answer with changes repeats the first two
/// bytes, so it is never empty.
/// </remarks>
internal sealed class ScriptExchange(ServerContext server, KnownScripts scripts)
{
    /// <summary>Limits of one message. The thread of a shard answers it.</summary>
    private const int MaxChanges = 1024, EnoughBytes = 256 << 10;

    private const int HeadBytes = 2;

    /// <summary>Time for a long answer.</summary>
    private static readonly TimeSpan TransferTime = TimeSpan.FromMilliseconds(200);

    /// <summary>For so long after its start, a node waits for its first peer before it calls a script unknown.</summary>
    private static readonly TimeSpan StartTime = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan PeerCheckInterval = TimeSpan.FromMilliseconds(20);

    private readonly long _startedAt = server.Clock.GetTimestamp();

    private enum Kind : byte
    {
        /// <summary>SCRIPT LOAD in the format of version 0.5: scope, source.</summary>
        OldLoad = 1,

        /// <summary>SCRIPT FLUSH in the format of version 0.5: scope.</summary>
        OldFlush = 2,

        /// <summary>Apply this change.</summary>
        Apply = 3,

        /// <summary>Answer with these changes and their sources, as far as they exist and fit.</summary>
        Fetch = 4,

        /// <summary>Answer with the changes behind this one, without their sources.</summary>
        List = 5,
    }

    private NodeQuestions Nodes => server.Channels.Nodes;

    /// <summary>False if <see cref="FetchAsync"/> has no node to ask, and none to wait for.</summary>
    public bool CanFetch => Nodes.HasPeers || IsStarting;

    private bool IsStarting => server.Clock.GetElapsedTime(_startedAt) < StartTime && Nodes.HasOtherMembers();

    private long Now => server.WallTime * 1000;

    /// <summary>Keeps a script on all nodes.</summary>
    public NodeQuestion? Load(string scope, string sha, byte[] source) => Send(scripts.ApplyNew(new(scope, sha, Now, source)));

    /// <summary>Removes a tenant's scripts from this node, and from the others if they know scripts.</summary>
    public NodeQuestion? Flush(string scope, bool tellsPeers)
    {
        var flush = scripts.ApplyNew(new(scope, "", Now));
        return tellsPeers ? Send(flush) : null;
    }

    /// <summary>Asks the other nodes for scripts. When the task ends, this node has those that a node has sent in time.</summary>
    public async Task FetchAsync(string scope, IEnumerable<string> shas)
    {
        while (!Nodes.HasPeers && IsStarting)
            await Task.Delay(PeerCheckInterval, server.Clock).ConfigureAwait(false);
        // The answers include the latest flush, because one of the nodes may have missed it.
        var flush = new ScriptChange(scope, "");
        foreach (var chunk in shas.Chunk(MaxChanges))
        {
            var missing = chunk.ToHashSet();
            for (var before = int.MaxValue; missing.Count > 0 && missing.Count < before;)
            {
                before = missing.Count;
                var question = Encode(Kind.Fetch, [flush, .. missing.Select(sha => new ScriptChange(scope, sha))]);
                var answers = await NodeQuestion.CollectAsync(Nodes.AskCurrent(question, TransferTime)).ConfigureAwait(false);
                foreach (var change in answers.SelectMany(Decode).OrderByDescending(static change => change.IsFlush))
                {
                    scripts.Apply(change);
                    missing.Remove(change.Sha);
                }
            }
        }
    }

    /// <summary>Copies the flushes of a node, and its loaded scripts as far as they have room here. False if an answer is missing.</summary>
    public async Task<bool> TryCopyAsync(ulong peer)
    {
        for (var last = new ScriptChange("", ""); await AskAsync(peer, Kind.List, [last]).ConfigureAwait(false) is { } page; last = page[^1])
        {
            if (page.Count == 0)
                return true;
            foreach (var flush in page.Where(static change => change.IsFlush))
                scripts.Apply(flush);
            var missing = page.FindAll(scripts.IsMissing);
            while (missing.Count > 0)
            {
                if (await AskAsync(peer, Kind.Fetch, missing).ConfigureAwait(false) is not { } loads)
                    return false;
                loads.ForEach(load => scripts.Apply(load, canDisplace: false));
                var received = loads.Select(static load => (load.Scope, load.Sha)).ToHashSet();
                if (missing.RemoveAll(load => received.Contains((load.Scope, load.Sha))) == 0)
                    break;
            }
        }

        return false;
    }

    /// <summary>Answers the question of another node, on the thread of a shard.</summary>
    public byte[] Answer(ReadOnlySpan<byte> question)
    {
        if (question.Length < HeadBytes)
            return [];
        var kind = (Kind)question[1];
        if (kind is Kind.OldLoad or Kind.OldFlush)
        {
            var reader = new ByteReader(question[HeadBytes..]);
            var isLoad = kind == Kind.OldLoad;
            if (reader.TryReadBytes(out var scope))
                scripts.ApplyNew(new(Encoding.ASCII.GetString(scope), isLoad ? CompiledScript.ShaOf(reader.Rest) : "", Now, reader.Rest.ToArray()));
            return [];
        }

        switch (kind, ScriptChange.ReadAll(question[HeadBytes..]))
        {
            case (Kind.Apply, [var change]):
                scripts.Apply(change);
                return [];
            case (Kind.Fetch, var wanted):
                return Encode(kind, wanted.Select(change => scripts.FindChange(change.Scope, change.Sha)).OfType<ScriptChange>(), EnoughBytes);
            case (Kind.List, [var last]):
                return Encode(kind, scripts.ListAfter(last, MaxChanges));
            default:
                return [];
        }
    }

    private static byte[] Encode(Kind kind, IEnumerable<ScriptChange> changes, int enoughBytes = int.MaxValue) =>
        ScriptChange.WriteAll([IScripts.Mark, (byte)kind], changes, enoughBytes);

    private static List<ScriptChange> Decode(byte[] answer) => ScriptChange.ReadAll(answer.AsSpan(Math.Min(HeadBytes, answer.Length)));

    private async Task<List<ScriptChange>?> AskAsync(ulong peer, Kind kind, List<ScriptChange> changes) =>
        await NodeQuestion.CollectAsync(Nodes.AskOne(peer, Encode(kind, changes), TransferTime)).ConfigureAwait(false) is [var answer]
            ? Decode(answer) : null;

    private NodeQuestion? Send(ScriptChange change)
    {
        using var old = new PooledBuffer();
        old.Write([IScripts.Mark, (byte)(change.IsFlush ? Kind.OldFlush : Kind.OldLoad)]);
        old.WriteBytes(Encoding.ASCII.GetBytes(change.Scope));
        old.Write(change.Source);
        return Nodes.AskCurrent(Encode(Kind.Apply, [change]), TimeSpan.Zero, forEarlier: old.Span.ToArray());
    }
}
