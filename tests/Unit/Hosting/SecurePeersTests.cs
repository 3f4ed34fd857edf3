using System.Net;
using System.Text;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Whole nodes with a cluster secret or certificates, and the rules for nodes without them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SecurePeersTests : IDisposable
{
    private static readonly IPEndPoint Elsewhere = new(IPAddress.Parse("192.0.2.1"), 7001);

    private readonly PeerCertificates _ca = new();

    private string SecretFile => Path.Combine(_ca.Folder, "cluster.secret");

    public void Dispose() => _ca.Dispose();

    [Fact]
    public async Task Nodes_with_the_secret_serve_and_others_can_join_only_with_it()
    {
        await File.WriteAllTextAsync(SecretFile, "a secret that has enough characters for a test");
        await using var cluster = new TestCluster(2, o => o.ClusterSecretFile = SecretFile);
        await cluster.StartAllAsync();
        Assert.Equal(ResultStatus.Ok, await TestCluster.PutAsync(cluster[0], "k", "v"));
        Assert.Equal("v", await TestCluster.GetAsync(cluster[1], "k"));

        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync("n3", o => o.ClusterSecretFile = null));
        Assert.Contains("the refused node does not use TLS", refusal.Message, StringComparison.Ordinal);
        var other = Path.Combine(_ca.Folder, "other.secret");
        await File.WriteAllTextAsync(other, "another secret that has enough characters");
        refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync("n3", o => o.ClusterSecretFile = other));
        Assert.Contains("the refused node has another cluster secret", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(2, cluster[0].Describe().Nodes.Count);

        var joined = await cluster.JoinAsync("n3");
        Assert.Equal("v", await TestCluster.GetAsync(joined, "k"));
    }

    /// <summary>Otherwise the owner of any certificate could take over the name of a node that does not answer.</summary>
    [Fact]
    public async Task A_node_can_join_only_under_a_name_in_its_certificate()
    {
        await using var cluster = new TestCluster(1, o =>
        {
            _ca.Issue(o.NodeName);
            o.PeerCertificateFile = PeerCertificates.CertificateOf(_ca.Folder, o.NodeName);
            (o.PeerKeyFile, o.PeerCaFile) = (PeerCertificates.KeyOf(_ca.Folder, o.NodeName), _ca.AuthorityFile);
        });
        await cluster.StartAllAsync();
        _ca.Issue("stolen", ["n2", "stolen"]);
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.JoinAsync("n2"));
        Assert.Contains("needs the name of this node, n2, as a DNS name; it has n1", refusal.Message, StringComparison.Ordinal);
        await cluster.JoinAsync("n2", o =>
        {
            o.PeerCertificateFile = PeerCertificates.CertificateOf(_ca.Folder, "stolen");
            o.PeerKeyFile = PeerCertificates.KeyOf(_ca.Folder, "stolen");
        });
        var answer = await cluster[0].Members.Admission.AnswerAsync(
            ClusterMessages.Serialize(new JoinRequest("n3", "127.0.0.1:7003")), ["n2", "stolen"], default);
        Assert.Contains("the certificate of the node does not have its name, n3", Encoding.UTF8.GetString(answer), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_a_new_cluster_that_others_can_reach_needs_a_proof_of_membership()
    {
        await using var cluster = new TestCluster(1);
        var (options, files, log) = (cluster.OptionsOf(0), new PhysicalFileSystem(), new LineLogger());
        var refusal = Assert.Throws<RaftKvStartException>(() => PeerPort.OpenSecurity(options, Elsewhere, files, log));
        Assert.StartsWith("every program that reaches 192.0.2.1:7001 could read", refusal.Message, StringComparison.Ordinal);
        Assert.Null(PeerPort.OpenSecurity(options, new IPEndPoint(IPAddress.Loopback, 7001), files, log));
        options.InsecurePeers = true;
        Assert.Null(PeerPort.OpenSecurity(options, Elsewhere, files, log));
        Assert.Empty(log.Lines);

        // A cluster of an earlier version goes on.
        await cluster.StartAllAsync();
        options.InsecurePeers = false;
        Assert.Null(PeerPort.OpenSecurity(options, Elsewhere, files, log));
        Assert.StartsWith("Warning: every program that reaches 192.0.2.1:7001 can read", Assert.Single(log.Lines), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_start_with_a_useless_file_names_it()
    {
        await using var cluster = new TestCluster(1, o => o.ClusterSecretFile = SecretFile);
        Assert.Contains(SecretFile, (await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.StartAsync(0))).Message, StringComparison.Ordinal);
        await File.WriteAllTextAsync(SecretFile, "short");
        Assert.StartsWith($"{SecretFile} has 5 characters in line 1",
            (await Assert.ThrowsAsync<RaftKvStartException>(() => cluster.StartAsync(0))).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Options_that_contradict_each_other_are_refused()
    {
        foreach (var (change, reason) in new (Action<RaftKvOptions>, string)[]
        {
            (o => o.PeerCertificateFile = "a", "PeerKeyFile is missing"),
            (o => (o.PeerKeyFile, o.PeerCaFile) = ("a", "b"), "PeerCertificateFile is missing"),
            (o => o.PeerTls = "allow", "PeerTls is 'allow', but TLS needs"),
            (o => (o.InsecurePeers, o.ClusterSecretFile) = (true, "a"), "InsecurePeers contradicts"),
            (o => o.PeerTls = "yes", "PeerTls is 'yes'; allowed: allow or require."),
        })
        {
            var options = new RaftKvOptions { DataDirectory = "d" };
            Assert.StartsWith(reason, Assert.ThrowsAny<ArgumentException>(() =>
            {
                change(options);
                options.Validate();
            }).Message, StringComparison.Ordinal);
        }
    }
}
