using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The rules by which empty nodes agree on one cluster, with a resolver and a network in memory.</summary>
public sealed class ClusterSearchTests
{
    private const int Expected = 3;

    private enum Fault { RandomAnswers, RunningNodesOnly, SplitNetwork, SplitAnswers }

    /// <summary>
    /// Six nodes start, crash and return at any step, the network splits, and one node loses its directory. Pods of a StatefulSet get any part
    /// of the addresses from DNS. Other nodes get four or more, because three of them that see no other node cannot be stopped.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void There_are_never_two_clusters_and_in_the_end_there_is_one(bool arePods)
    {
        foreach (var seed in CaseCount.Seeds(60))
            new World(seed, arePods).Run();
    }

    [Fact]
    public void A_removed_node_proposes_no_founders_and_asks_the_last_members_of_its_cluster()
    {
        var (search, last) = (SearchOf(Named("a")), new Membership(5, [new(4, "x", "x:1")]));
        search.Remember(new NodeIdentity(7, 1, "a", 9) { Founders = "a,b,c", IsFinal = false }, last);
        Assert.Equal(["a:1", "x:1"], search.AddressesToAsk(["a:1"]));
        Assert.Null(Round(search, "a", "b", "c").Founding);
        Assert.Empty(AnsweredBy(cluster: 8).Members);
        Assert.Single(AnsweredBy(cluster: 7).Members);

        SearchResult AnsweredBy(ulong cluster) =>
            search.Decide(["a:1"], [Empty("a"), new("x:1", new JoinAnswer(Cluster: cluster, Members: MembersRecord.Of(last)))]);
    }

    [Fact]
    public void A_node_that_has_seen_a_cluster_creates_none_until_all_its_members_answer_without_data()
    {
        var search = SearchOf(Named("c"));
        var members = MembersRecord.Of(Membership.CreateFirst([("a", "a:1"), ("b", "b:1")]));
        Assert.Single(search.Decide(["a:1"], [new("a:1", new JoinAnswer(Cluster: 1, Members: members))]).Members);
        Assert.StartsWith("it waits for b, which may", Round(search, "a", "c", "d").State, StringComparison.Ordinal);
        Assert.Equal("a,b,c,d", Round(search, "a", "b", "c", "d").Founding?.Place!.Founders);
    }

    [Fact]
    public void The_refusal_of_an_earlier_version_counts_as_a_cluster()
    {
        var search = SearchOf(Named("a"));
        Assert.Single(search.Decide(["old:1"], [new("old:1", new JoinAnswer("a node's name has 1 to 64 characters"))]).Members);
        Assert.Null(Round(search, "a", "b", "c").Founding);
    }

    [Fact]
    public void An_address_that_DNS_omits_is_asked_for_as_long_as_it_answers()
    {
        var search = SearchOf(Named("a"));
        Round(search, "a", "d");
        string[] resolved = ["a:1", "b:1", "c:1"];
        Assert.Equal([.. resolved, "d:1"], search.AddressesToAsk(resolved));
        Assert.Null(search.Decide(resolved, [Empty("a"), Empty("b"), Empty("c"), new("d:1", null, IsBusy: true)]).Founding);
        Assert.Equal("a,b,c", search.Decide(resolved, [Empty("a"), Empty("b"), Empty("c"), new("d:1", null)]).Founding?.Place!.Founders);
    }

    [Fact]
    public void A_node_waits_for_nodes_with_its_name_or_other_settings_and_between_two_clusters()
    {
        static string StateWith(params SearchReply[] more) =>
            SearchOf(Named("a")).Decide(["a:1"], [Empty("a"), Empty("b"), Empty("c"), .. more]).State;
        var members = MembersRecord.Of(Membership.CreateFirst([("x", "x:1")]));
        Assert.Equal("two nodes have the name a", StateWith(new SearchReply("d:1", new(Candidate: Named("a") with { Address = "d:1" }))));
        Assert.StartsWith(
            "node d was given another", StateWith(new SearchReply("d:1", new(Candidate: Named("d") with { Groups = 2 }))), StringComparison.Ordinal);
        Assert.Equal(
            "x:1 and y:1 belong to different clusters",
            StateWith(new("x:1", new(Cluster: 1, Members: members)), new("y:1", new(Cluster: 3, Members: members))));
        Assert.Equal(
            "it joins the cluster",
            StateWith(new("x:1", new(Cluster: 1, Members: members) { HasNoLeader = true }), new("y:1", new(Cluster: 3, Members: members))));
    }

    [Theory]
    [InlineData("kv-2", "kv-2.nodes:1", "nodes", true)]
    [InlineData("kv-3", "kv-3.nodes:1", "nodes", false)]
    [InlineData("kv-3", "kv-3.nodes:1", "nodes.shop.svc.cluster.local", false)]
    [InlineData("kv-3", "10.0.0.3:1", "nodes", true)]
    [InlineData("kv-3", "kv-3.nodes:1", null, true)]
    [InlineData("n3", "n3.nodes:1", "nodes", true)]
    public void Only_the_first_pods_of_a_StatefulSet_are_founders(string name, string address, string? service, bool canFound) =>
        Assert.Equal(canFound, ClusterSearch.CanFound(name, address, service, Expected));

