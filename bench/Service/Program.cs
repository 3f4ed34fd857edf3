using System.Diagnostics;
using System.Runtime.InteropServices;
using RaftKv.Hosting;

// service NAME DIRECTORY NAME=ADDRESS...
// Answers each line of its input with a line, and ends with its input.
//   leader   waits until the node is ready, and names the leader of the default tenant
//   write    begins to write, one value at a time, with short pauses
//   stop     ends that, and prints in Base64 the timestamps of the start and the end of each write
var builder = Host.CreateEmptyApplicationBuilder(null);
builder.Services.AddRaftKv(options =>
{
    (options.NodeName, options.DataDirectory) = (args[0], args[1]);
    options.Members = [.. args[2..].Select(member => member.Split('=')).Select(parts => new RaftKvMember(parts[0], parts[1]))];
});
using var host = builder.Build();
await host.StartAsync();
var node = host.Services.GetRequiredService<RaftKvNode>();
using var stop = new CancellationTokenSource();
var writing = Task.FromResult<List<long>>([]);

Console.WriteLine("started");
while (Console.ReadLine() is { } command)
{
    if (command == "write")
        writing = Task.Run(() => WriteAsync(node.DefaultTenant, stop.Token));
    else if (command == "stop")
        await stop.CancelAsync();
    Console.WriteLine(command switch
    {
        "leader" => await FindLeaderAsync(node),
        "stop" => Encode(await writing),
        _ => "",
    });
}

await host.StopAsync();

static async Task<string> FindLeaderAsync(RaftKvNode node)
{
    using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(1));
    await node.FirstReady.WaitAsync(limit.Token);
    while (true)
    {
        var cluster = node.Describe();
        if (cluster.Groups.FirstOrDefault(group => group.Id == cluster.DefaultGroup)?.Leader is { } leader)
            return leader;
        await Task.Delay(10, limit.Token);
    }
}

static async Task<List<long>> WriteAsync(Tenant tenant, CancellationToken stop)
{
    var value = new byte[256];
    byte[][] keys = [.. Enumerable.Range(0, 10_000).Select(BitConverter.GetBytes)];
    var times = new List<long>(1 << 18);
    while (!stop.IsCancellationRequested)
    {
        times.Add(Stopwatch.GetTimestamp());
        await tenant.PutAsync(keys[times.Count / 2 % keys.Length], value, cancellationToken: CancellationToken.None);
        times.Add(Stopwatch.GetTimestamp());
        await Task.Delay(2, CancellationToken.None);
    }

    return times;
}

static string Encode(List<long> times) => Convert.ToBase64String(MemoryMarshal.AsBytes(CollectionsMarshal.AsSpan(times)));
