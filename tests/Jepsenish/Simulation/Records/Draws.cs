using RaftKv.Engine;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Draws keys and tickets from few values, so that the callers meet each other.</summary>
internal static class Draws
{
    public const int Keys = 40, Priorities = 3;

    public static readonly string[] Tags = ["blue", "green", "red"];

    public static string Key() => $"t{Ambient.Random.Next(Keys)}";

    public static int Price() => Ambient.Random.Next(100);

    public static string Email() => $"{Ambient.Random.Pick(["t", "T"])}{Ambient.Random.Next(Keys)}@example.com";

    public static Ticket Ticket(Release release, string? email) => release.View(new Ticket
    {
        Serial = Ambient.Random.Next(),
        Email = Ambient.Random.OneIn(6) ? null : email,
        Status = Ambient.Random.Pick(Enum.GetValues<Status>()),
        Price = Price(),
        Priority = Ambient.Random.Next(Priorities),
        Tags = Ambient.Random.GetItems(Tags, Ambient.Random.Next(3)),
    });
}
