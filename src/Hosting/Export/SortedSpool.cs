namespace RaftKv.Hosting.Export;

/// <summary>Sorts more elements by name than fit into memory: it spools sorted runs, and merges them. Additions precede the read.</summary>
/// <remarks>Invariant: elements with the same name keep their order (<c>SpoolTests</c>).</remarks>
internal sealed class SortedSpool : IDisposable
{
    private const int RunBytes = 2 << 20, ElementOverhead = 80;

    private static readonly Comparer<(byte[] Name, long Position)> Order = Comparer<(byte[] Name, long Position)>.Create(
        static (a, b) => a.Name.AsSpan().SequenceCompareTo(b.Name) is not 0 and var order ? order : a.Position.CompareTo(b.Position));

    private readonly ElementSpool _spool = new();
    private readonly List<(byte[] Name, byte[] Value)> _unsorted = [];
    private readonly List<(long First, long Behind)> _runs = [];
    private int _bytes;

    public void Add(byte[] name, byte[] value)
    {
        _unsorted.Add((name, value));
        _bytes += name.Length + value.Length + ElementOverhead;
        if (_bytes >= RunBytes)
            WriteRun();
    }

    public IEnumerable<(byte[] Name, byte[] Value)> Read()
    {
        WriteRun();
        // The merge holds only one name of each run, because values can be long.
        var next = new PriorityQueue<long, (byte[] Name, long Position)>(Order);
        _runs.ForEach(run => ReadName(run.First, run.Behind));
        while (next.TryDequeue(out var behind, out var element))
        {
            yield return (element.Name, _spool.ReadPiece(ref element.Position));
            ReadName(element.Position, behind);
        }

        void ReadName(long position, long end)
        {
            if (position < end)
                next.Enqueue(end, (_spool.ReadPiece(ref position), position));
        }
    }

    public void Dispose() => _spool.Dispose();

    private void WriteRun()
    {
        var first = _spool.Length;
        foreach (var (name, value) in _unsorted.OrderBy(static element => (element.Name, 0L), Order))
            _spool.Add(name, value);
        _runs.Add((first, _spool.Length));
        _unsorted.Clear();
        _bytes = 0;
    }
}
