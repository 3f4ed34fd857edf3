using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Expiry option of SET and GETEX: EX, PX, EXAT, PXAT, or a word without a time. Two different options are a syntax
/// error. If an option is repeated, the last one counts.
/// </summary>
/// <param name="word">The word without a time: KEEPTTL or PERSIST.</param>
internal ref struct ExpiryOption(ReadOnlySpan<byte> word)
{
    private readonly ReadOnlySpan<byte> _word = word;
    private ExpiryUnit? _unit;
    private int _time;

    public bool HasWord { get; private set; }

    /// <summary>
    /// Reads the option at an argument and moves to its last argument. False if the argument is another option or
    /// conflicts with an earlier one.
    /// </summary>
    public bool TryRead(RespArguments a, ref int index)
    {
        if (_unit is null && a.Is(index, _word))
            return HasWord = true;
        if (HasWord || index + 1 >= a.Count || ExpiryArguments.UnitOf(a, index) is not { } unit || (_unit ?? unit) != unit)
            return false;
        _unit = unit;
        _time = ++index;
        return true;
    }

    /// <summary>Reads the time, if there is one. Returns an error text, or null.</summary>
    public readonly string? Read(RespSession session, CommandSink sink, RespArguments a, string command, ref Expiry expiry) =>
        _unit is { } unit ? ExpiryArguments.Read(session, sink, a[1], a[_time], unit, mustBePositive: true, command, out expiry) : null;
}
