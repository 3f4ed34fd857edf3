using System.Globalization;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>Runs the steps of <c>bench records</c> on an engine, and checks each answer.</summary>
internal sealed class RecordWorkloads(IRecordEngine engine, int records)
{
    private const int Callers = 64, PageSize = 50, CountedHits = 10_000;

    /// <summary>Distance between the ids of two records with consecutive scores, so that a page does not lie in one place.</summary>
    private const int Stride = 1000;

    private static readonly string Note = new('n', 100);

    private readonly Dictionary<int, DisjointRanges> _rangesByPartitions = [];
    private int _writes;
    private long _logEntries;

    private OldestRecords Oldest => field ??= new((RaftKvRecords)engine, score => Create(score, EmailOf(score), score));

    /// <summary>Answers each line of input, "STEP SECONDS", with a figure. Returns the exit code.</summary>
    public static int Serve(string name, string directory, int records, string port)
    {
        using IRecordEngine engine = name switch
        {
            "RaftKv" => new RaftKvRecords(RaftKvEngine.Start(directory, port)),
            "SQLite" => new SqliteRecords(directory),
            "LiteDB" => new LiteDbRecords(directory),
            _ => throw new InvalidOperationException($"there is no engine {name}"),
        };
        var workloads = new RecordWorkloads(engine, records);
        Console.WriteLine("started");
        while (Console.ReadLine()?.Split(' ') is [var step, var seconds])
        {
            var figure = workloads.Measure(step, TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture)));
            Console.WriteLine(figure.ToString(CultureInfo.InvariantCulture));
        }

        return 0;
    }

    private static string EmailOf(int id) => $"player{id:D9}@example.com";

    private static Player Create(int id, string email, int score) =>
        new() { Id = id, Email = email, Score = score, Name = $"Player {id}", Note = Note };

    private double Measure(string step, TimeSpan duration) => step switch
    {
        "load" => 1 / Repeat(TimeSpan.Zero, () => engine.LoadAsync(Enumerable.Range(1, records).Select(id => Create(id, EmailOf(id), ScoreOf(id))))),
        "lookup" => Repeat(duration, LookUpAsync),
        "page" => Repeat(duration, ReadPageAsync),
        "count" => Repeat(duration, CountAsync),
        "oldest" => Oldest.MeasureExpiring(duration),
        "oldest-lasting" => Oldest.MeasureLasting(duration),
        "write" => Write(duration),
        "ranges" => Repeat(duration, RangesIn(partitions: 1).TransactAsync, Callers),
        "spread-ranges" => Repeat(duration, RangesIn(partitions: 4).TransactAsync, Callers),
        "entries" => (double)_logEntries / _writes,
        "repeats" => _rangesByPartitions.Values.Sum(ranges => ranges.Repeats),
        _ => throw new ArgumentException($"there is no step {step}", nameof(step)),
    };

    private double Repeat(TimeSpan duration, Func<ValueTask> call, int callers = 1) => CallRate.Measure(duration, call, callers, engine.IsBlocking);

    private int ScoreOf(int id) => ((id - 1) % Stride * (records / Stride)) + ((id - 1) / Stride);

    private async ValueTask LookUpAsync()
    {
        var id = 1 + Random.Shared.Next(records);
        if (await engine.FindAsync(EmailOf(id)) is not { } found || found.Id != id || found.Note != Note)
            throw new InvalidDataException($"the lookup of record {id} is wrong");
    }

    private async ValueTask ReadPageAsync()
    {
        var first = Random.Shared.Next(records - PageSize);
        if (!(await engine.GetPageAsync(first, PageSize)).Select(player => ScoreOf(player.Id)).SequenceEqual(Enumerable.Range(first, PageSize)))
            throw new InvalidDataException($"the page from score {first} is wrong");
    }

    private async ValueTask CountAsync()
    {
        var hits = Math.Min(CountedHits, records);
        var first = Random.Shared.Next(records - hits);
        if (await engine.CountAsync(first, first + hits) != hits)
            throw new InvalidDataException($"the count from score {first} is wrong");
    }

    /// <summary>Adds records whose entries fall at random places of both indexes.</summary>
    private double Write(TimeSpan duration)
    {
        var before = CountLogEntries();
        var rate = Repeat(duration, () =>
        {
            var id = records + Interlocked.Increment(ref _writes);
            return engine.AddAsync(Create(id, $"{EmailOf(Random.Shared.Next(records))}.{id}", Random.Shared.Next(records)));
        }, Callers);
        _logEntries += CountLogEntries() - before;
        return rate;

        long CountLogEntries() => (engine as RaftKvRecords)?.LogEntries ?? 0;
    }

    private DisjointRanges RangesIn(int partitions)
    {
        if (_rangesByPartitions.TryGetValue(partitions, out var ranges))
            return ranges;
        var tenant = ((RaftKvRecords)engine).Node.Tenants.CreateAsync($"ranges-{partitions}", new() { Partitions = partitions });
        return _rangesByPartitions[partitions] = new(tenant.GetAwaiter().GetResult(), Callers);
    }
}
