using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A restore sends several parts of one partition at a time.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ImportWindowTests
{
    private const int Parts = 20, Window = 8;

    /// <summary>If the second part is late, the group refuses the rest of the window, and the part that was waiting for room.</summary>
    [Theory]
    [InlineData(false, Parts)]
    [InlineData(true, Parts + Window)]
    public async Task Parts_fill_the_window_and_are_repeated_only_behind_a_gap(bool hasGap, int commands)
    {
        using var groups = new SeparateGroups(1);
        groups[0].FeatureLevel = groups[1].FeatureLevel = FeatureLevel.Current;
        var tenants = new TenantDirectory(groups, () => new HashRing([new(1)], virtualNodes: 16), new CommandLimits(), Wait.Patience);
        var backup = new MemoryBackup();
        var tenant = backup.Add("default", null);
        for (var i = 0; i < Parts; i++)
            backup.Put(tenant, $"k{i}", new string('v', 512 << 10));
        var held = new List<TaskCompletionSource>();
        var executor = new HeldUpExecutor(groups)
        {
            Before = operation =>
            {
                if (CommandEnvelope.Kind(operation.Command.Span) != CommandKind.Import)
                    return null;
                var released = new TaskCompletionSource();
                held.Add(released);
                return () => released.Task;
            },
        };
        var restore = new ClusterRestore(executor, tenants.Parts, Wait.Patience)
            .RunAsync(new MemoryStream(await backup.WriteAsync()), new(), default);
        var (delivered, most) = (0, 0);
        await Wait.PauseAsync();
        while (!restore.IsCompleted)
        {
            most = Math.Max(most, held.Count);
            var next = hasGap && delivered is > 0 and < Window ? 1 : 0;
            var released = held[next];
            held.RemoveAt(next);
            released.SetResult();
            delivered++;
            await Wait.PauseAsync();
        }

        Assert.Equal((Parts, Window, commands), ((await restore).Tenants[0].Keys, most, delivered));
        Assert.NotNull(await tenants.Open("default").GetAsync("k9"));
    }
}
