using System.Numerics;
using System.Runtime.CompilerServices;

namespace RaftKv.Engine.State.Sessions;

/// <summary>
/// The slots for a session's outcomes, by sequence number. A slot may hold the outcome of another sequence number, so callers compare it.
/// Not thread-safe, also for reading.
/// </summary>
/// <remarks>
/// A short ring is a plain array. A long one would take 2 MiB for each node and group, so its pages are packed
/// (<see cref="OutcomePacking"/>), and the array holds only the pages that were used last.
/// Invariant: packing changes no outcome (<c>OutcomeRingTests</c>).
/// </remarks>
internal sealed class OutcomeRing
{
    private const int PageSize = SessionLimits.PageSize, Pages = SessionLimits.Window / PageSize;
    private const int SmallestRing = 16, Frames = 4, LargestPlainRing = Frames * PageSize;

    private SessionOutcome[] _slots = new SessionOutcome[SmallestRing];

    // The packed pages, and the page in each frame of the array. Empty while the ring is plain.
    private byte[]?[] _packed = [];
    private (int Page, bool IsChanged)[] _frames = [];
    private int _nextFrame;
    private long _packedBytes;

    public long Bytes => ((long)_slots.Length * Unsafe.SizeOf<SessionOutcome>()) + _packedBytes;

    private bool IsPlain => _frames.Length == 0;

    public SessionOutcome Read(ulong sequence) => _slots[IndexOf(sequence, willChange: false)];

    /// <summary>Returns a slot for a change. The reference is valid until the next call.</summary>
    public ref SessionOutcome Change(ulong sequence) => ref _slots[IndexOf(sequence, willChange: true)];

    /// <summary>Makes room for a number of consecutive sequence numbers. Outcomes up to <paramref name="floor"/> may be lost.</summary>
    public void EnsureRoom(ulong span, ulong floor)
    {
        Invariant.That(span <= SessionLimits.Window, $"a session has a window of {span} sequences");
        if (!IsPlain || span <= (ulong)_slots.Length)
            return;
        var old = _slots;
        _slots = new SessionOutcome[Math.Min(LargestPlainRing, BitOperations.RoundUpToPowerOf2((uint)span))];
        if (span > LargestPlainRing)
        {
            _packed = new byte[Pages][];
            _frames = [.. Enumerable.Range(0, Frames).Select(static page => (page, false))];
        }

        foreach (var outcome in old)
        {
            if (outcome.Sequence > floor)
                Change(outcome.Sequence) = outcome;
        }
    }

    private int IndexOf(ulong sequence, bool willChange)
    {
        if (IsPlain)
            return (int)(sequence & (ulong)(_slots.Length - 1));
        var page = (int)(sequence / PageSize % Pages);
        var frame = 0;
        while (frame < Frames && _frames[frame].Page != page)
            frame++;
        if (frame == Frames)
            frame = Load(page);
        _frames[frame].IsChanged |= willChange;
        return (frame * PageSize) + (int)(sequence % PageSize);
    }

    /// <summary>Unpacks a page into the frame that was loaded longest ago, and returns that frame.</summary>
    private int Load(int page)
    {
        var frame = _nextFrame;
        _nextFrame = (frame + 1) % Frames;
        var outcomes = _slots.AsSpan(frame * PageSize, PageSize);
        if (_frames[frame].IsChanged)
            Store(_frames[frame].Page, outcomes);
        if (_packed[page] is { } packed)
            OutcomePacking.Unpack(packed, outcomes);
        else
            outcomes.Clear();
        _frames[frame] = (page, false);
        return frame;
    }

    private void Store(int page, ReadOnlySpan<SessionOutcome> outcomes)
    {
        Span<byte> bytes = stackalloc byte[PageSize * OutcomePacking.MaxBytes];
        var length = OutcomePacking.Pack(outcomes, bytes);
        var capacity = _packed[page]?.Length ?? 0;
        if (length > capacity)
        {
            // With room to spare, so that the next laps around the ring allocate nothing.
            var larger = new byte[length + (length / 4)];
            _packed[page] = larger;
            _packedBytes += larger.Length - capacity;
        }

        bytes[..length].CopyTo(_packed[page]);
    }
}