    private static ClusterSearch SearchOf(Candidate self) => new(self, new() { Join = "dns:nodes:1", ExpectedNodes = Expected });

    private static Candidate Named(string name) => new(name, $"{name}:1", CanFound: true, Groups: 1);

    private static SearchReply Empty(string name) => new($"{name}:1", new JoinAnswer(Candidate: Named(name)));

    private static SearchResult Round(ClusterSearch search, params string[] names) =>
        search.Decide([.. names.Select(n => $"{n}:1")], [.. names.Select(Empty)]);

    /// <summary>A created cluster: what its catalogue would hold.</summary>
    private sealed class Cluster(Admission first)
    {
        public Admission Place { get; set; } = first;

        public int FinalFounders { get; set; }

        public bool HasLeader => FinalFounders > Place.Founders.Split(',').Length / 2;
    }

    private sealed class Machine(Candidate self)
    {
        public Candidate Self => self;

        // The data directory.
        public NodeIdentity? Identity { get; set; }

        public Cluster? Cluster { get; set; }

        public Dictionary<ulong, ulong> Founders { get; set; } = [];

        // The process, which runs while it has a search.
        public ClusterSearch? Search { get; set; }

        public OwnIdentity? Own { get; set; }

        public Admission? Attempt { get; set; }

        public (IReadOnlyList<string> Resolved, IReadOnlyList<string> Asked, List<SearchReply> Replies)? Round { get; set; }
    }

    /// <summary>Each step is one lookup, one answer, one decision or one half of a handshake. The real <see cref="OwnIdentity"/> founds.</summary>
    private sealed class World(ulong seed, bool arePods)
    {
        private readonly SeededRandom _random = new(seed);
        private readonly Machine[] _machines = [.. Enumerable.Range(0, 6).Select(i => arePods ? $"kv-{i}" : $"n{i}")
            .Select(n => new Machine(new(n, $"{n}.nodes:1", ClusterSearch.CanFound(n, $"{n}.nodes:1", "nodes", Expected), Groups: 1)))];

        private readonly List<string>[] _views = new List<string>[6];
        private Machine[] _half = [];
        private Machine? _longDown;
        private Fault _fault;
        private bool _isCalm;

        public void Run()
        {
            var (unlucky, crashEvery) = (Any(), 20 << _random.Below(6));
            for (var step = 0; step < 2000; step++)
            {
                if (step % 1000 == 0)
                    (_fault, _half) = ((Fault)_random.Below(arePods ? 4 : 3), [.. _machines.OrderBy(_ => _random.Next()).Take(3)]);
                var machine = Any();
                if (_random.Below(crashEvery) == 0)
                    Stop(machine, losesDirectory: machine == unlucky && _random.Below(2) == 0);
                else
                    Step(machine);
            }

            _isCalm = true;
            for (var step = 0; !Array.TrueForAll(_machines, m => m.Cluster is { HasLeader: true }); step++)
            {
                Assert.True(step < 20_000, $"seed {seed}: not all nodes are members");
                Step(Any());
            }
        }

        private Machine Any() => _machines[_random.Below(_machines.Length)];

        private bool IsSplit(Fault by, Machine one, Machine other) => !_isCalm && _fault == by && _half.Contains(one) != _half.Contains(other);

        private void Stop(Machine machine, bool losesDirectory)
        {
            // A closed connection can stay unnoticed for a while.
            foreach (var other in _machines.Where(m => machine.Own is not null && m != machine && _random.Below(2) == 0))
                other.Own?.OnPeerLost(machine.Own!.Current.Number);
            (machine.Search, machine.Own, machine.Attempt, machine.Round) = (null, null, null, null);
            if (losesDirectory)
                (machine.Identity, machine.Cluster, machine.Founders) = (null, null, []);
        }

        private void Step(Machine machine)
        {
            if (machine.Search is null)
                Start(machine);
            else if (machine is { Own: not null, Cluster: null } && _random.Below(2) == 0)
                Meet(machine, Any());
            else if (machine.Cluster is null)
                Search(machine, machine.Search);
        }

        private void Start(Machine machine)
        {
            if (!_isCalm && (machine == _longDown || _random.Below(8) != 0))
                return;
            machine.Search = SearchOf(machine.Self);
            if (machine.Identity is { IsFinal: false } provisional)
                machine.Search.Remember(provisional);
            else if (machine.Identity is { } final)
                machine.Own = new OwnIdentity(final, (_, _) => Assert.Fail("a final identity has changed"));
        }

