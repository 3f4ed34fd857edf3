using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Clients;

/// <summary>Compares the resident memory of a default host without a client, and of one whose client has made 10,000 requests.</summary>
internal static class ClientFootprint
{
    private const string Name = "client-footprint";

    /// <summary>Creates the command of the measured process.</summary>
    public static Command Create()
    {
        var client = new Argument<string[]>("client") { Arity = ArgumentArity.ZeroOrMore };
        var command = new Command(Name) { client };
        command.Hidden = true;
        command.SetAction(async (parsed, cancellation) =>
        {
            var builder = Host.CreateApplicationBuilder(new HostApplicationBuilderSettings { ContentRootPath = AppContext.BaseDirectory });
            builder.Logging.AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
            var settings = parsed.GetValue(client)!;
            if (settings.Length == 3)
                AddClient(builder.Services, settings);
            using var host = builder.Build();
            await host.StartAsync(cancellation);
            if (settings is [var address, var certificate])
                await ShakeHandsAsync(address, certificate, cancellation);
            else if (settings.Length == 3)
                await UseAsync(host.Services);
            Console.WriteLine(Environment.WorkingSet);
        });
        return command;
    }

    /// <summary>Returns the path of a new certificate. The path of its key has the further ending .key.</summary>
    public static string WriteCertificate(string directory)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=bench", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        var path = Path.Combine(directory, "certificate");
        File.WriteAllText(path, certificate.ExportCertificatePem());
        File.WriteAllText($"{path}.key", key.ExportPkcs8PrivateKeyPem());
        return path;
    }

    public static async Task ReportAsync(RaftKvClientOptions options, string certificate, CancellationToken cancellation)
    {
        List<(double Without, double With)> rounds = [];
        while (rounds.Count < 9)
            rounds.Add((await MeasureAsync(), await MeasureAsync(options.Addresses, options.TokenFile!, certificate)));
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"a client {(certificate is "" ? "without" : "with")} TLS adds {Median.Of(rounds.Select(r => r.With - r.Without)):F1} MB "
            + $"to {Median.Of(rounds.Select(r => r.Without)):F1} MB"));
        if (certificate is "")
            return;
        List<double> added = [];
        foreach (var round in rounds)
            added.Add(round.With - await MeasureAsync(options.Addresses.Split(',')[0], certificate));
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"it adds {Median.Of(added):F1} MB to a process that has used TLS before"));

        async Task<double> MeasureAsync(params string[] client)
        {
            var program = new ProcessStartInfo("dotnet", [typeof(ClientFootprint).Assembly.Location, Name, .. client]);
            return long.Parse(await ProgramRun.OutputAsync(program, cancellation), CultureInfo.InvariantCulture) / 1e6;
        }
    }

    /// <summary>Loads what .NET needs for any connection with TLS.</summary>
    private static async Task ShakeHandsAsync(string address, string certificate, CancellationToken cancellation)
    {
        using var socket = new TcpClient();
        await socket.ConnectAsync(IPEndPoint.Parse(address), cancellation);
        await using var tls = new SslStream(socket.GetStream());
        var policy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
        policy.CustomTrustStore.ImportFromPemFile(certificate);
        await tls.AuthenticateAsClientAsync(new() { TargetHost = "127.0.0.1", CertificateChainPolicy = policy }, cancellation);
    }

    private static void AddClient(IServiceCollection services, string[] settings) =>
        services.AddRaftKvClient(options =>
            (options.Addresses, options.TokenFile, options.CaFile) = (settings[0], settings[1], settings[2] is "" ? null : settings[2]));

    private static Task UseAsync(IServiceProvider services) => Task.WhenAll(Enumerable.Range(0, 50).Select(async caller =>
    {
        var tenant = services.GetRequiredService<Tenant>();
        var key = BitConverter.GetBytes(caller);
        var value = new byte[256];
        for (var i = 0; i < 100; i++)
        {
            await tenant.PutAsync(key, value);
            await tenant.GetAsync(key);
        }
    }));
}
