using System.Globalization;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Bench.Micro;

/// <summary>Runs one kind of command on a state machine with a real store, in turns as a shard does. The data keeps its size.</summary>
internal sealed class ApplyLoad : IDisposable
{
    /// <summary>Number of commands in a turn.</summary>
    public const int Turn = 16;

    private const int SliceWork = 1024;
    private const long CheckpointEntries = 1 << 21;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-apply-");
    private readonly PooledBuffer[] _commands = [.. Enumerable.Range(0, Turn).Select(_ => new PooledBuffer())];
    private readonly PooledBuffer _result = new();
    private readonly byte[] _name = [.. "element:00000000"u8];
    private readonly byte[] _value = new byte[32];
    private readonly Random _random = new(1);
    private readonly StateMachine _machine;
    private readonly string _command;
    private readonly int _elements;

    public ApplyLoad(string command, int elements)
    {
        _command = command;
        _elements = elements;
        Store = FasterStateStore.Open(new PhysicalFileSystem(), _directory.FullName, new FasterStoreOptions());
        Store.DirectoryLevel = () => FeatureLevel.Current;
        _machine = new StateMachine(Store.Open(1));
        SetFeatureLevelCommand.Encode(_commands[0], FeatureLevel.Current);
        Apply(_commands[0]);
        for (var i = 0; i < elements; i++)
        {
            Encode(_commands[0], command switch { "HGET" => "HSET", "ZRANGE" => "ZADD", "SREM+SADD" => "SADD", _ => command }, i);
            Apply(_commands[0]);
        }
    }

    public FasterStateStore Store { get; }

    public void RunTurn()
    {
        for (var (i, element) = (0, 0); i < Turn; i++)
        {
            var addsAgain = _command == "SREM+SADD" && i % 2 == 1;
            element = addsAgain ? element : _random.Next(_elements);
            Encode(_commands[i], addsAgain ? "SADD" : _command, element);
        }

        if (_command is "HGET" or "ZRANGE")
        {
            foreach (var command in _commands)
                _machine.Query(command.Span, _result);
            return;
        }

        foreach (var command in _commands)
            _machine.QueuePrefetch(command.Span);
        // The first call fetches the index entries of the records, the second one the records.
        _machine.PrefetchQueued();
        _machine.PrefetchQueued();
        foreach (var command in _commands)
            Apply(command);
        Store.PollCheckpoint();
    }

    public void Dispose()
    {
        _machine.Dispose();
        Store.Dispose();
        _result.Dispose();
        Array.ForEach(_commands, command => command.Dispose());
        _directory.Delete(recursive: true);
    }

    private void Apply(PooledBuffer command)
    {
        var position = new AppliedPosition(_machine.Applied.Index + 1, 1, 0);
        if (!_machine.TryApply(position, 1, command.Span, _result, SliceWork))
            _machine.Apply(position, 1, command.Span, _result);
        if (new CommandResult(_result.Span).Status is var status and not ResultStatus.Ok)
            throw new InvalidOperationException($"{_command} ended as {status}");
        if (position.Index % CheckpointEntries != 0)
            return;
        _machine.Save();
        Store.TryBeginCheckpoint();
    }

    private void Encode(PooledBuffer into, string command, int element)
    {
        into.Clear();
        element.TryFormat(_name.AsSpan(8), out _, "D8", CultureInfo.InvariantCulture);
        var key = "collection"u8;
        switch (command)
        {
            case "SET":
                PutCommand.Encode(into, _name, _value);
                break;
            case "HSET":
                ElementPutCommand.Encode(into, ValueKind.Hash, key, _name, _value);
                break;
            case "HGET":
                ElementGetCommand.Encode(into, ValueKind.Hash, key);
                into.WriteBytes(_name);
                break;
            case "SADD":
                ElementPutCommand.Encode(into, ValueKind.Set, key, _name, []);
                break;
            case "SREM+SADD":
                ElementRemoveCommand.Encode(into, ValueKind.Set, key, _name);
                break;
            case "ZADD":
                SortedSetAddCommand.Encode(into, key, _name, _random.Next());
                break;
            case "ZRANGE":
                SortedSetRangeCommand.Encode(into, key, MemberRange.All.Limit(element, 10));
                break;
            case "LPUSH":
                ListPushCommand.Encode(into, key, ListEnd.First, _value, maxCount: _elements);
                break;
            case "XADD":
                StreamAddCommand.Encode(into, key, IdSource.Clock, default, new StreamTrim { MaxLength = _elements, Limit = 10_000 });
                StreamAddCommand.AddField(into, "field"u8, _value);
                break;
        }
    }
}