        private void Search(Machine machine, ClusterSearch search)
        {
            if (machine.Round is not var (resolved, asked, replies))
            {
                var view = Resolve(Array.IndexOf(_machines, machine));
                machine.Round = (view, search.AddressesToAsk(view), []);
                return;
            }

            if (replies.Count < asked.Count)
            {
                replies.Add(Ask(machine, _machines.Single(m => m.Self.Address == asked[replies.Count])));
                return;
            }

            machine.Round = null;
            var result = search.Decide(resolved, replies);
            if (machine.Attempt is { } attempt)
            {
                if (!result.Replaces(new(attempt)))
                    return;
                Stop(machine, losesDirectory: false);
                machine.Search = search;
            }
            else if (result.Founding is { } founding)
            {
                Open(machine, founding.Place!);
            }
            else if (result.Members is [var member, ..] && _machines.Single(m => m.Self.Address == member).Cluster is { } cluster)
            {
                var members = cluster.Place.Members;
                members = members.Find(machine.Self.Name) is { } before ? members.Without(before.Number) : members;
                members = members.With(new(members.HighestNumber + 1, machine.Self.Name, machine.Self.Address));
                cluster.Place = cluster.Place with { Members = members };
                Open(machine, cluster.Place);
                machine.Own!.FinalizeAlone();
                machine.Cluster = cluster;
            }
        }

        /// <summary>Nodes keep an answer for a while, and often get that of another node: otherwise they would hardly ever agree.</summary>
        private List<string> Resolve(int node)
        {
            var all = _machines.Select(m => m.Self.Address);
            if (_isCalm)
                return [.. all];
            if (_fault == Fault.SplitAnswers)
                return [.. _machines.Where(m => !IsSplit(_fault, m, _machines[node])).Select(m => m.Self.Address)];
            if (_fault == Fault.RunningNodesOnly && _machines.Where(m => m.Search is not null).ToList() is { Count: >= 4 } running)
                return [.. running.Select(m => m.Self.Address)];
            if (_views[node] is null || _random.Below(4) == 0)
            {
                _views[node] = _random.Below(4) != 0 && _views[_random.Below(_views.Length)] is { } copied
                    ? copied
                    : [.. all.OrderBy(_ => _random.Next()).Take(arePods ? _random.Below(7) : 4 + _random.Below(3))];
            }

            return _views[node];
        }

        private SearchReply Ask(Machine asker, Machine other)
        {
            if (other.Search is null || IsSplit(Fault.SplitNetwork, asker, other) || (!_isCalm && _random.Below(30) == 0))
                return new(other.Self.Address, null);
            if (other.Cluster is not { Place: var place } cluster)
                return new(other.Self.Address, new JoinAnswer(Candidate: other.Self));
            return new(other.Self.Address, new JoinAnswer(null, place.Cluster, "", place.Founders, 1, MembersRecord.Of(place.Members))
            {
                IsFounder = place.Members.Find(asker.Self.Name) is { } member
                    && other.Founders.TryGetValue(member.Number, out var known) && known == asker.Identity?.Incarnation,
                HasNoLeader = !cluster.HasLeader,
            });
        }

        private void Open(Machine machine, Admission place)
        {
            var (name, incarnation) = (machine.Self.Name, machine.Identity?.Incarnation ?? (_random.Next() | 1));
            machine.Attempt = place;
            machine.Identity = new(place.Cluster, place.Members.Find(name)!.Number, name, incarnation) { Founders = place.Founders, IsFinal = false };
            machine.Own = new OwnIdentity(machine.Identity, (final, founders) =>
                (machine.Identity, machine.Founders) = (final, founders.Append(final).ToDictionary(f => f.Number, f => f.Incarnation)));
        }

        /// <summary>A provisional founder hears from another node, if the handshake would accept it.</summary>
        private void Meet(Machine machine, Machine other)
        {
            var self = machine.Own!.Current;
            if (other == machine || other.Own?.Current is not { } peer || peer.Founders != self.Founders || peer.Number > (ulong)peer.FounderCount
                || IsSplit(Fault.SplitNetwork, machine, other) || (peer.IsFinal && other.Founders[self.Number] != self.Incarnation))
                return;
            if (!machine.Own.OnPeerAgreed(peer, [.. other.Founders.OrderBy(f => f.Key).Select(f => f.Value)]))
                return;
            machine.Cluster = other.Cluster ?? new Cluster(machine.Attempt!);
            machine.Cluster.FinalFounders++;
            Assert.True(Array.TrueForAll(_machines, m => m.Cluster is null || m.Cluster == machine.Cluster), $"seed {seed}: two clusters");
            if (_isCalm || machine.Cluster.FinalFounders > 1 || _random.Below(2) == 0)
                return;
            // The worst moment for a crash: only one node knows that the cluster exists.
            _longDown = machine;
            foreach (var victim in _random.Below(2) == 0 ? _machines : [machine])
                Stop(victim, losesDirectory: false);
        }
    }
}
