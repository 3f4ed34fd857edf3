// One storage engine in a process of its own. It answers each line of input, "STEP SECONDS", with a figure.
using System.Diagnostics;
using System.Globalization;
using System.Runtime.Loader;
using RaftKv.Bench.Engines.Worker;
using RaftKv.Bench.Engines.Worker.Indexed;

// The runtime itself refuses the assemblies of an earlier release than the one that this program was built with.
AssemblyLoadContext.Default.Resolving += static (context, wanted) =>
    wanted is { Name: "RaftKv.Hosting", Version: not null } ? context.LoadFromAssemblyName(new(wanted.Name)) : null;

if (args is ["records", _, _, _, _])
    return RecordWorkloads.Serve(args[1], args[2], int.Parse(args[3], CultureInfo.InvariantCulture), args[4]);
if (args is not [var name, var directory, var count, var port, var valueBytes, var budget])
{
    Console.Error.WriteLine("\"bench engines\" and \"bench records\" start this program: see bench/README.md");
    return 2;
}

var keys = int.Parse(count, CultureInfo.InvariantCulture);
Records.ValueBytes = int.Parse(valueBytes, CultureInfo.InvariantCulture);
// A lambda is compiled at its first call, so the process loads the libraries of one engine only, and within the measured time.
Func<IEngine> open = name switch
{
    "RaftKv" => () => new RaftKvEngine(directory, port, long.Parse(budget, CultureInfo.InvariantCulture)),
    "SQLite" => () => new SqliteEngine(directory),
    "RocksDB" => () => new RocksEngine(directory),
    "FASTER" => () => new FasterEngine(keys),
    _ => throw new InvalidOperationException($"there is no engine {name}"),
};

var began = Stopwatch.GetTimestamp();
using var engine = open();
engine.PutAsync(Records.Key(0), Records.Value(0)).AsTask().Wait();
var start = Stopwatch.GetElapsedTime(began);
var startReads = OperatingSystem.IsLinux() ? File.ReadLines("/proc/self/io").First().Replace("rchar:", "", StringComparison.Ordinal) : "0";

var workloads = new Workloads(engine, keys);
Console.WriteLine("started");
while (Console.ReadLine()?.Split(' ') is [var step, var seconds])
{
    var figure = step switch
    {
        "start" => start.TotalMilliseconds,
        "start-reads" => double.Parse(startReads, CultureInfo.InvariantCulture) / (1 << 20),
        "fill" => engine.FillAsync().GetAwaiter().GetResult(),
        "memory" => Environment.WorkingSet / (double)(1 << 20),
        _ => workloads.Measure(step, TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture))),
    };
    Console.WriteLine(figure.ToString(CultureInfo.InvariantCulture));
}

return 0;
