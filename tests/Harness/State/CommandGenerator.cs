using System.Globalization;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.State;

/// <summary>Generates commands from a seed, with few keys and small values so that they affect each other.</summary>
public sealed class CommandGenerator(int seed)
{
    private static readonly string[] Values =
        ["", "0", "1", "-7", "42", "9223372036854775807", "0.5", "1e3", "abc", "a longer value than the others are"];

    private readonly Random _random = new(seed);

    public Random Random => _random;

    /// <summary>True to use conditions on revisions, which differ between a batch and the same commands one by one.</summary>
    public bool UsesRevisions { get; init; } = true;

    /// <summary>True to include commands that need a feature level, such as those of hashes and calls of <see cref="TestCommands"/>.</summary>
    public bool UsesCurrentLevel { get; init; }

    /// <summary>Highest revision for conditions.</summary>
    public ulong Revision { get; set; } = 1;

    /// <summary>Log time around which expiries are drawn.</summary>
    public long Time { get; set; } = 1_000;

    public byte[] Key() => Encoding.UTF8.GetBytes(_random.Next(12) is var n && n == 0 ? "" : "k" + n.ToString(CultureInfo.InvariantCulture));

    public byte[] Value() => Encoding.UTF8.GetBytes(Values[_random.Next(Values.Length)]);

    public Expiry Expiry() => _random.Next(5) switch
    {
        4 => Engine.State.Encoding.Expiry.After(_random.Next(-5, 100)),
        0 => Engine.State.Encoding.Expiry.Keep,
        1 => Engine.State.Encoding.Expiry.At(Time + _random.Next(-50, 200)),
        _ => Engine.State.Encoding.Expiry.None,
    };

    /// <summary>Generates any command that reads or changes user keys, including batches.</summary>
    public void Encode(PooledBuffer into)
    {
        if (_random.Next(8) == 0)
            EncodeBatch(into, _random.Next(2) == 0);
        else if (_random.Next(16) == 0)
            ExpireDueCommand.Encode(into, (uint)_random.Next(5));
        else if (UsesCurrentLevel && _random.Next(24) == 0)
            EncodePreview(into);
        else if (UsesCurrentLevel && _random.Next(24) == 0)
            TakePermitsCommand.Encode(into, Key(), _random.Next(4), 3, new RefillRate(_random.Next(1, 4), _random.Next(1, 2_000_000)));
        else if (UsesCurrentLevel && _random.Next(48) == 0)
            QueueListCommand.Encode(into, Time, Key(), _random.Next(2) == 0, _random.Next(2) == 0 ? Key() : []);
        else
            EncodeSimple(into);
    }

    /// <summary>Generates a query with writes to one key. A log entry refuses it.</summary>
    public void EncodePreview(PooledBuffer into)
    {
        var (key, kind) = (Key(), _random.Next(3));
        PreviewCommand.Encode(into, key);
        using var command = new PooledBuffer();
        for (var i = _random.Next(1, 5); i > 0; i--)
        {
            command.Clear();
            switch (_random.Next(3) == 0 ? _random.Next(3, 6) : kind)
            {
                case 0:
                    ListPushCommand.Encode(command, key, ListEnd.Last, FieldValue(), maxCount: _random.Next(1, 5));
                    break;
                case 1:
                    SortedSetAddCommand.Encode(command, key, FieldValue(), _random.Next(3));
                    break;
                case 2:
                    StreamAddCommand.Encode(command, key, IdSource.Clock, default, new() { MaxLength = _random.Next(4) });
                    StreamAddCommand.AddField(command, Value(), FieldValue());
                    break;
                case 3:
                    ListPopCommand.Encode(command, key, ListEnd.First);
                    break;
                case 4:
                    DeleteCommand.Encode(command, key);
                    break;
                default:
                    ExpireCommand.Encode(command, key, Engine.State.Encoding.Expiry.At(Time + _random.Next(-10, 200)));
                    break;
            }

            PreviewCommand.Add(into, command.Span);
        }
    }

