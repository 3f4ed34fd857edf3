using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Remote;

[Trait(Tier.Name, Tier.Gate)]
public sealed class PortListenerTests
{
    [Fact]
    public async Task The_token_of_a_tenant_opens_only_that_tenant_over_a_socket()
    {
        await using var cluster = new TestCluster(1, o => o.ClientAddress = "127.0.0.1:0");
        var node = await cluster.StartAsync(0);
        await node.Tenants.CreateAsync("a");
        await node.Tenants.CreateAsync("b");
        var options = new RaftKvClientOptions
        {
            Addresses = node.Running.ClientListener!.EndPoint.ToString(),
            Tenant = "a",
            Token = await node.Tenants.CreateTokenAsync("a"),
            RequestTimeout = TimeSpan.FromSeconds(30),
        };
        using var client = new RaftKvClient(options);
        var value = new string('v', 3 << 20);
        await client.Tenant.PutAsync("k", value);
        Assert.Equal(value, (await client.Tenant.GetAsync("k"))?.Text);
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.Open("b").GetAsync("k").AsTask());
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.Open("default").PutAsync("k", "").AsTask());
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.DropAsync("a"));
        options.Token = "wrong";
        using var stranger = new RaftKvClient(options);
        await Assert.ThrowsAsync<ClientAccessException>(() => stranger.Tenant.GetAsync("k").AsTask());
    }

    [Fact]
    public async Task With_a_certificate_the_port_serves_only_clients_that_trust_it()
    {
        using var certificates = new TestCertificates();
        await using var cluster = new TestCluster(1, o =>
        {
            o.ClientAddress = "127.0.0.1:0";
            o.ClientCertificateFile = o.DataDirectory + ".crt";
            o.ClientKeyFile = o.DataDirectory + ".key";
        });
        var (chain, key) = certificates.Issue();
        await File.WriteAllTextAsync(cluster.DirectoryOf(0) + ".crt", chain);
        await File.WriteAllTextAsync(cluster.DirectoryOf(0) + ".key", key);
        await File.WriteAllTextAsync(cluster.DirectoryOf(0) + ".ca", certificates.RootPem);
        var node = await cluster.StartAsync(0);
        var options = new RaftKvClientOptions
        {
            Addresses = node.Running.ClientListener!.EndPoint.ToString(),
            Token = await node.Tenants.CreateTokenAsync("default"),
            CaFile = cluster.DirectoryOf(0) + ".ca",
            RequestTimeout = Wait.Patience,
        };
        using var client = new RaftKvClient(options);
        await client.Tenant.PutAsync("k", "v");
        Assert.Equal(1, ReadMetric(node, "raftkv.connections"));
        var validity = node.Running.ClientListener.CertificateExpires!.Value - DateTimeOffset.UtcNow;
        Assert.Equal(validity.TotalSeconds, ReadMetric(node, "raftkv.certificate.expiry"), tolerance: 600);
        await AwaitCloseAsync(node.Running.ClientListener.EndPoint, [.. "this is no handshake"u8]);
        options.ServerName = "another-name";
        var refusal = await Record.ExceptionAsync(() => new SocketDialler(options).ConnectAsync(options.Addresses, default));
        Assert.Contains("certificate", refusal?.Message, StringComparison.OrdinalIgnoreCase);
    }

    [SkippableFact]
    public async Task Clients_leave_the_last_file_descriptors_to_the_node()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        await using var cluster = new TestCluster(1, o => o.ClientAddress = "127.0.0.1:0");
        var node = await cluster.StartAsync(0);
        await node.DefaultTenant.GetAsync("k");
        node.Running.ClientListener!.MaxOpenFiles = 100;
        await AwaitCloseAsync(node.Running.ClientListener.EndPoint, []);
        using var patience = new CancellationTokenSource(Wait.Patience);
        string? reason = null;
        while (reason is null)
            reason = (await node.Audit.ListAsync(null, "connect", 1, patience.Token)).Entries.SingleOrDefault()?.Outcome;
        Assert.Contains("ulimit", reason, StringComparison.Ordinal);
    }

    private static async Task AwaitCloseAsync(IPEndPoint address, byte[] sent)
    {
        using var socket = new TcpClient();
        await socket.ConnectAsync(address);
        await socket.GetStream().WriteAsync(sent);
        var end = await Record.ExceptionAsync(() => socket.GetStream().CopyToAsync(Stream.Null).WaitAsync(Wait.Patience));
        Assert.True(end is null or IOException, end?.Message);
    }

    private static long ReadMetric(RaftKvNode node, string name)
    {
        var sum = 0L;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, own) =>
        {
            if (instrument.Meter == node.Metrics.Meter && instrument.Name == name)
                own.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((_, count, _, _) => sum += count);
        listener.Start();
        listener.RecordObservableInstruments();
        return sum;
    }
}
