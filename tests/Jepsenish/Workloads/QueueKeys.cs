namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>The keys of a <see cref="JobQueue"/>. The two lists share a partition.</summary>
internal sealed class QueueKeys(string name)
{
    public string Waiting => $"{{{name}}} waiting";

    public string Done => $"{{{name}}} done";

    public string Stream => $"{name} stream";

    public string Set => $"{name} set";

    public string Hash => $"{name} hash";

    public string SortedSet => $"{name} sorted set";
}
