using System.Text.Json;
using Npgsql;

namespace RaftKv.Bench.Postgres.Instance;

/// <summary>A table of JSON documents with two indexes on expressions, through prepared statements.</summary>
internal sealed class NpgsqlMembers(NpgsqlDataSource source) : IMembers
{
    public async Task CreateAsync()
    {
        await using var command = source.CreateCommand("""
            create table members (id text primary key, data jsonb not null);
            create unique index on members ((data->>'Mail'));
            create index on members ((data->>'Team'), (data->>'Name'))
            """);
        await command.ExecuteNonQueryAsync();
    }

    public Task PutAsync(Member member) => RunAsync(
        "insert into members values ($1, $2::jsonb) on conflict (id) do update set data = excluded.data",
        member.Id, JsonSerializer.Serialize(member, MemberJson.Default.Member));

    public async Task<Member?> GetAsync(string id) => (await RunAsync("select data from members where id = $1", id)).SingleOrDefault();

    public async Task<Member?> FindAsync(string mail) =>
        (await RunAsync("select data from members where data->>'Mail' = $1", mail)).SingleOrDefault();

    public async Task<IReadOnlyList<Member>> GetPageAsync(string team, int count) =>
        await RunAsync($"select data from members where data->>'Team' = $1 order by data->>'Name' limit {count}", team);

    public ValueTask DisposeAsync() => source.DisposeAsync();

    private async Task<List<Member>> RunAsync(string statement, params string[] values)
    {
        await using var command = source.CreateCommand(statement);
        foreach (var value in values)
            command.Parameters.Add(new NpgsqlParameter<string> { TypedValue = value });
        await using var reader = await command.ExecuteReaderAsync();
        var members = new List<Member>();
        while (await reader.ReadAsync())
            members.Add(JsonSerializer.Deserialize(reader.GetFieldValue<byte[]>(0), MemberJson.Default.Member)!);
        return members;
    }
}
