using RaftKv.Engine;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The queries of the service.</summary>
internal static class Queries
{
    public static readonly Query ByKey = new("all keys", null, default, _ => true, _ => "");

    public static readonly Query ByPrice = new("all prices", "price", IndexRange.All, _ => true, PriceOf);

    private static readonly Query ByEmail = new("all addresses", "email", IndexRange.All, _ => true, t => t.Email?.ToLowerInvariant() ?? "");

    public static Query OfPrices(int from, int width) => new(
        $"prices {from} to {from + width}", "price", IndexRange.All.From(from).Before(from + width),
        ticket => ticket.Price >= from && ticket.Price < from + width, PriceOf);

    /// <summary>Returns queries that together list all entries of all indexes of a release.</summary>
    public static List<Query> Covering(Release release)
    {
        List<Query> queries = [ByPrice, ByEmail, .. Enum.GetValues<Status>().Select(status => OfValues("status", t => [t.Status], [status]))];
        if (release.HasPriority)
        {
            queries.AddRange(Enumerable.Range(0, Draws.Priorities).Select(priority => OfValues("priority", t => [t.Priority], [priority])));
            queries.AddRange(Draws.Tags.Select(tag => OfValues("tag", t => t.Tags, [tag])));
        }

        return queries;
    }

    public static Query Draw(Release release)
    {
        var (price, email, key, reverse) = (Draws.Price(), Draws.Email(), Draws.Key()[..2], Ambient.Random.OneIn(3));
        var statuses = OfValues("status", t => [t.Status], Ambient.Random.GetItems(Enum.GetValues<Status>(), 2));
        List<Query> queries =
        [
            .. Covering(release), OfPrices(price, width: 20), statuses, ByKey, ByKey with { Name = $"keys {key}", KeyPrefix = key },
            new($"{statuses} above {price}", "status", statuses.Range.After(price), t => statuses.Matches(t) && t.Price > price, PriceOf),
            new($"address {email}", "email", IndexRange.Of(email), ticket => ticket.HasEmail(email), _ => ""),
        ];
        if (release.HasPriority)
        {
            queries.Add(OfValues("tag", t => t.Tags, Ambient.Random.GetItems(Draws.Tags, 2)));
            queries.Add(new("all tags", "tag", IndexRange.All, t => t.Tags is not [], t => $"{FirstTagOf(t)} {PriceOf(t)}"));
        }

        return Ambient.Random.Pick(queries) with { Reverse = reverse };

        string? FirstTagOf(Ticket ticket) => reverse ? ticket.Tags.Max(StringComparer.Ordinal) : ticket.Tags.Min(StringComparer.Ordinal);
    }

    private static Query OfValues<T>(string index, Func<Ticket, T[]> valuesOf, T[] wanted) => new(
        $"{index} {string.Join(" or ", wanted)}", index, wanted is [var one] ? IndexRange.Of(one) : IndexRange.AnyOf([.. wanted.Cast<object>()]),
        ticket => Array.Exists(valuesOf(ticket), wanted.Contains), PriceOf);

    /// <summary>Has six digits, also for a negative price.</summary>
    private static string PriceOf(Ticket ticket) => $"{ticket.Price + 500_000}";
}
