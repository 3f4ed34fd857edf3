namespace RaftKv.Tests.Jepsenish.Simulation.Records;

internal enum Status
{
    Open,
    Pending,
    Closed,
}

/// <summary>The record of the service. Its JSON depends on the <see cref="Release"/>.</summary>
internal sealed record Ticket
{
    public const int NormalPriority = 1;

    /// <summary>Differs between any two drawn tickets.</summary>
    public int Serial { get; init; }

    public string? Email { get; init; }

    public Status Status { get; init; }

    public int Price { get; init; }

    public int Priority { get; init; } = NormalPriority;

    public string[] Tags { get; init; } = [];

    /// <summary>Version of the last rewrite; negative if that has converted the ticket twice.</summary>
    public int Edition { get; init; }

    public bool HasEmail(string? email) => Email is not null && Email.Equals(email, StringComparison.OrdinalIgnoreCase);

    public bool Equals(Ticket? other) => other is not null && Tags.SequenceEqual(other.Tags)
        && (Serial, Email, Status, Price, Priority, Edition) == (other.Serial, other.Email, other.Status, other.Price, other.Priority, other.Edition);

    public override int GetHashCode() => Serial;

    public override string ToString() => $"(#{Serial}/{Edition} {Email} {Status} price {Price} priority {Priority} [{string.Join(' ', Tags)}])";
}
