using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>A record set in one embedded node with default settings.</summary>
internal sealed class RaftKvRecords(RaftKvNode node) : IRecordEngine
{
    public RecordSet<Player> Players { get; } = node.DefaultTenant.Records("player/", PlayerJson.Default.Player);

    public bool IsBlocking => false;

    public RaftKvNode Node => node;

    /// <summary>Number of committed entries in all data groups.</summary>
    public long LogEntries => node.Describe().Groups.Sum(group => (long)group.Commit);

    public async ValueTask LoadAsync(IEnumerable<Player> players)
    {
        await Players.AddIndexAsync("email", [nameof(Player.Email)], new() { Unique = true });
        await Players.AddIndexAsync("score", [nameof(Player.Score)]);
        foreach (var batch in players.Chunk(1000))
        {
            await node.DefaultTenant.TransactAsync(async transaction =>
            {
                foreach (var player in batch)
                    await Players.In(transaction).PutAsync(KeyOf(player), player);
            }, new RequestOptions { Timeout = TimeSpan.FromMinutes(1) });
        }
    }

    public async ValueTask<Player?> FindAsync(string email) => (await Players.FindAsync("email", email))?.Value;

    public async ValueTask<List<Player>> GetPageAsync(int score, int count) =>
        [.. (await Players.GetPageAsync("score", IndexRange.All.From(score), new() { Limit = count })).Items.Select(item => item.Value)];

    public ValueTask<long> CountAsync(int from, int end) => Players.CountAsync("score", IndexRange.All.From(from).Before(end));

    public async ValueTask AddAsync(Player player) => await Players.PutAsync(KeyOf(player), player);

    public void Dispose() => node.DisposeAsync().AsTask().Wait();

    private static string KeyOf(Player player) => $"{player.Id:D9}";
}
