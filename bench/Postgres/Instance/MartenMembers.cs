using System.Linq.Expressions;
using Marten;
using Marten.Linq;
using Npgsql;

namespace RaftKv.Bench.Postgres.Instance;

/// <summary>Documents of Marten with two computed indexes, through its lightest sessions and compiled queries.</summary>
internal sealed class MartenMembers(NpgsqlDataSource source) : IMembers
{
    private readonly DocumentStore _store = DocumentStore.For(options =>
    {
        options.Connection(source);
        options.AutoCreateSchemaObjects = JasperFx.AutoCreate.None;
        options.Schema.For<Member>().UniqueIndex(member => member.Mail).Index([member => member.Team, member => member.Name]);
    });

    public Task CreateAsync() => _store.Storage.ApplyAllConfiguredChangesToDatabaseAsync(JasperFx.AutoCreate.CreateOnly);

    public async Task PutAsync(Member member)
    {
        await using var session = _store.LightweightSession();
        session.Store(member);
        await session.SaveChangesAsync();
    }

    public async Task<Member?> GetAsync(string id)
    {
        await using var session = _store.QuerySession();
        return await session.LoadAsync<Member>(id);
    }

    public async Task<Member?> FindAsync(string mail)
    {
        await using var session = _store.QuerySession();
        return await session.QueryAsync(new ByMail { Mail = mail });
    }

    public async Task<IReadOnlyList<Member>> GetPageAsync(string team, int count)
    {
        await using var session = _store.QuerySession();
        return [.. await session.QueryAsync(new ByTeam { Team = team, Count = count })];
    }

    public async ValueTask DisposeAsync()
    {
        await _store.DisposeAsync();
        await source.DisposeAsync();
    }
}

/// <summary>Finds the member with an address.</summary>
public sealed class ByMail : ICompiledQuery<Member, Member?>
{
    public string Mail { get; set; } = "";

    public Expression<Func<IMartenQueryable<Member>, Member?>> QueryIs() => all => all.FirstOrDefault(member => member.Mail == Mail);
}

/// <summary>Lists the first members of a team.</summary>
public sealed class ByTeam : ICompiledListQuery<Member>
{
    public string Team { get; set; } = "";

    public int Count { get; set; }

    public Expression<Func<IMartenQueryable<Member>, IEnumerable<Member>>> QueryIs() =>
        all => all.Where(member => member.Team == Team).OrderBy(member => member.Name).Take(Count);
}
