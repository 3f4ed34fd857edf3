using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>The part of <see cref="ServiceContent"/> from level 5 on: records with an index for each kind of value, and reminders.</summary>
/// <remarks>The public methods are not inlined, because their callers also run with the assemblies of earlier releases.</remarks>
internal static class RecordContent
{
    private const int Count = 6;

    private static readonly DateTimeOffset Far = new(2100, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private static readonly (string Name, Func<Member, object> ValueOf)[] Properties =
    [
        (nameof(Member.Balance), m => m.Balance), (nameof(Member.Joined), m => m.Joined), (nameof(Member.Notice), m => m.Notice),
        (nameof(Member.Card), m => m.Card), (nameof(Member.Motto), m => m.Motto),
    ];

    [MethodImpl(MethodImplOptions.NoInlining)]
    public static async Task WriteAsync(Tenant tenant)
    {
        var members = MembersOf(tenant);
        // The writes make the entries of these two indexes, and a build makes those of the others.
        await members.AddIndexAsync("dropped", [nameof(Member.City)]);
        await AddEmailIndexAsync(members);
        for (var i = 0; i <= Count; i++)
            await members.PutAsync($"{i}", CreateMember(i));
        foreach (var (name, _) in Properties)
            await members.AddIndexAsync(name, [name]);
        await members.AddIndexAsync("place", [nameof(Member.City), nameof(Member.IsActive)]);
        await members.DropIndexAsync("dropped");
        await members.DeleteAsync($"{Count}");

        var reminders = tenant.Queue("reminders");
        await reminders.EnqueueAsync("past", new() { DueAt = Far.AddYears(-99) });
        foreach (var id in new[] { "kept", "moved", "cancelled" })
            await reminders.EnqueueAsync(id, new() { Id = id, DueAt = Far });
        Assert.True(await reminders.CancelAsync("cancelled"));
        await tenant.TransactAsync(async tx =>
        {
            await reminders.In(tx).CancelAsync("moved");
            await reminders.In(tx).EnqueueAsync("moved", new() { Id = "moved", DueAt = Far.AddDays(1) });
        });
    }

    /// <summary>Reads the content, and then changes it.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static async Task CheckAsync(Tenant tenant)
    {
        await CheckLookupsAsync(MembersOf(tenant));
        await CheckWritesAsync(MembersOf(tenant));
        await CheckRemindersAsync(tenant);
    }

    private static async Task CheckLookupsAsync(RecordSet<Member> members)
    {
        var all = Enumerable.Range(0, Count).Select(CreateMember).ToList();
        Assert.Equal(Enumerable.Repeat(true, Properties.Length + 2), (await members.ListIndexesAsync()).Select(index => index.IsReady));
        Assert.True(await members.VerifyIndexesAsync() is { IsConsistent: true, Records: Count });
        foreach (var (name, valueOf) in Properties)
        {
            Assert.Equal(Enumerable.Reverse(all), await members.ScanAsync(name, IndexRange.All).Select(entry => entry.Value).ToListAsync());
            foreach (var member in all)
                Assert.Equal(member, (await members.FindAsync(name, valueOf(member)))?.Value);
        }

        Assert.Equal("2", (await members.FindAsync("email", "\u00e9VA2@EXAMPLE.com"))?.Key);
        Assert.Equal("3", (await members.FindAsync("place", IndexRange.Of(null, false)))?.Key);
        Assert.Equal(["1", "5", "2", "4"], await members.ScanAsync("place", IndexRange.Of("Oslo")).Select(entry => entry.Key).ToListAsync());
    }

    private static async Task CheckWritesAsync(RecordSet<Member> members)
    {
        await Assert.ThrowsAsync<DuplicateValueException>(async () => await members.PutAsync("twin", CreateMember(1)));
        // A service adds its indexes at each start.
        await AddEmailIndexAsync(members);
        await members.PutAsync("1", CreateMember(Count));
        await members.PutAsync("twin", CreateMember(1));
        Assert.True(await members.DeleteAsync("0"));
        Assert.True(await members.VerifyIndexesAsync() is { IsConsistent: true, Records: Count });
    }

    private static async Task CheckRemindersAsync(Tenant tenant)
    {
        var reminders = tenant.Queue("reminders");
        await using var due = await reminders.DequeueAsync();
        Assert.Equal("past", due.Value);
        Assert.True(await due.CompleteAsync());
        Assert.Null(await reminders.TryDequeueAsync());
        Assert.Equal([("kept", Far), ("moved", Far.AddDays(1))], await reminders.PeekAsync().Select(m => (m.Value, m.DueAt)).ToListAsync());
        Assert.False(await reminders.EnqueueAsync("again", new() { Id = "kept", DueAt = Far }));
        Assert.False(await reminders.CancelAsync("cancelled"));
        Assert.True(await reminders.CancelAsync("moved"));
        Assert.Equal("kept", Assert.Single(await reminders.PeekAsync().ToListAsync()).Value);
    }

    private static Task AddEmailIndexAsync(RecordSet<Member> members) =>
        members.AddIndexAsync("email", [nameof(Member.Email)], new() { Unique = true, IgnoreCase = true });

    private static RecordSet<Member> MembersOf(Tenant tenant) =>
        tenant.Records("member/", JsonSerializerOptions.Web.GetTypeInfo<Member>());

    /// <summary>The values of <see cref="Properties"/> fall as the number rises. The first motto is so long that its entry has a hash.</summary>
    private static Member CreateMember(int i) => new($"\u00c9va{i}@example.com", i % 3 == 0 ? null : "Oslo", i % 2 == 0, (3 - i) * 12.5m,
        Far.AddHours(-i).ToOffset(TimeSpan.FromHours(2 * i)), TimeSpan.FromDays(3 - i), new Guid((9 - i) * 255, 1, 2, new byte[8]),
        $"{9 - i}\0\u0001".PadRight(i == 0 ? 600 : 0, 'x'));

    private sealed record Member(
        string Email, string? City, bool IsActive, decimal Balance, DateTimeOffset Joined, TimeSpan Notice, Guid Card, string Motto);
}
