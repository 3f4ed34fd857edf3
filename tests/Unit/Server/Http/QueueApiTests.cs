using System.Net;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Queues over HTTP and on the command line.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class QueueApiTests : IAsyncLifetime
{
    private const string Queues = "/v1/tenants/orders/queues";

    private HttpNode _node = null!;

    private Tenant Orders => _node.Tenants.Open("orders");

    public async Task InitializeAsync()
    {
        _node = await HttpNode.StartAsync(partitions: 3);
        _node.Executor.FeatureLevel = FeatureLevel.Current;
    }

    public async Task DisposeAsync() => await _node.DisposeAsync();

    [SkippableTheory]
    [InlineData(1)]
    [InlineData(1_000)]
    public async Task Pages_have_each_queue_once_and_no_keys_that_only_look_like_one(int limit)
    {
        foreach (var name in new[] { "both", "a/b", "eu:{7}:mail", "{7}:sms", "ü{7}" })
            await Orders.Queue(name).EnqueueAsync("m");
        foreach (var name in new[] { "both", "both", "only", "{both}:dead:dead" })
            await Orders.Queue(name).DeadLetters.EnqueueAsync("d");
        await Orders.PutAsync("{text}:due", "1");
        await Orders.PutAsync("{kind}:messages", "1");
        await Orders.Hash("{user}:messages").PutAsync("zed", "hello");
        await Orders.Hash("untagged:messages").PutAsync("value:1", "hello");
        foreach (var prefix in new[] { "{alone}", "{kind}", "{user}", "untagged", "{both}:dead:x", "{a/b}:dead" })
            await Orders.SortedSet($"{prefix}:due").PutAsync("1", 1);
        var pages = await ListAsync(limit);
        Assert.Equal(
            [("{7}:sms", 1, 0), ("a/b", 1, 0), ("{both}:dead", 0, 1), ("both", 1, 2), ("only", 0, 1), ("ü{7}", 1, 0), ("eu:{7}:mail", 1, 0)],
            pages.SelectMany(p => p.Queues).Select(q => (q.Name, (int)q.Ready, (int)q.Dead)));
        Assert.All(pages, page => Assert.InRange(page.Queues.Count, 0, limit));
    }

    [SkippableTheory]
    [InlineData(1)]
    [InlineData(1_000)]
    public async Task Pages_have_each_paused_queue_once_even_if_it_is_empty(int limit)
    {
        foreach (var name in new[] { "full", "running", "ü{7}", "eu{7}" })
            await Orders.Queue(name).EnqueueAsync("m");
        await Orders.Queue("dead").DeadLetters.EnqueueAsync("d");
        await Task.WhenAll("full dead empty1 empty2 eu{7}".Split(' ').Select(name => Orders.Queue(name).PauseAsync()));
        await Orders.PutAsync("~paused/no tag", "1");
        Assert.Equal(
            [("dead", true), ("full", true), ("running", false), ("empty1", true), ("empty2", true), ("ü{7}", false), ("eu{7}", true)],
            (await ListAsync(limit)).SelectMany(page => page.Queues).Select(q => (q.Name, q.IsPaused)));
    }

    [SkippableFact]
    public async Task A_pause_is_refused_while_workers_of_the_last_release_could_ignore_it()
    {
        await using var old = await HttpNode.StartAsync();
        old.Executor.FeatureLevel = 5;
        using var answer = await old.SendAsync("POST", $"{Queues}/q/pause");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, answer.StatusCode);
        Assert.Contains("need feature level 6", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.False(await old.Tenants.Open("orders").Queue("q").IsPausedAsync());
    }

    [SkippableFact]
    public async Task The_commands_pause_resume_and_retry_in_all_tenants()
    {
        await Orders.Queue("a/b").DeadLetters.EnqueueAsync("d");
        var at = $"--endpoint 127.0.0.1:{_node.Port}";
        Assert.Equal(ExitCode.Ok, await RunAsync("pause a/b --tenant orders"));
        Assert.Equal(ExitCode.Usage, await RunAsync("retry a/b --all-tenants --tenant orders"));
        Assert.Equal(ExitCode.Usage, await RunAsync("retry a/b --all-tenants --id 1"));
        var (exit, text) = await BuiltProgram.RunAsync($"$0 queue retry a/b --all-tenants {at} && $0 queue list --tenant orders {at}");
        Assert.Equal(ExitCode.Ok, exit);
        Assert.Matches("^put 1 dead letter back\nqueue\t.*\tpaused\na/b\t1\t0\t0\t\\d+\tyes\n$", text);

        Assert.Equal(ExitCode.Ok, await RunAsync("resume a/b --tenant orders"));
        Assert.False(await Orders.Queue("a/b").IsPausedAsync());
        await Orders.PutAsync("{broken}:dead:due", "no queue");
        Assert.Equal(ExitCode.Failed, await RunAsync("retry broken --all-tenants"));

        Task<int> RunAsync(string words) => CommandLineRoot.RunAsync($"queue {words} {at}".Split(' '), TextWriter.Null);
    }

    [SkippableFact]
    public async Task A_retry_in_all_tenants_whose_later_page_is_refused_names_what_it_has_done()
    {
        await using var node = new FakeNode(request => request.Contains("after=acme", StringComparison.Ordinal)
            ? FakeNode.Answer("503 Service Unavailable", "No leader. Nothing was changed.")
            : FakeNode.Answer("200 OK", """{"retried":7,"failures":[],"next":"acme"}"""));
        using var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(["queue", "retry", "q", "--all-tenants", "--endpoint", node.Endpoint], error));
        Assert.Contains("put 7 dead letters back in the tenants up to acme", error.ToString(), StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task The_wait_grows_in_a_group_without_writes()
    {
        // Each partition gets a queue, also the one that is asked before the routes are known.
        for (var i = 0; i < 12; i++)
            await Orders.Queue($"q{i}").EnqueueAsync("m");
        _node.Executor.Time = _node.Executor.TimeOf(1).Now + 3_600_000;
        Assert.All((await ListAsync(100)).SelectMany(page => page.Queues), queue => Assert.InRange(queue.OldestWaitMs, 3_600_000, 7_200_000));
    }

    [SkippableFact]
    public async Task A_page_ends_among_other_keys_and_the_first_one_has_the_queues_without_a_tag()
    {
        // Such keys end a query after 32, and others after 10,000.
        for (var i = 0; i < 1_500; i++)
            await Orders.SortedSet($"bill:{i}:due").PutAsync("1", 1);
        await Orders.Queue("mail").EnqueueAsync("m");
        await Orders.Queue("eu{1}").EnqueueAsync("m");
        Assert.Equal(["mail", "eu{1}"], (await ListAsync(100)).Select(page => Assert.Single(page.Queues).Name));
    }

    [SkippableFact]
    public async Task Pages_have_each_message_once_with_the_beginning_of_its_value()
    {
        var (queue, huge) = (Orders.Queue("a/b%2F"), new string('€', 400_000));
        string[] values = [huge, "", .. Enumerable.Range(0, 150).Select(i => $"m{i}")];
        foreach (var value in values)
            await queue.EnqueueAsync(value);
        Assert.Equal(values, await queue.PeekAsync().Select(m => m.Value).ToListAsync());

        var first = await ReadAsync<MessageList>("GET", "/a%2Fb%252F");
        var cut = Assert.Single(first.Messages);
        Assert.Equal((huge[..341], true, 1_200_000), (cut.Value, cut.IsCut, cut.Bytes));
        Assert.Equal((HttpStatusCode.OK, huge), await SendAsync("GET", $"/a%2Fb%252F/value?id={cut.Id}"));
        Assert.Equal(HttpStatusCode.NotFound, (await SendAsync("GET", $"/a%2Fb%252F/value?id={cut.Id}&dead=true")).Status);
        Assert.True(await queue.RemoveAsync(cut.Id));
        Assert.Equal(["", "m0"], (await ReadAsync<MessageList>("GET", $"/a%2Fb%252F?limit=2&after={first.Next}")).Messages.Select(m => m.Value));
    }

    [SkippableFact]
    public async Task A_number_without_a_value_is_left_out_and_damaged_messages_can_be_seen_and_discarded()
    {
        await _node.PutHashAsync("{q}:dead:messages", ("value:a", "\xFF"), ("state:a", "junk"), ("value:z", "z"));
        await _node.PutSortedSetAsync("{q}:dead:due", ("a", double.NegativeInfinity), ("none", 1), ("z", double.PositiveInfinity));
        var messages = (await ReadAsync<MessageList>("GET", "/q?dead=true")).Messages;
        Assert.Equal([(null, "ready"), ("z", "delayed")], messages.Select(m => (m.Value, m.State)));
        Assert.Equal([0xFF], messages[0].ValueBase64);
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("POST", $"/q/discard?id={messages[0].Id}")).Status);
        Assert.Equal(2, Assert.Single((await ReadAsync<QueueList>("GET", "?after=")).Queues).Dead);
    }

    [SkippableFact]
    public async Task A_reminder_shows_its_date_and_is_cancelled_by_the_id_of_the_application()
    {
        var date = new DateTimeOffset(2100, 1, 7, 7, 9, 0, TimeSpan.Zero);
        await Orders.Queue("q").EnqueueAsync("r", new() { Id = "a/b", DueAt = date });
        var listed = Assert.Single((await ReadAsync<MessageList>("GET", "/q")).Messages);
        Assert.Equal(("delayed", date), (listed.State, listed.DueAt));
        Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync("POST", "/q/cancel")).Status);
        Assert.Equal(HttpStatusCode.NoContent, (await SendAsync("POST", "/q/cancel?id=a%2Fb")).Status);
        Assert.Equal(HttpStatusCode.NotFound, (await SendAsync("POST", "/q/cancel?id=a%2Fb")).Status);
    }

    [SkippableFact]
    public async Task Wrong_requests_change_nothing()
    {
        await Orders.Queue("q").DeadLetters.EnqueueAsync("d");
        await Orders.PutAsync("{text}:due", "1");
        foreach (var path in new[] { "/q/retry?id=", "/q/retry?ids=1", "/q/discard", "/%7Dq/retry" })
            Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync("POST", path)).Status);
        foreach (var path in new[] { "?after=*", "?limit=0", "/q?after=AAAA", "/q?dead=1", "/q/value" })
            Assert.Equal(HttpStatusCode.BadRequest, (await SendAsync("GET", path)).Status);
        Assert.Equal((HttpStatusCode.NotFound, "The queue has no dead letter with this id.\n"), await SendAsync("POST", "/q/retry?id=1-2"));
        Assert.Equal(HttpStatusCode.Conflict, (await SendAsync("GET", "/text")).Status);
        Assert.Equal(1, (await ReadAsync<RetryResponse>("POST", "/q/retry")).Retried);
    }

    [SkippableFact]
    public async Task Below_the_feature_level_each_route_says_so()
    {
        await using var old = await HttpNode.StartAsync();
        foreach (var (method, path) in new[] { ("GET", ""), ("GET", "/q"), ("POST", "/q/retry"), ("POST", "/q/discard?id=1") })
        {
            using var answer = await old.SendAsync(method, Queues + path);
            Assert.Contains(" need feature level 3, which the cluster", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        }
    }

    [SkippableFact]
    public async Task The_commands_list_peek_and_retry()
    {
        foreach (var value in new[] { "a\tb", "second" })
            await Orders.Queue("..").DeadLetters.EnqueueAsync(value);
        var id = (await Orders.Queue("..").DeadLetters.PeekAsync().FirstAsync()).Id;
        var at = $"--tenant orders --endpoint 127.0.0.1:{_node.Port}";
        var (exit, text) = await BuiltProgram.RunAsync($"$0 queue list {at} && $0 queue peek .. --dead --limit 1 {at}", ("LC_ALL", "C.UTF-8"));
        Assert.Equal(ExitCode.Ok, exit);
        Assert.Matches($"^queue\t.*\n\\.\\.\t0\t0\t2\t0\nid\t.*\n{id}\tready\t0\t.*\t3\ta\uFFFDb\nraftkv: more follow; .* --after \\S+\n$", text);
        Assert.Equal(ExitCode.Usage, await RunAsync("retry", "--id", ""));
        Assert.Equal(ExitCode.Ok, await RunAsync("retry", "--id", id));
        Assert.Equal(ExitCode.Failed, await RunAsync("discard", "--id", id));
        Assert.Equal("a\tb", (await Orders.Queue("..").PeekAsync().SingleAsync()).Value);

        Task<int> RunAsync(params string[] words) => CommandLineRoot.RunAsync(["queue", .. words, "..", .. at.Split(' ')], TextWriter.Null);
    }

    [SkippableFact]
    public async Task The_key_of_a_queue_shows_its_messages_as_members()
    {
        await Orders.Queue("q").EnqueueAsync("v");
        var due = Orders.SortedSet("{q}:due");
        var member = await due.ScanAsync().SingleAsync();
        Assert.Equal(member.Score, (await Orders.TransactAsync(tx => due.In(tx).GetAsync(member.Member).AsTask()))?.Score);
        var (exit, text) = await BuiltProgram.RunAsync($"$0 kv get '{{q}}:due' --tenant orders --endpoint 127.0.0.1:{_node.Port}");
        Assert.Equal(ExitCode.Ok, exit);
        Assert.Contains(member.Member, text, StringComparison.Ordinal);
    }

    private async Task<List<QueueList>> ListAsync(int limit)
    {
        List<QueueList> pages = [await ReadAsync<QueueList>("GET", $"?limit={limit}")];
        while (pages[^1].Next is { } next && pages.Count < 100)
            pages.Add(await ReadAsync<QueueList>("GET", $"?limit={limit}&after={next}"));
        return pages;
    }

    private async Task<T> ReadAsync<T>(string method, string path)
    {
        using var answer = await _node.SendAsync(method, Queues + path);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        return ClusterJson.Deserialize<T>(await answer.Content.ReadAsByteArrayAsync());
    }

    private async Task<(HttpStatusCode Status, string Text)> SendAsync(string method, string path)
    {
        using var answer = await _node.SendAsync(method, Queues + path);
        return (answer.StatusCode, await answer.Content.ReadAsStringAsync());
    }
}
