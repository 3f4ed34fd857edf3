using System.Runtime.ExceptionServices;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// What the code of a custom command can read and change: the keys that its call declares, by their numbers from 0. Each
/// <see cref="CommandContext"/> has one object and reuses it for every call.
/// </summary>
/// <remarks>
/// A call that fails undoes its whole batch, because the undo log has no intermediate points.
/// Invariant: a call that is refused or fails changes nothing (<c>CustomCommandTests</c>).
/// Invariant: the code cannot hide an error of the store. A replica that continued would differ from the others (<c>CustomCommandTests</c>).
/// Invariant: the code never runs on a shard's thread (<c>HandlerThreadTests</c>).
/// </remarks>
public sealed class CustomCall
{
    private readonly CommandContext _context;
    private readonly List<byte[]> _keys = [];
    private ExceptionDispatchInfo? _storeError;
    private int _resultStart;

    internal CustomCall(CommandContext context) => _context = context;

    /// <summary>Number of keys that the call declares.</summary>
    public int KeyCount => _keys.Count;

    /// <summary>Log time, in milliseconds since the Unix epoch.</summary>
    public long Time => _context.Time;

    /// <summary>Revision of the records that the call writes.</summary>
    public ulong Revision => _context.Revision;

    private ResultStatus Status => (ResultStatus)_context.Reply.Buffer.Span[_resultStart];

    /// <summary>Returns a key.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The call declares fewer keys.</exception>
    public ReadOnlySpan<byte> GetKey(int number)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(number);
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(number, KeyCount);
        return _keys[number];
    }

    /// <summary>Reads the value of a key, which stays valid until the next read. Returns false if there is none.</summary>
    public bool TryRead(int key, out ReadOnlySpan<byte> value, out RecordHeader header)
    {
        var name = GetKey(key);
        var buffer = _context.Scratch;
        buffer.Clear();
        try
        {
            var isFound = _context.Keys.TryRead(name, ValueKind.Bytes, buffer, out header);
            value = buffer.Span;
            return isFound;
        }
        catch (Exception e) when (IsNoted(e))
        {
            throw;
        }
    }

    /// <summary>Reads a decimal 64-bit integer. An absent key counts as 0. Any other value refuses the call.</summary>
    public long ReadNumber(int key)
    {
        if (!TryRead(key, out var text, out _))
            return 0;
        if (!Numbers.TryParse(text, out long number))
            _context.Reply.Refuse(ResultStatus.NotAnInteger);
        return number;
    }

    /// <summary>Writes the value of a key.</summary>
    public void Write(int key, ReadOnlySpan<byte> value, Expiry expiry)
    {
        var name = GetKey(key);
        if (value.Length > CommandLimits.ValueCeiling)
        {
            _context.Reply.Refuse(ResultStatus.TooLarge);
            return;
        }

        try
        {
            var before = default(RecordHeader);
            if (expiry.Mode == ExpiryMode.Keep)
                _context.Keys.TryGetHeader(name, out before);
            _context.Keys.Write(name, ValueKind.Bytes, expiry, before, value);
        }
        catch (Exception e) when (IsNoted(e))
        {
            throw;
        }
    }

    /// <summary>Removes a key. Returns true if it existed.</summary>
    public bool Remove(int key)
    {
        var name = GetKey(key);
        try
        {
            return _context.Keys.Remove(name);
        }
        catch (Exception e) when (IsNoted(e))
        {
            throw;
        }
    }

    /// <summary>Sets the reply for the caller, in place of an earlier one.</summary>
    public void Reply(ReadOnlySpan<byte> reply)
    {
        if (Status == ResultStatus.Ok)
            SetResult(ResultStatus.Ok, reply);
    }

    /// <summary>Refuses the call: its changes are undone, and the caller gets the reason.</summary>
    public void Refuse(string reason) => SetResult(ResultStatus.Refused, System.Text.Encoding.UTF8.GetBytes(reason));

    /// <summary>Runs the code of a command and writes its result.</summary>
    /// <param name="keys">The declared keys: <see cref="ByteReader.TryReadBytes"/> to the end.</param>
    internal void Run(CustomCode code, ByteReader keys, ReadOnlySpan<byte> argument)
    {
        // Nothing can interrupt the code while it computes, so an attempt ends before it.
        _context.HasReachedHandler = true;
        _context.Work.Expect(long.MaxValue);
        _storeError = null;
        while (keys.TryReadBytes(out var key))
            _keys.Add(key.ToArray());
        _resultStart = _context.Reply.Buffer.Length;
        SetResult(ResultStatus.Ok, []);
        try
        {
            code(this, argument);
        }
        // A replica without memory must not decide what the others do not. The group halts; the node goes on.
        catch (Exception e) when (_storeError is null && FullHeap.IsCauseOf(e))
        {
            throw new CustomCodeMemoryException(e);
        }
#pragma warning disable CA1031 // the code is the application's, and its exceptions are results
        catch (Exception e)
#pragma warning restore CA1031
        {
            // The message can depend on the machine. The name of the type does not.
            SetResult(ResultStatus.CodeFailed, System.Text.Encoding.UTF8.GetBytes(e.GetType().Name));
        }
        finally
        {
            _keys.Clear();
        }

        _storeError?.Throw();
        if (Status != ResultStatus.Ok || _context.Reply.IsRefused)
            _context.Records.RollBack();
    }

    private void SetResult(ResultStatus status, ReadOnlySpan<byte> body)
    {
        _context.Reply.Buffer.SetLength(_resultStart);
        _context.Reply.Write(status);
        _context.Reply.Buffer.Write(body);
    }

    private bool IsNoted(Exception error)
    {
        _storeError ??= ExceptionDispatchInfo.Capture(error);
        return false;
    }
}
