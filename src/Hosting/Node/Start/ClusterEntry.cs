using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>
/// One start of a node. Chooses whether the node resumes, joins or founds, and only then opens it. A node with data resumes without a question.
/// The choice is made again if data appears in the directory, or if nodes that find each other give up a founding.
/// </summary>
/// <param name="options">Options of the node, with its own address among the members.</param>
/// <param name="disk">The file system of the data directory.</param>
/// <param name="clock">Measures the pauses.</param>
/// <param name="loggers">Creates the loggers.</param>
/// <param name="onState">Gets a clause that says what the node waits for, at each change.</param>
internal sealed class ClusterEntry(RaftKvOptions options, IFileSystem disk, ClientClock clock, ILoggerFactory loggers, Action<string> onState)
{
    private readonly RetryingFileSystem _files = new(disk);
    private readonly ILogger _logger = NodeLog.Create(loggers);

    // The search of the present directory; null before it. It remembers the nodes that it has met, through all attempts to found a cluster.
    private SearchRounds? _rounds;

    // The cluster that the search of an earlier directory has seen. The next directory can be an empty one too.
    private IReadOnlyList<string>? _seen;

    /// <summary>True if the node takes another port when its own one is in use.</summary>
    public bool CanMove { get; init; }

    /// <summary>Describes a node for the searches of other nodes.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="address">Its address.</param>
    /// <param name="variables">Returns an environment variable.</param>
    public static Candidate CandidateOf(RaftKvOptions options, string address, Func<string, string?> variables)
    {
        // Kubernetes sets the variable in every container. Elsewhere, a number in a name is no ordinal, and can begin anywhere.
        var isPod = variables("KUBERNETES_SERVICE_HOST") is { Length: > 0 };
        var service = isPod && options.Join is { } join ? JoinAddresses.Parse(join).Name?.Host : null;
        return new(options.NodeName, address, ClusterSearch.CanFound(options.NodeName, address, service, options.ExpectedNodes), options.ClusterName,
            options.Groups == 0 ? DataDirectory.DefaultGroups : options.Groups);
    }

    /// <summary>
    /// Returns the started node. Only a founder with a list of members can still have a provisional identity: programs start such nodes one after
    /// the other. It fails later if its cluster turns out to exist.
    /// </summary>
    /// <param name="open">Opens and starts the node.</param>
    /// <param name="cancellationToken">Ends the start.</param>
    /// <param name="stopping">Fires when the node stops.</param>
    /// <exception cref="RaftKvStartException">The options, the machine or the cluster refuse the node.</exception>
    public async Task<OpenNode> StartAsync(
        Func<PeerPort, StartChoice, Task<OpenNode>> open, CancellationToken cancellationToken, CancellationToken stopping)
    {
        options.Notes.Log(_logger, hasMasterKey: (options.KeyFile ?? options.MasterKey) is not null);
        while (true)
        {
            // An existing node may continue, as it could in earlier versions. The log has a warning of low memory then.
            if (FindRefusalOfNewDirectory() is { } problem && DataDirectory.Identify(_files, options.DataDirectory) is null)
                throw new RaftKvStartException(problem);
            using var port = await PeerPort.OpenAsync(options, _files, CanMove, _logger, cancellationToken).ConfigureAwait(false);
            var choice = DataDirectory.IsFounded(_files, options.DataDirectory) ? StartChoice.Resume
                : await SearchAsync(port, cancellationToken).ConfigureAwait(false);
            if (choice is null)
                continue;
            var node = await open(port, choice).ConfigureAwait(false);
            if (node.Own.Current.IsFinal)
                return node;
            if (_rounds!.Search.Kind == SearchKind.Listed)
            {
                _ = FailIfClusterExistsAsync(node, choice, stopping);
                return node;
            }

            if (await TryFoundAsync(node, choice, cancellationToken).ConfigureAwait(false))
                return node;
            await _rounds.PauseAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns null if the directory has changed meanwhile.</summary>
    private async Task<StartChoice?> SearchAsync(PeerPort port, CancellationToken cancellationToken)
    {
        // A place in the cluster stays taken if the node cannot start, so its key and its directory are checked first.
        _ = options.ReadMasterKey();
        using var directory = new EmptyDirectory(_files, NodeStarter.LocksOf(disk), options.DataDirectory);
        var self = CandidateOf(options, port.Self.Address, Environment.GetEnvironmentVariable);
        _rounds ??= new(new ClusterSearch(self, options) { Seen = _seen }, options, port.Security, clock, _logger, onState);
        var (search, provisional) = (_rounds.Search, DataDirectory.IdentifyProvisional(_files, options.DataDirectory));
        if (provisional is not null)
            search.Remember(provisional, DataDirectory.FindLastMembers(_files, options.DataDirectory));
        var listener = search.Kind == SearchKind.Shared ? port.Answer(new SearchAnswers(search.Self), loggers) : null;
        try
        {
            var unused = listener is null ? port : null;
            if (await _rounds.FindPlaceAsync(directory, provisional?.Incarnation ?? 0, unused, cancellationToken).ConfigureAwait(false) is { } choice)
                return choice;
        }
        finally
        {
            if (listener is not null)
                await listener.DisposeAsync().ConfigureAwait(false);
        }

        _rounds.Report("its data directory has changed, so it starts again");
        (_rounds, _seen) = (null, search.Seen);
        await directory.WaitForCopyAsync(clock, cancellationToken).ConfigureAwait(false);
        return null;
    }

    /// <summary>Waits until the identity of a founder is final. Closes the node and returns false if it fails or gives up the attempt.</summary>
    private async Task<bool> TryFoundAsync(OpenNode node, StartChoice attempt, CancellationToken cancellationToken)
    {
        var isFounded = false;
        try
        {
            node.Runtime.Owner = new SearchAnswers(_rounds!.Search.Self, node.Own);
            await _rounds.WatchFounderAsync(node, attempt, cancellationToken).ConfigureAwait(false);
            return isFounded = node.Own.Current.IsFinal;
        }
        finally
        {
            if (!isFounded)
            {
                await node.Runtime.DisposeAsync().ConfigureAwait(false);
                node.Directory.Dispose();
            }
        }
    }

    private async Task FailIfClusterExistsAsync(OpenNode node, StartChoice attempt, CancellationToken stopping)
    {
        if (await _rounds!.WatchFounderAsync(node, attempt, stopping).ConfigureAwait(false))
            node.Runtime.Fail("its cluster exists already, and its next start asks to join it");
    }

    private string? FindRefusalOfNewDirectory() => MemoryDefaults.Refuse(MemoryDefaults.Available) ?? (options.WithoutValue is [var first, ..]
        ? $"{first} has no value, and there is no data in {Path.GetFullPath(options.DataDirectory)} yet: give the value, or remove the setting for "
            + "a new data directory without it"
        : options.Notes.NewDirectoryRefusal);
}
