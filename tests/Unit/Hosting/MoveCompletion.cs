using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Completes moves of partitions in tests without a partition keeper.</summary>
internal static class MoveCompletion
{
    /// <summary>Continues each recorded move until it has ended.</summary>
    public static async Task EndMovesAsync(this TenantDirectory node, SeparateGroups groups)
    {
        foreach (var move in await node.Parts.Moves.ReadMovesLocallyAsync(default))
        {
            while (!await node.Parts.Moves.ContinueMoveAsync(move, groups.SendAsync, default))
            {
            }
        }
    }
}
