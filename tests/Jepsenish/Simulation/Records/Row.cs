namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The content of a key in the model. The default is an absent key.</summary>
internal readonly record struct Row(Ticket? Ticket, Expiry? Expiry = null);

/// <summary>The simulated times between which a record expires.</summary>
internal sealed class Expiry(long earliest)
{
    public long Earliest => earliest;

    /// <summary>Lies beyond the run until the write is acknowledged.</summary>
    public long Latest { get; set; } = long.MaxValue / 2;
}
