using System.Globalization;
using System.Runtime;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore;
using RaftKv.Hosting;
using RaftKv.Redis;

namespace RaftKv.Tests.Guests.Containers;

/// <summary>The service of <see cref="MemoryLimitTests"/>. It embeds a node with the default budget.</summary>
internal static class EmbeddingService
{
    /// <param name="arguments">The MiB of the application's objects, and then its settings.</param>
    public static async Task RunAsync(string[] arguments)
    {
        if (!GCSettings.IsServerGC)
            throw new InvalidOperationException("a web service has the garbage collector for servers");
        var objects = new byte[int.Parse(arguments[0], CultureInfo.InvariantCulture) * 256][];
        for (var i = 0; i < objects.Length; i++)
            Array.Fill(objects[i] = new byte[4096], (byte)1);

        var builder = WebApplication.CreateSlimBuilder(arguments[1..]);
        builder.Logging.AddSimpleConsole(o => o.SingleLine = true).AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
        builder.Services.AddRaftKv(builder.Configuration.GetSection("RaftKv"));
        builder.Services.AddRaftKvRedisPort("127.0.0.1:6379");
        var app = builder.Build();
        app.MapRaftKv("").AllowAnonymous();
        await app.RunAsync();
        GC.KeepAlive(objects);
    }
}
