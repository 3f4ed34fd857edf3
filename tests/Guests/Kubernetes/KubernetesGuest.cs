using RaftKv.Tests.Guests.Containers;
using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Guests.Kubernetes;

/// <summary>
/// A guest with Kubernetes, whose default namespace enforces the restricted pod security standard.
/// <c>kubectl</c> runs on the host, and its commands go to <c>artifacts/guests/NAME-kubectl.log</c>.
/// </summary>
internal sealed class KubernetesGuest : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("raftkv-kubectl-");
    private readonly string _programs;
    private readonly StreamWriter _log;
    private ServerProcess? _relay;

    private KubernetesGuest(Guest guest, string programs)
    {
        (Guest, _programs) = (guest, programs);
        _log = new StreamWriter(Path.Combine(Host.InRepository("artifacts/guests"), $"{guest.Name}-kubectl.log")) { AutoFlush = true };
    }

    public Guest Guest { get; }

    /// <summary>Boots a guest that has the programs of Kubernetes, and starts none of them.</summary>
    public static async Task<KubernetesGuest> BootAsync(string name)
    {
        await Host.FindImageAsync();
        Skip.If((await Host.TryAsync("sh", "-c", "command -v micromamba")).ExitCode != 0, "Kubernetes is installed with micromamba");
        var programs = (await Host.RunAsync(Host.InRepository(".ci/install-kubernetes"))).Split('\n')[^1];
        string[] disk = ["-drive", $"file={programs}/programs.img,format=raw,if=none,id=k8s,readonly=on", "-device", "virtio-blk-pci,drive=k8s"];
        // The control plane and the probes take most of one emulated processor.
        return new KubernetesGuest(await Guest.StartAsync(new(name) { MemoryMiB = 4096, Processors = 2, Devices = disk }), programs);
    }

    public async Task StartControlPlaneAsync()
    {
        await RunFileAsync("start-control-plane.sh");
        await Guest.CopyOutAsync("/etc/kubernetes", _folder.FullName);
        // kubectl gives a handshake 10 s, which a busy guest can miss. So socat speaks TLS for it.
        var (port, files) = (FreePorts.Take(), _folder.FullName);
        _relay = ServerProcess.Start("socat", [
            $"TCP-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork",
            $"OPENSSL:127.0.0.1:{await Guest.ForwardAsync(6443)},cafile={files}/certificate,cert={files}/certificate,key={files}/key",
        ], $"{files}/socat.log");
        await RunAsync($$"""
            kubectl config set-cluster guest --server http://127.0.0.1:{{port}}
            for try in {1..20}; do kubectl get --raw /readyz && break; sleep 1; done
            kubectl wait --for=create serviceaccount/default --timeout=10m
            kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted
            """);
    }

    /// <summary>Starts the control plane, and a node with five local volumes and the images <c>localhost/raftkv:1</c> and <c>:2</c>.</summary>
    public async Task StartClusterAsync()
    {
        await ProductImage.BuildAsync(Guest, await Host.FindNativeServerAsync());
        await StartControlPlaneAsync();
        await RunFileAsync("start-node.sh");
        await RunAsync($"for state in create condition=Ready; do kubectl wait --for=$state node/{Guest.Name} --timeout=10m; done");
        for (var i = 0; i < 5; i++)
            await AddVolumeAsync($"volume-{i}");
    }

    /// <summary>Offers an empty folder of root as a persistent volume.</summary>
    public async Task AddVolumeAsync(string name)
    {
        await Guest.RunAsync($"mkdir -p /srv/{name}/lost+found; chmod 700 /srv/{name}/lost+found");
        await RunAsync($$"""
            kubectl create -f - <<END
            apiVersion: v1
            kind: PersistentVolume
            metadata: { name: {{name}} }
            spec:
              capacity: { storage: 10Gi }
              accessModes: [ReadWriteOnce]
              local: { path: /srv/{{name}} }
              nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
            END
            """);
    }

    /// <summary>Writes the file that commands find as <c>deploy/kubernetes.yaml</c>.</summary>
    public void Save(Manifest manifest) =>
        File.WriteAllText(Path.Combine(_folder.CreateSubdirectory("deploy").FullName, "kubernetes.yaml"), manifest.Text);

    /// <summary>Runs lines of bash on the host, up to the first one that fails. That fails the test, and logs the pods' last lines.</summary>
    public async Task<string> RunAsync(string script)
    {
        var outcome = await TryAsync(script);
        if (outcome.ExitCode != 0)
            await TryAsync("kubectl get pods; kubectl logs -l app=raftkv --prefix --tail 100");
        return outcome.Require(script);
    }

    /// <summary>Runs lines of bash on the host, up to the first one that fails.</summary>
    public async Task<Outcome> TryAsync(string script)
    {
        await _log.WriteLineAsync($"[{DateTime.Now:T}] $ {script}");
        var outcome = await Host.TryAsync("bash", "-c", $"""
            exec 2>&1; set -eo pipefail; cd '{_folder.FullName}'
            export PATH='{_programs}':$PATH KUBECONFIG=$PWD/config KUBECACHEDIR=$PWD/cache KUBERC=off
            {script}
            """);
        await _log.WriteLineAsync($"{outcome.Text}\n[{DateTime.Now:T}] exit code {outcome.ExitCode}");
        return outcome;
    }

    public void Dispose()
    {
        Guest.Dispose();
        _relay?.Dispose();
        _log.Dispose();
        _folder.Delete(recursive: true);
    }

    private async Task RunFileAsync(string name) =>
        await Guest.RunAsync(await File.ReadAllTextAsync(Host.InRepository($"tests/Guests/Kubernetes/{name}")));
}
