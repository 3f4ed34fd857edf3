using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Bench.Postgres.Instance;

/// <summary>A record set in a named tenant of an embedded node with default settings.</summary>
internal sealed class RaftKvMembers(RaftKvNode node) : IMembers
{
    private const string Tenant = "acme";

    private RecordSet<Member> Members => field ??= node.Tenants.Open(Tenant).Records("member/", MemberJson.Default.Member);

    public static async Task<IMembers> StartAsync(int number, string directory, string[] ports)
    {
        var node = await RaftKvNode.StartAsync(new RaftKvOptions
        {
            NodeName = $"n{number}",
            DataDirectory = directory,
            Members = [.. ports.Select((port, i) => new RaftKvMember($"n{i}", $"127.0.0.1:{port}"))],
        });
        await node.FirstReady;
        return new RaftKvMembers(node);
    }

    public async Task CreateAsync()
    {
        await node.Tenants.CreateAsync(Tenant);
        await Members.AddIndexAsync("mail", [nameof(Member.Mail)], new() { Unique = true });
        await Members.AddIndexAsync("team", [nameof(Member.Team), nameof(Member.Name)]);
    }

    public async Task PutAsync(Member member) => await Members.PutAsync(member.Id, member);

    public async Task<Member?> GetAsync(string id) => (await Members.GetAsync(id))?.Value;

    public async Task<Member?> FindAsync(string mail) => (await Members.FindAsync("mail", mail))?.Value;

    public async Task<IReadOnlyList<Member>> GetPageAsync(string team, int count) =>
        [.. (await Members.GetPageAsync("team", IndexRange.Of(team), new() { Limit = count })).Items.Select(item => item.Value)];

    public ValueTask DisposeAsync() => node.DisposeAsync();
}