    /// <summary>Generates a batch.</summary>
    public void EncodeBatch(PooledBuffer into, bool allOrNothing)
    {
        var batch = new BatchBuilder(into, allOrNothing);
        for (var i = _random.Next(4) == 0 ? 1 : 0; UsesRevisions && i > 0; i--)
            AddCondition(ref batch);
        using var command = new PooledBuffer();
        for (var i = _random.Next(6); i > 0; i--)
        {
            command.Clear();
            EncodeSimple(command);
            batch.Add(command.Span);
        }
    }

    private void AddCondition(ref BatchBuilder batch)
    {
        switch (_random.Next(4))
        {
            case 0:
                batch.AddCondition(Key(), BatchCommand.Present);
                break;
            case 1:
                batch.AddCondition(Key(), BatchCommand.SameValue, Value());
                break;
            default:
                batch.AddCondition(Key(), Guess());
                break;
        }
    }

    /// <summary>Generates a command that a batch may contain.</summary>
    public void EncodeSimple(PooledBuffer into)
    {
        if (UsesCurrentLevel && _random.Next(6) == 0)
        {
            EncodeOfLaterLevel(into);
            return;
        }

        if (UsesCurrentLevel && _random.Next(5) < 2)
        {
            EncodeOfCollection(into);
            return;
        }

        switch (_random.Next(17))
        {
            case 0 or 1 or 2:
                PutCommand.Encode(into, Key(), Value(), (PutCondition)_random.Next(UsesRevisions ? 4 : 3), Guess(), Expiry(), _random.Next(2) == 0);
                break;
            case 3:
                DeleteCommand.EncodeEmpty(into);
                for (var i = _random.Next(4); i > 0; i--)
                    DeleteCommand.AddKey(into, Key());
                break;
            case 4 when UsesRevisions:
                CompareAndSetCommand.Encode(into, Key(), Expectation.OfRevision(Guess()), Value(), Expiry());
                break;
            case 4 or 5:
                CompareAndSetCommand.Encode(into, Key(), Expectation.OfValue(Value()), Value(), Expiry());
                break;
            case 6:
                CompareAndSetCommand.EncodeDelete(into, Key(), Expectation.OfValue(Value()));
                break;
            case 7:
                IncrementCommand.Encode(into, Key(), _random.NextInt64(-10, 10));
                break;
            case 8:
                IncrementFloatCommand.Encode(into, Key(), Value());
                break;
            case 9:
                AppendCommand.Encode(into, Key(), Value());
                break;
            case 10:
                SetRangeCommand.Encode(into, Key(), (ulong)_random.Next(20), Value());
                break;
            case 11:
                ExpireCommand.Encode(into, Key(),
                    _random.Next(3) == 0 ? Engine.State.Encoding.Expiry.None : Engine.State.Encoding.Expiry.At(Time + _random.Next(-10, 200)),
                    (ExpireCondition)_random.Next(6));
                break;
            case 12:
                RenameCommand.Encode(into, Key(), Key(), _random.Next(2) == 0, _random.Next(2) == 0);
                break;
            case 13:
                GetDeleteCommand.Encode(into, Key());
                break;
            case 14:
                GetExpireCommand.Encode(into, Key(), Expiry());
                break;
            case 15 when _random.Next(10) == 0:
                ClearCommand.Encode(into);
                break;
            default:
                EncodeRead(into);
                break;
        }
    }

    private void EncodeOfLaterLevel(PooledBuffer into)
    {
        switch (_random.Next(6))
        {
            case 0:
                GetAnyCommand.Encode(into, Key());
                break;
            case 1:
                var expiry = Expiry();
                PutAnyCommand.Encode(into, Key(), (ValueKind)_random.Next(3), Value(), expiry.Mode == ExpiryMode.Keep ? default : expiry);
                break;
            default:
                var name = Encoding.UTF8.GetBytes(TestCommands.All.Keys.ElementAt(_random.Next(TestCommands.All.Count)));
                CustomCommand.Encode(into, name, [.. Enumerable.Range(0, _random.Next(1, 4)).Select(_ => Key())], Value());
                break;
        }
    }

