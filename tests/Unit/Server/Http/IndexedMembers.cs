using System.Text.Json.Serialization;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Records under member/, with the ready indexes email and place. A duplicate has ended the build of the index city.</summary>
internal static partial class IndexedMembers
{
    public static async Task<RecordSet<Member>> AddMembersAsync(this HttpNode node)
    {
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var members = node.Tenants.Open("orders").Records("member/", MemberJson.Default.Member);
        await members.PutAsync("1", new("ada+1@example.com", "Köln", long.MaxValue));
        await members.PutAsync("2", new("bob@example.com", "Köln", long.MaxValue - 1));
        await members.PutAsync("3", new("eve@example.com", null, 3));
        await members.AddIndexAsync("email", ["Email"], new() { Unique = true, IgnoreCase = true });
        await members.AddIndexAsync("place", ["City", "Card"]);
        await Assert.ThrowsAsync<DuplicateValueException>(() => members.AddIndexAsync("city", ["City"], new() { Unique = true }));
        return members;
    }

    internal sealed record Member(string Email, string? City, long Card);

    [JsonSerializable(typeof(Member))]
    private sealed partial class MemberJson : JsonSerializerContext;
}
