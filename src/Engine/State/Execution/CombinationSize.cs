namespace RaftKv.Engine.State.Execution;

/// <summary>The sizes of the sources of a stored union, intersection or difference, and the least number of its accesses.</summary>
/// <remarks>Invariant: the numbers are lower bounds, so no command that fits the ceiling is refused (StoredCombinationTests).</remarks>
/// <param name="writesPerMember">Elements that the target has for each member.</param>
internal struct CombinationSize(int writesPerMember)
{
    /// <summary>First feature level with these refusals. They can name another ceiling than the one that the command would have met.</summary>
    private const int Level = 4;

    private int _sources;
    private long _first, _smallest, _largest, _total;

    /// <summary>All members are read, and at least those of the largest source are written.</summary>
    public readonly long OfUnion => _total + (writesPerMember * _largest);

    /// <summary>Each member of the smallest source is read, and then looked up or written.</summary>
    public readonly long OfIntersection => _sources == 1 ? OfUnion : 2 * _smallest;

    /// <summary>Each member of the first source is read, and then found in another source or written.</summary>
    public readonly long OfDifference => (2 * _first) + ((writesPerMember - 1) * Math.Max(0, _first - (_total - _first)));

    /// <summary>Returns true, and ends the command as LimitExceeded, if it cannot have so many further accesses.</summary>
    public static bool Refuses(CommandContext context, long accesses)
    {
        if (context.Level < Level || accesses <= context.Meter.AccessesLeft)
            return false;
        context.Meter.Exceed(CeilingKind.Accesses);
        return context.Reply.Write(ResultStatus.LimitExceeded);
    }

    /// <summary>If the command has had too many accesses, gives its refusal the advice for combinations.</summary>
    public static void Advise(CommandContext context)
    {
        if (context.Level >= Level && context.Meter.Exceeded == CeilingKind.Accesses)
            context.Meter.Blame(CeilingKind.CombinedMembers);
    }

    public void AddSource(long members)
    {
        members = Math.Clamp(members, 0, CommandLimits.AccessCeiling);
        _first = _sources == 0 ? members : _first;
        _smallest = _sources == 0 ? members : Math.Min(_smallest, members);
        _largest = Math.Max(_largest, members);
        _total += members;
        _sources++;
    }
}
