using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Redis.Audit;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Server.Resp;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Audit;

/// <summary>Log entries for administrative actions and wrong tokens.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class AdministrationLogTests
{
    [Fact]
    public void Refused_tokens_cause_one_log_line_per_interval()
    {
        var (clock, lines) = (new TimerClock(), new LineLogger());
        using var log = new AdministrationLog(lines, clock);
        for (var i = 0; i < 1000; i++)
            log.AddRefusal("10.0.0.5:4711", "tenant orders");
        Assert.Equal(["Warning: refused a client at 10.0.0.5:4711: wrong password or token for tenant orders"], lines.Lines);
        clock.Fire();
        Assert.Equal("Warning: refused 999 more wrong passwords or tokens in the last 10 s", lines.Lines.Last());
        log.AddRefusal("10.0.0.5:4711", "tenant orders");
        Assert.Equal(2, lines.Lines.Count);
        clock.Fire();
        clock.Fire();
        Assert.Equal(3, lines.Lines.Count);
        log.AddRefusal("10.0.0.6:4711", "tenant orders");
        Assert.Equal(4, lines.Lines.Count);
    }

    [Fact]
    public void An_exception_of_the_logger_does_not_reach_the_timer()
    {
        var (clock, logger) = (new TimerClock(), new FailingLogger());
        using var log = new AdministrationLog(logger, clock);
        Assert.Throws<InvalidOperationException>(() => log.AddRefusal("10.0.0.5:4711", "tenant orders"));
        log.AddRefusal("10.0.0.5:4711", "tenant orders");
        Assert.Null(Record.Exception(clock.Fire));
    }

    [Fact]
    public void FLUSHDB_is_logged_with_its_result()
    {
        var lines = new LineLogger();
        using var log = new AdministrationLog(lines, TimeProvider.System);
        using var fixture = new RespFixture(administration: log);
        var client = fixture.Connect();
        client.Do("SET", "a", "1");
        client.Do("FLUSHDB");
        client.Do("MULTI");
        client.Do("FLUSHDB");
        client.Do("EXEC");
        fixture.Executor.Fault = _ => (OperationStatus.OutcomeUnknown, "nobody answered");
        client.Do("FLUSHALL");
        Assert.Equal(3, lines.Lines.Count);
        Assert.Equal("Information: tenant default at client:1: FLUSHDB of database 0: OK", lines.Lines.ElementAt(0));
        Assert.Equal(lines.Lines.ElementAt(0), lines.Lines.ElementAt(1));
        Assert.StartsWith("Information: tenant default at client:1: FLUSHALL: ", lines.Lines.ElementAt(2), StringComparison.Ordinal);
        Assert.EndsWith("nobody answered", lines.Lines.ElementAt(2), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Requests_that_change_tenants_are_logged_without_tokens()
    {
        var lines = new LineLogger();
        await using var node = await HttpNode.StartAsync(administration: new AdministrationLog(lines, TimeProvider.System));
        await node.StatusAsync("PUT", "/v1/tenants/users");
        await node.StatusAsync("PUT", "/v1/tenants/users");
        using var made = await node.SendAsync("POST", "/v1/tenants/users/tokens");
        var token = (await made.Content.ReadAsStringAsync()).Split('"')[3];
        await node.StatusAsync("GET", "/v1/tenants");
        await node.StatusAsync("POST", "/v1/tenants/users/txn");
        // The entry is written after the response.
        await node.StopAsync();
        Assert.Equal(3, lines.Lines.Count);
        Assert.Matches("^Information: client at 127.0.0.1:[0-9]+: PUT /v1/tenants/users: 201$", lines.Lines.ElementAt(0));
        Assert.EndsWith("PUT /v1/tenants/users: 409 already-exists", lines.Lines.ElementAt(1), StringComparison.Ordinal);
        Assert.EndsWith("POST /v1/tenants/users/tokens: 201", lines.Lines.ElementAt(2), StringComparison.Ordinal);
        Assert.DoesNotContain(lines.Lines, line => line.Contains(token, StringComparison.Ordinal));
    }

    private sealed class FailingLogger : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            throw new InvalidOperationException("planted by the test");
    }

    /// <summary>A clock with timers that the test fires.</summary>
    private sealed class TimerClock : TimeProvider
    {
        /// <summary>Fires the latest timer.</summary>
        public Action Fire { get; private set; } = () => { };

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = new Timer(() => callback(state));
            Fire = timer.Fire;
            return timer;
        }

        private sealed class Timer(Action callback) : ITimer
        {
            private bool _isSet = true;

            public void Fire()
            {
                Assert.True(_isSet);
                _isSet = false;
                callback();
            }

            public bool Change(TimeSpan dueTime, TimeSpan period) => _isSet = true;

            public void Dispose() => _isSet = false;

            public ValueTask DisposeAsync()
            {
                Dispose();
                return default;
            }
        }
    }
}
