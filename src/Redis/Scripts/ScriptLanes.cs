using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Assigns jobs to lanes, and guards the lanes' queues. Jobs with a common declared key get one lane, so that they share commits instead of
/// failing each other's. No result depends on that choice. Thread-safe.
/// </summary>
/// <remarks>Invariant: the unfinished jobs of a connection are in one lane, in their order (ScriptTests).</remarks>
internal sealed class ScriptLanes
{
    /// <summary>This limits the scripts that a tenant runs at once. Partitions share no lanes, because one may have no leader.</summary>
    private const int LanesPerPartition = 4;

    /// <summary>A lane that waits for its first thread takes so many jobs before another lane is opened.</summary>
    private const int JoiningJobs = 16;

    private const int KeysPerJob = 16, KeysPerTenant = 4096;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, TenantLanes> _tenants = [];
    private long _opened;

    public ScriptGarbage Garbage { get; set; } = ScriptGarbage.Current;

    public void Add(ScriptJob job)
    {
        var keys = job.DeclaredKeys;
        Span<int> hashes = stackalloc int[Math.Min(keys.Count, KeysPerJob)];
        for (var i = 0; i < hashes.Length; i++)
            hashes[i] = BytesComparer.Instance.GetHashCode(keys[i]) ^ job.Database;
        var route = keys.Count > 0 ? job.Router.RouteOf(job.Router.HashOf(keys[0])) : PartitionRoute.Unknown;
        lock (_gate)
        {
            if (!_tenants.TryGetValue(job.Session.ChannelScope, out var tenant))
                _tenants.Add(job.Session.ChannelScope, tenant = new TenantLanes());
            // All clients prefer the oldest lane, so they meet there.
            ScriptLane? best = null;
            foreach (var hash in hashes)
            {
                if (tenant.ByKey.TryGetValue(hash, out var used) && used.Jobs.Count > 0 && (best is null || used.Number < best.Number))
                    best = used;
            }

            var lane = job.Client.Lane ??= best ?? Choose(tenant, job, route);
            lane.Jobs.Add(job);
            job.Client.Jobs++;
            job.Client.ShouldChangeLane |= lane.IsLong || best?.Number < lane.Number;
            if (tenant.ByKey.Count > KeysPerTenant)
                tenant.ByKey.Clear();
            for (var i = 0; i < hashes.Length && !job.Client.ShouldChangeLane; i++)
                tenant.ByKey[hashes[i]] = lane;
        }
    }

    /// <summary>Returns the job at a place of a lane's queue; null behind the last.</summary>
    public ScriptJob? Peek(ScriptLane lane, int index)
    {
        lock (_gate)
        {
            lane.HasBegun = true;
            return index < lane.Jobs.Count ? lane.Jobs[index] : null;
        }
    }

    /// <summary>Closes a lane, unless it has a job.</summary>
    public bool TryClose(ScriptLane lane)
    {
        lock (_gate)
        {
            if (lane.Jobs.Count > 0)
                return false;
            var open = _tenants[lane.Scope].Open;
            if (open.Remove(lane) && open.Count == 0)
                _tenants.Remove(lane.Scope);
            return true;
        }
    }

    /// <summary>Removes the first jobs of a lane, and returns them to their connections.</summary>
    /// <param name="yielding">The clients whose other jobs go to the end of the lane; null for none.</param>
    public void Complete(ScriptLane lane, List<ScriptJob> jobs, HashSet<ScriptClient>? yielding)
    {
        lock (_gate)
        {
            lane.Jobs.RemoveRange(0, jobs.Count);
            foreach (var job in jobs)
            {
                if (--job.Client.Jobs == 0)
                    (job.Client.Lane, job.Client.ShouldChangeLane) = (null, false);
            }

            if (lane.IsLong && jobs is [{ HasExceededLimit: true } failed])
                PostponeLikelyFailures(lane, failed);
            if (yielding is not null)
                MoveToEnd(yielding, lane, lane);
        }

        jobs.ForEach(static job => job.Complete());
    }

    /// <summary>Moves all jobs of a client to its tenant's lane for long jobs.</summary>
    public void MoveToLongLane(ScriptLane from, ScriptJob first)
    {
        lock (_gate)
        {
            var (tenant, client) = (_tenants[from.Scope], first.Client);
            client.Lane = tenant.Open.Find(static lane => lane.IsLong) ?? Open(tenant, first, route: null);
            client.ShouldChangeLane = true;
            MoveToEnd([client], from, client.Lane);
        }
    }

    public ScriptLane? FindLongLane(string scope)
    {
        lock (_gate)
            return _tenants.GetValueOrDefault(scope)?.Open.Find(static lane => lane.IsLong);
    }

    /// <summary>Moves the connections to the end whose next job has a script of the failed job, or that have exceeded a limit themselves.</summary>
    private static void PostponeLikelyFailures(ScriptLane lane, ScriptJob failed)
    {
        var now = failed.Session.Server.Executor.Now;
        var scripts = ListScripts(failed).ToHashSet();
        // A job that is past its deadline keeps its place, so that it gets its error.
        var clients = lane.Jobs.DistinctBy(static job => job.Client)
            .Where(job => now < job.Deadline && (job.Client.HasExceededLimit || scripts.Overlaps(ListScripts(job))))
            .Select(static job => job.Client).ToHashSet();
        MoveToEnd(clients, lane, lane);

        static IEnumerable<string> ListScripts(ScriptJob job) => job.Steps.Select(static step => step.Script?.Sha).OfType<string>();
    }

    private static void MoveToEnd(HashSet<ScriptClient> clients, ScriptLane from, ScriptLane to)
    {
        var jobs = from.Jobs.FindAll(job => clients.Contains(job.Client));
        from.Jobs.RemoveAll(job => clients.Contains(job.Client));
        to.Jobs.AddRange(jobs);
    }

    private ScriptLane Choose(TenantLanes tenant, ScriptJob job, PartitionRoute route)
    {
        var (count, shortest) = (0, (ScriptLane?)null);
        foreach (var lane in tenant.Open)
        {
            // Jobs that arrive together share one read and one commit.
            if (lane.Route == route && lane is { HasBegun: false, Jobs.Count: < JoiningJobs })
                return lane;
            if (lane.Route == route && (count++ == 0 || lane.Jobs.Count < shortest!.Jobs.Count))
                shortest = lane;
        }

        return count < LanesPerPartition ? Open(tenant, job, route) : shortest!;
    }

    private ScriptLane Open(TenantLanes tenant, ScriptJob job, PartitionRoute? route)
    {
        var service = ScriptService.Of(job.Session);
        var lane = new ScriptLane(service, job.Session.ChannelScope, route, ++_opened);
        tenant.Open.Add(lane);
        service.Requests.Clock.Continue(lane);
        return lane;
    }

    private sealed class TenantLanes
    {
        public List<ScriptLane> Open { get; } = [];

        /// <summary>The latest lane of each declared key, by its hash.</summary>
        public Dictionary<int, ScriptLane> ByKey { get; } = [];
    }
}
