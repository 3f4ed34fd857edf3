using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on hashes with texts, for a <see cref="CommandDriver"/>.</summary>
internal static class HashDriver
{
    public static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    /// <summary>Fields f0000 and so on, each with its number as value, as <see cref="ReadHash"/> returns them.</summary>
    public static string[] Numbered(int count) => [.. Enumerable.Range(0, count).Select(i => $"f{i:d5}={i}")];

    /// <summary>Encodes fields in the form "name=value".</summary>
    public static Action<PooledBuffer> Put(string key, params string[] fields) => into =>
    {
        var pairs = fields.Select(f => f.Split('=')).ToList();
        ElementPutCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(pairs[0][0]), Bytes(pairs[0][1]));
        foreach (var pair in pairs.Skip(1))
            ElementPutCommand.AddElement(into, Bytes(pair[0]), Bytes(pair[1]));
    };

    public static Action<PooledBuffer> Remove(string key, params string[] fields) => into =>
    {
        ElementRemoveCommand.Encode(into, ValueKind.Hash, Bytes(key), Bytes(fields[0]));
        foreach (var field in fields[1..])
            ElementRemoveCommand.AddElement(into, Bytes(field));
    };

    public static Action<PooledBuffer> Delete(string key) => into => DeleteCommand.Encode(into, Bytes(key));

    public static Action<PooledBuffer> Rename(string from, string to, bool copy = false) =>
        into => RenameCommand.Encode(into, Bytes(from), Bytes(to), copy: copy);

    public static Action<PooledBuffer> All(string key) => into => ElementScanCommand.Encode(into, ValueKind.Hash, Bytes(key), ElementPage.All);

    /// <summary>Applies a command, and checks the records of the partition's collections afterwards.</summary>
    public static CommandResult Run(this CommandDriver group, Action<PooledBuffer> encode)
    {
        var result = group.Apply(encode);
        Assert.Null(CollectionCheck.FindProblem(group.State, group.Partition, group.Machine.IsServed(group.Partition)));
        return new CommandResult(result);
    }

    public static string[] ReadHash(this CommandDriver group, string key) => Fields(new CommandResult(group.Query(All(key))));

    public static string[] Fields(CommandResult result)
    {
        Assert.Equal(ResultStatus.Ok, result.Status);
        var fields = new List<string>();
        for (var list = new ElementList(new CollectionResult(result).Items); list.MoveNext();)
            fields.Add($"{Encoding.UTF8.GetString(list.Name)}={Encoding.UTF8.GetString(list.Value)}");
        return [.. fields];
    }

    public static long CountElements(this CommandDriver group) => group.State.CountElements(new Space(group.Partition, Keyspace.Elements));

    /// <summary>Applies the entry that a leader proposes when something has expired. Returns false if nothing has.</summary>
    public static bool ExpireDue(this CommandDriver group)
    {
        if (group.Machine.EarliestExpiry >= ++group.Time)
            return false;
        (var partition, group.Partition) = (group.Partition, 0);
        group.Apply(into => ExpireDueCommand.Encode(into, 1000));
        group.Partition = partition;
        return true;
    }

    public static void CollectGarbage(this CommandDriver group)
    {
        for (var entries = 0; group.ExpireDue(); entries++)
            Assert.True(entries < 100, "the leader would never stop proposing");
        Assert.Null(CollectionCheck.FindProblem(group.State, group.Partition, group.Machine.IsServed(group.Partition)));
    }
}
