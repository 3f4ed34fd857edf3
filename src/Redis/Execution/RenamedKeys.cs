using RaftKv.Consensus.Groups;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// The keys of a connection's unanswered RENAME and COPY commands. After a split such a command is sent again, behind later ones. So a later
/// command waits if it has one of these keys (RespSplitTests).
/// </summary>
internal sealed class RenamedKeys
{
    /// <summary>The keys are forgotten only when all commands are answered, so an endless pipeline has to pause.</summary>
    private const int MaxKeys = 2048;

    private readonly HashSet<ulong> _hashes = [];

    public void Add(IKeyRouter keys, ReadOnlySpan<byte> source, ReadOnlySpan<byte> target)
    {
        _hashes.Add(keys.HashOf(source));
        _hashes.Add(keys.HashOf(target));
    }

    /// <summary>True if a command has to wait for the earlier replies. A command without keys concerns all keys.</summary>
    public bool Delay(IKeyRouter keys, RespCommand command, RespArguments arguments)
    {
        List<int> indexes = [];
        command.AddKeyIndexes(arguments, indexes, 0);
        foreach (var index in indexes)
        {
            if (_hashes.Contains(keys.HashOf(arguments[index])))
                return true;
        }

        return indexes.Count == 0 || _hashes.Count >= MaxKeys;
    }
}
