// One instance of a service. It answers each line of input, "STEP CALLS CALLERS", when it has made these calls.
using System.Globalization;
using Npgsql;
using RaftKv.Bench.Postgres.Instance;

if (args is not [var system, var number, var records, var directory, .. var ports] || ports.Length == 0)
{
    Console.Error.WriteLine("\"bench postgres\" starts this program: see bench/README.md");
    return 2;
}

var members = system switch
{
    "RaftKv" => RaftKvMembers.StartAsync(Parse(number), directory, ports).GetAwaiter().GetResult(),
    "Npgsql" => new NpgsqlMembers(Connect(connections: 100)),
    "Npgsql-few" => new NpgsqlMembers(Connect(connections: 4)),
    "Marten" => new MartenMembers(Connect(connections: 100)),
    _ => throw new InvalidOperationException($"there is no system {system}"),
};
var work = new Calls(members, Parse(records));
Console.WriteLine("started");
// Nothing is awaited here, so that no thread of the pool blocks on the input.
while (Console.ReadLine()?.Split(' ') is [var step, var calls, var callers])
{
    work.RunAsync(step, Parse(calls), Parse(callers)).GetAwaiter().GetResult();
    Console.WriteLine("done");
}

members.DisposeAsync().AsTask().Wait();
return 0;

static int Parse(string text) => int.Parse(text, CultureInfo.InvariantCulture);

NpgsqlDataSource Connect(int connections) => NpgsqlDataSource.Create($"Host=127.0.0.1;Port={ports[0]};Username=postgres;SSL Mode=Disable;"
    + $"GSS Encryption Mode=Disable;Maximum Pool Size={connections};Max Auto Prepare=20;No Reset On Close=true");
