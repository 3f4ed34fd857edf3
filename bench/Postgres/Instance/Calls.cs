using System.Globalization;

namespace RaftKv.Bench.Postgres.Instance;

/// <summary>Makes the calls of <c>bench postgres</c>, and checks each answer.</summary>
internal sealed class Calls(IMembers members, int records)
{
    private const int PageSize = 50, TeamSize = 250;

    private static readonly string Note = new('n', 150);

    private int Teams => records / TeamSize;

    /// <summary>Makes a number of calls in closed loops. A load puts the first records, and the other steps draw theirs.</summary>
    public Task RunAsync(string step, int calls, int callers)
    {
        Func<int, Task> call = step switch
        {
            "create" => _ => members.CreateAsync(),
            "load" => PutAsync,
            "put" => _ => PutAsync(Random.Shared.Next(records)),
            "get" => _ => ReadAsync(number => members.GetAsync(IdOf(number))),
            "lookup" => _ => ReadAsync(number => members.FindAsync(MailOf(number))),
            "page" => _ => ReadPageAsync(),
            _ => throw new ArgumentException($"there is no step {step}", nameof(step)),
        };
        return Parallel.ForAsync(0, calls, new ParallelOptions { MaxDegreeOfParallelism = callers }, (number, _) => new(call(number)));
    }

    private static string IdOf(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string MailOf(int number) => $"member{number}@example.com";

    /// <summary>The record keeps its address, and its new name moves it in the other index. Names of one length sort alike in all systems.</summary>
    private Task PutAsync(int number) =>
        members.PutAsync(new(IdOf(number), MailOf(number), $"team{number % Teams}", $"name{Random.Shared.Next():D10}", Note));

    private async Task ReadAsync(Func<int, Task<Member?>> read)
    {
        var number = Random.Shared.Next(records);
        if (await read(number) is not { } found || found.Id != IdOf(number) || found.Note != Note)
            throw new InvalidDataException($"record {number} is wrong");
    }

    private async Task ReadPageAsync()
    {
        var team = $"team{Random.Shared.Next(Teams)}";
        var page = await members.GetPageAsync(team, PageSize);
        var isRight = page.Count == PageSize;
        for (var i = 0; isRight && i < page.Count; i++)
            isRight = page[i].Team == team && (i == 0 || string.CompareOrdinal(page[i - 1].Name, page[i].Name) <= 0);
        if (!isRight)
            throw new InvalidDataException($"the page of {team} is wrong");
    }
}