    private void EncodeOfCollection(PooledBuffer into)
    {
        switch (_random.Next(7))
        {
            // The numbers of messages are revisions.
            case 6 when UsesRevisions:
                QueueGenerator.Encode(into, _random, Key, FieldValue(), Time);
                break;
            case 0:
                RandomSetCommands.Encode(into, _random, Key, Value);
                break;
            case 1:
                ListGenerator.Encode(into, _random, Key(), Key(), FieldValue());
                break;
            case 2:
                SortedSetGenerator.Encode(into, _random, Key, Value);
                break;
            case 3:
                StreamGenerator.Encode(into, _random, Key(), FieldValue());
                break;
            default:
                EncodeOfHash(into);
                break;
        }
    }

    /// <summary>Values serve as the names of fields.</summary>
    private void EncodeOfHash(PooledBuffer into)
    {
        switch (_random.Next(12))
        {
            case 0:
                ElementRemoveCommand.Encode(into, ValueKind.Hash, Key(), Value());
                ElementRemoveCommand.AddElement(into, Value());
                break;
            case 1:
                HashIncrementCommand.Encode(into, Key(), Value(), _random.NextInt64(-10, 10));
                break;
            case 2:
                HashIncrementFloatCommand.Encode(into, Key(), Value(), Value());
                break;
            case 3:
                ElementGetCommand.Encode(into, ValueKind.Hash, Key(), _random.Next(2) == 0);
                ElementGetCommand.AddElement(into, Value());
                break;
            case 4 when _random.Next(2) == 0:
                ElementBrowseCommand.Encode(
                    into, null, Key(), _random.Next(2) == 0 ? [] : Value(), _random.Next(2) == 0 ? null : [.. Value()], 3, 99);
                break;
            case 4:
                ElementScanCommand.Encode(into, ValueKind.Hash, Key(), new ElementPage
                {
                    Prefix = _random.Next(2) == 0 ? [] : Value(), From = Value(), Exclusive = _random.Next(2) == 0, NamesOnly = _random.Next(2) == 0,
                    MaxCount = (uint)_random.Next(5), MaxBytes = (uint)_random.Next(100),
                });
                break;
            case 5:
                ElementRandomCommand.Encode(into, ValueKind.Hash, Key(), _random.Next(-2, 4), _random.NextInt64(), _random.Next(2) == 0);
                break;
            case 6:
                ElementRequireCommand.Encode(into, ValueKind.Hash, Key(), Value(), _random.Next(2) == 0, Value());
                break;
            case 7:
                using (var whole = new PooledBuffer())
                {
                    whole.WriteByte(CollectionHead.SmallForm);
                    ElementList.Write(whole, Value(), FieldValue());
                    PutAnyCommand.Encode(into, Key(), ValueKind.Hash, whole.Span);
                }

                break;
            default:
                ElementPutCommand.Encode(into, ValueKind.Hash, Key(), Value(), FieldValue(), (ElementCondition)Math.Max(0, _random.Next(-5, 3)));
                ElementPutCommand.AddElement(into, Value(), Value());
                break;
        }
    }

    /// <summary>Every third value makes its hash a large one.</summary>
    private byte[] FieldValue() => _random.Next(3) == 0 ? new byte[1_024] : Value();

    private void EncodeRead(PooledBuffer into)
    {
        switch (_random.Next(UsesRevisions ? 4 : 3))
        {
            case 0:
                GetCommand.Encode(into, Key(), _random.Next(2) == 0);
                break;
            case 1:
                CountCommand.Encode(into);
                break;
            case 2:
                KeyAtCommand.Encode(into, (ulong)_random.NextInt64());
                break;
            default:
                ScanCommand.Encode(into, _random.Next(2) == 0 ? "k"u8 : "k1"u8, Key(), _random.Next(2) == 0, _random.Next(2) == 0 ? Key() : [],
                    (uint)_random.Next(5), (uint)_random.Next(100), _random.Next(2) == 0);
                break;
        }
    }

    private ulong Guess() => (ulong)_random.NextInt64(0, (long)Math.Min(Revision + 1, 40));
}
