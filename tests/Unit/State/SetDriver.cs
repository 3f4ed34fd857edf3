using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on sets with texts, for a <see cref="CommandDriver"/>.</summary>
internal static class SetDriver
{
    /// <summary>Returns the members m000000 and so on, which are in byte order.</summary>
    public static string[] Range(int first, int count) => [.. Enumerable.Range(first, count).Select(i => $"m{i:d6}")];

    public static void AddSample(CommandDriver group) => group.Apply(Add("set", "a", "b"));

    public static Action<PooledBuffer> Add(string key, params string[] members) => into =>
    {
        ElementPutCommand.Encode(into, ValueKind.Set, Bytes(key), Bytes(members[0]), []);
        Array.ForEach(members[1..], member => ElementPutCommand.AddElement(into, Bytes(member), []));
    };

    public static Action<PooledBuffer> Pop(string key, long count, long seed = 1) => into => SetPopCommand.Encode(into, Bytes(key), count, seed);

    public static Action<PooledBuffer> Move(string from, string to, string member) =>
        into => SetMoveCommand.Encode(into, Bytes(from), Bytes(to), Bytes(member));

    public static Action<PooledBuffer> Combine(SetOperator operation, params string[] keys) => Count(operation, 0, keys);

    public static Action<PooledBuffer> Count(SetOperator operation, long limit, params string[] keys) => into =>
    {
        SetCombineCommand.Encode(into, operation, limit);
        Array.ForEach(keys, key => SetCombineCommand.AddKey(into, Bytes(key)));
    };

    public static Action<PooledBuffer> CombineInto(SetOperator operation, string target, params string[] keys) => into =>
    {
        SetStoreCommand.Encode(into, operation, Bytes(target));
        Array.ForEach(keys, key => SetStoreCommand.AddKey(into, Bytes(key)));
    };

    public static string[] ReadSet(this CommandDriver group, string key) => Members(new CommandResult(group.Query(Combine(SetOperator.Union, key))));

    public static string[] Members(CommandResult result)
    {
        Assert.Equal(ResultStatus.Ok, result.Status);
        var members = new List<string>();
        for (var list = new ElementList(result.Body); list.MoveNext();)
            members.Add(Encoding.UTF8.GetString(list.Name));
        return [.. members];
    }
}
