namespace RaftKv.Tools.HistoryCheck.Registers;

/// <summary>
/// A transitively closed precedence relation, stored as a bit matrix together with the added edges, which explain it.
/// Invariant: <see cref="Holds"/> is the transitive closure of all added edges.
/// </summary>
internal sealed class Precedence
{
    private readonly ulong[][] _after;

    /// <summary>Creates an empty relation. Uses one bit per pair of nodes.</summary>
    public Precedence(int nodes)
    {
        _after = new ulong[nodes][];
        for (var i = 0; i < nodes; i++)
            _after[i] = new ulong[(nodes + 63) / 64];
    }

    /// <summary>Added edges that earlier ones did not imply, with their reasons.</summary>
    public List<(int From, int To, string Reason)> Edges { get; } = [];

    /// <summary>True if a node precedes itself.</summary>
    public bool IsCyclic { get; private set; }

    /// <summary>True if the first node precedes the second.</summary>
    public bool Holds(int first, int second) => (_after[first][second >> 6] >> (second & 63) & 1) != 0;

    /// <summary>Copies the relation without the edges.</summary>
    public Precedence Clone()
    {
        var copy = new Precedence(_after.Length) { IsCyclic = IsCyclic };
        for (var i = 0; i < _after.Length; i++)
            _after[i].CopyTo(copy._after[i], 0);
        return copy;
    }

    /// <summary>Adds an edge and its consequences. Returns false if it was already implied.</summary>
    public bool Add(int from, int to, Func<string> reason)
    {
        if (Holds(from, to))
            return false;
        Edges.Add((from, to, reason()));
        for (var node = 0; node < _after.Length; node++)
        {
            if ((node != from && !Holds(node, from)) || Holds(node, to))
                continue;
            for (var w = 0; w < _after[to].Length; w++)
                _after[node][w] |= _after[to][w];
            _after[node][to >> 6] |= 1UL << (to & 63);
        }
        IsCyclic |= Holds(from, from);
        return true;
    }
}
