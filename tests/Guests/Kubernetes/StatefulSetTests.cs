using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Guests.Kubernetes;

/// <summary>A real kubelet runs the manifest, by the commands of the guide. A client writes through the Service all the time.</summary>
[Trait(Tier.Name, Tier.Wide.Guests)]
public class StatefulSetTests
{
    private const string Page = "install.md", Apply = "kubectl apply -f deploy/kubernetes.yaml";

    /// <summary>The shipped file with the changes that one emulated machine needs: a local image, smaller requests, and more time.</summary>
    private static Manifest Emulated => Manifest.Shipped
        .With("image: raftkv:latest", "image: localhost/raftkv:1\n          imagePullPolicy: Never")
        .With("requests: { cpu: \"1\", memory: 2Gi }", "requests: { cpu: 100m, memory: 512Mi }")
        .With("terminationGracePeriodSeconds: 60", "terminationGracePeriodSeconds: 300")
        // A new node's HTTP port is closed between the search for its cluster and the service of clients. That moment can be long here.
        .With("timeoutSeconds: 5", "timeoutSeconds: 60\n            failureThreshold: 60")
        .With("periodSeconds: 2\n", "periodSeconds: 5\n            timeoutSeconds: 60\n")
        .With("          env:\n", """
                      env:
                        - { name: RAFTKV_ELECTION_TIMEOUT_MS, value: "15000" }
                        - { name: RAFTKV_HEARTBEAT_INTERVAL_MS, value: "1500" }
                        - { name: RAFTKV_REQUEST_TIMEOUT_MS, value: "60000" }

            """);

    [SkippableFact]
    public async Task Pods_keep_every_write_through_updates_a_lost_volume_and_scaling()
    {
        using var cluster = await KubernetesGuest.BootAsync("kubelet");
        await cluster.StartClusterAsync();
        cluster.Save(Emulated);
        await cluster.RunAsync(Manual.Block(Page, "kubectl create secret"));
        await AwaitPodsAsync(cluster, 3);
        await Writer.StartAsync(cluster.Guest);
        await CheckAsync(cluster, 3);

        var updated = Emulated.With("raftkv:1", "raftkv:2");
        await UpdateAsync(cluster, updated);
        await CheckAsync(cluster, 3);

        await TakeBackWrongImageAsync(cluster, updated);
        await CheckAsync(cluster, 3);

        await LoseVolumeAsync(cluster);
        await CheckAsync(cluster, 3);

        cluster.Save(updated.With("replicas: 3", "replicas: 5"));
        await cluster.RunAsync(Apply);
        await CheckAsync(cluster, 5);

        var remove = Manual.Span(Page, "node remove");
        cluster.Save(updated);
        await cluster.RunAsync($"""
            {remove}
            {remove.Replace("raftkv-4", "raftkv-3", StringComparison.Ordinal)}
            {Apply}
            kubectl wait --for=delete pod/raftkv-3 pod/raftkv-4 --timeout=10m
            """);
        await CheckAsync(cluster, 3);

        // The fourth pod gets its old volume back, with the data of a removed node.
        cluster.Save(updated.With("replicas: 3", "replicas: 4"));
        await cluster.RunAsync(Apply);
        await CheckAsync(cluster, 4);
    }

    private static async Task UpdateAsync(KubernetesGuest cluster, Manifest updated)
    {
        cluster.Save(updated);
        await cluster.RunAsync($$"""
            kubectl get pods --watch -o jsonpath='{.metadata.name}={.status.containerStatuses[0].state.terminated.exitCode}{"\n"}' >exits &
            trap "kill $!" EXIT
            {{Manual.Block(Page, "kubectl rollout status")}}
            """);
        Assert.Equal("raftkv-2=0\nraftkv-1=0\nraftkv-0=0", await cluster.RunAsync("grep '=.' exits | uniq"));
    }

    private static async Task TakeBackWrongImageAsync(KubernetesGuest cluster, Manifest previous)
    {
        const string OtherPods = "kubectl get pods raftkv-0 raftkv-1 -o jsonpath='{.items[*].metadata.uid}'";
        var before = await cluster.RunAsync(OtherPods);
        cluster.Save(previous.With("raftkv:2", "raftkv:wrong"));
        await cluster.RunAsync($"{Apply}; until kubectl get pods | grep 'raftkv-2 .*ErrImageNeverPull'; do sleep 5; done");
        await Writer.CheckAsync(cluster.Guest, ["raftkv"]);
        cluster.Save(previous);
        await cluster.RunAsync($"{Apply}; kubectl rollout status statefulset/raftkv");
        Assert.Equal(before, await cluster.RunAsync(OtherPods));
    }

    private static async Task LoseVolumeAsync(KubernetesGuest cluster)
    {
        const string Evict = """
            echo '{ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": "raftkv-1" } }' |
              kubectl create --raw '/api/v1/namespaces/default/pods/raftkv-1/eviction?dryRun=All' -f -
            """;
        await cluster.RunAsync(Evict);
        // Pod 0 is the one that could take itself for the founder of a new cluster.
        await cluster.RunAsync(Manual.Span(Page, "kubectl delete pvc"));
        Assert.Contains("disruption budget", (await cluster.TryAsync(Evict)).Text, StringComparison.Ordinal);
        await cluster.AddVolumeAsync("spare");
        await AwaitPodsAsync(cluster, 3);
        var replaced = await cluster.Guest.UntilAsync("curl -sSf raftkv:8080/v1/cluster | jq -r '.nodes[] | select(.replacements > 0).id'");
        Assert.Equal("raftkv-0", replaced);
    }

    private static Task<string> AwaitPodsAsync(KubernetesGuest cluster, int count) => cluster.RunAsync($$"""
        for pod in pod/raftkv-{0..{{count - 1}}}; do kubectl wait --for=create $pod --timeout=10m; done
        kubectl wait --for=condition=Ready pod -l app=raftkv --timeout=12m
        """);

    /// <summary>Checks that the pods are the members of one cluster, that none has crashed, and that each reads every acknowledged key.</summary>
    private static async Task CheckAsync(KubernetesGuest cluster, int count)
    {
        await AwaitPodsAsync(cluster, count);
        var pods = Enumerable.Range(0, count).Select(i => $"raftkv-{i}").ToList();
        await Writer.CheckAsync(cluster.Guest, pods.Select(pod => $"{pod}.raftkv-nodes"));
        await cluster.RunAsync("kubectl logs -l app=raftkv --prefix --tail 40");
        // A slow guest can make all pods lag at once, and the Service then has none.
        var members = await cluster.Guest.UntilAsync("curl -sSf raftkv:8080/v1/nodes | jq -r '.[].name' | sort");
        Assert.Equal(pods, members.Split('\n'));
        var restarts = await cluster.RunAsync("kubectl get pods -o jsonpath='{.items[*].status.containerStatuses[0].restartCount}'");
        Assert.Equal(pods.Select(_ => "0"), restarts.Split(' '));
    }
}
