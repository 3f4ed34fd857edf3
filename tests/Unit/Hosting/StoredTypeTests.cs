using System.Collections.Concurrent;
using System.Numerics;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.StoredTypes;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Jobs;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Warnings for types that lose data as JSON.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed partial class StoredTypeTests
{
    private readonly Warnings _log = new();

    [Theory]
    [InlineData(typeof((int, string)), "tuple")]
    [InlineData(typeof(List<(int, int)?>), "tuple")]
    [InlineData(typeof(Dictionary<string, Box<WithField[]>>), "(Amount)")]
    [InlineData(typeof(WithField), "(Amount)")]
    [InlineData(typeof(Cart), "(Items, Paid, Id, Notes, Owner)")]
    [InlineData(typeof(PageCollection), "(Total)")]
    [InlineData(typeof(Money), "(Cents)")]
    [InlineData(typeof(Hidden), "no public member")]
    [InlineData(typeof(BigInteger), "no public member")]
    [InlineData(typeof(Box<IShape>), "[JsonDerivedType]")]
    [InlineData(typeof(Unnamed), "[JsonDerivedType]")]
    public void A_type_that_loses_data_is_reported_once(Type type, string text)
    {
        foreach (var options in new[] { JsonSerializerOptions.Web, Generated.Default.Options })
            Assert.Contains(text, Assert.Single(Check(type, options)), StringComparison.Ordinal);
    }

    [Fact]
    public void The_loss_in_a_case_of_a_union_is_reported() =>
        Assert.Contains("(Amount)", Assert.Single(Check(typeof(Box<FieldOrCode>), JsonSerializerOptions.Web)), StringComparison.Ordinal);

    [Theory]
    [InlineData(typeof(Person))]
    [InlineData(typeof(Constructed))]
    [InlineData(typeof(Included))]
    [InlineData(typeof(Marker))]
    [InlineData(typeof(Named))]
    [InlineData(typeof(Event))]
    [InlineData(typeof(Shipped))]
    [InlineData(typeof(Box<Point?>))]
    [InlineData(typeof(Tuple<int, string>))]
    [InlineData(typeof(KeyValuePair<string, DateTime>))]
    [InlineData(typeof(Dictionary<string, JsonElement>))]
    public void An_ordinary_type_is_not_reported(Type type)
    {
        Assert.Empty(Check(type, JsonSerializerOptions.Web));
        Assert.Empty(Check(type, Generated.Default.Options));
    }

    [Fact]
    public void Options_can_remove_a_loss_and_stay_changeable()
    {
        var options = new JsonSerializerOptions(JsonSerializerOptions.Web) { IncludeFields = true, Converters = { new MoneyConverter() } };
        Assert.Empty(Check(typeof((WithField, Money?, Constructed)), options));
        Assert.False(options.IsReadOnly);
    }

    [Fact]
    public void A_derived_object_is_reported_when_it_is_written()
    {
        var (context, enumerated) = (new ClientContext(ClientClock.Default) { Logger = _log }, 0);
        Event plain = new(1), derived = new Shipped(1, "secret");
        Write(plain, 0);
        Write<Named>(new NamedChild(1), 0);
        Write(Enumerable.Range(0, 1).Select(_ => new Event(enumerated++)), 0);
        Assert.Equal(1_000, enumerated);
        Write(derived, 1);
        Write(new Box<List<Event>>([plain]), 1);
        Write(new Box<List<Event>>([plain, derived]), 2);
        Write(new Dictionary<string, HashSet<Event>> { ["a"] = [derived] }, 3);
        Write(new Box<object>((1, 2)), 4);
        Assert.DoesNotContain(_log, line => line.Contains("secret", StringComparison.Ordinal));

        void Write<T>(T value, int warnings)
        {
            for (var i = 0; i < 1_000; i++)
                ValueBytes.Serialize(value, context.SerializerOf(Json<T>()));
            Assert.Equal(warnings, _log.Count);
        }
    }

    [Fact]
    public void A_warning_waits_for_the_logger_and_a_type_is_checked_once()
    {
        var (context, type) = (new ClientContext(ClientClock.Default), Json<Cart>());
        var serializer = context.SerializerOf(type);
        context.Logger = _log;
        Assert.Single(_log);
        Assert.Same(serializer, context.SerializerOf(type));
    }

    [ApiFact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Each_call_that_takes_a_type_warns_and_goes_on()
    {
        await using var hosts = await JobHosts.CreateAsync();
        var (tenant, tenants) = hosts.Cluster.Api();
        tenant.Client.Context.Logger = _log;
        _ = (tenant.View("v", Pair<byte>()), tenant.Hash("h", Pair<short>()), tenant.List("l", Pair<int>()));
        _ = (tenant.Stream("s", Pair<long>()), tenant.Queue("q", Pair<char>()));
        await tenant.PutAsync("k", (1, true), Pair<bool>());
        await tenant.GetAsync("k", Pair<float>());
        await tenant.TransactAsync(async tx =>
        {
            await tx.GetAsync("k", Pair<double>());
            tx.Put("k", (1, ""), Pair<string>());
        });
        await tenants.ProcessAsync("q", Pair<uint>(), (_, _, _) => Task.CompletedTask, null, new CancellationToken(canceled: true));
        Assert.Equal(10, _log.Count);

        // The host of a test gets the earlier warnings and its own.
        await hosts.StartAsync(services => services.AddRaftKvWorkers("q", Pair<ulong>(), (_, _, _) => Task.CompletedTask));
        for (var i = 0; i < 11; i++)
        {
            Assert.True(hosts.HasWarnings);
            await hosts.WarningAsync(610);
        }

        static JsonTypeInfo<(int, T)> Pair<T>() => Json<(int, T)>();
    }

    private static JsonTypeInfo<T> Json<T>() => JsonSerializerOptions.Web.GetTypeInfo<T>();

    private static Warnings Check(Type type, JsonSerializerOptions options)
    {
        var (warnings, log) = (new TypeWarnings(), new Warnings());
        warnings.SetLogger(log);
        TypeCheck.Run(options.GetTypeInfo(type), warnings);
        TypeCheck.Run(options.GetTypeInfo(type), warnings);
        return log;
    }

    private sealed class Warnings : ConcurrentQueue<string>, ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (eventId.Id == 610)
                Enqueue(formatter(state, exception));
        }
    }

    private union FieldOrCode(WithField, int);
}
