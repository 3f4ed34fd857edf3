using System.Globalization;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Histories;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Checkers.Transactions;

/// <summary>Compares the list checker with the definitions, with small written histories, and with falsified ones.</summary>
public class ListAppendCheckerTests(ITestOutputHelper output)
{
    private static readonly int Cases = int.Parse(Environment.GetEnvironmentVariable("RAFTKV_CASES") ?? "3000", CultureInfo.InvariantCulture);
    private static readonly int FirstSeed = int.Parse(Environment.GetEnvironmentVariable("RAFTKV_SEED") ?? "1", CultureInfo.InvariantCulture);

    [Fact]
    public void Agrees_with_the_definition_of_strict_serializability() =>
        AgreesWithTheDefinition(IsolationModel.StrictSerializable, 6, h => ExhaustiveTransactions.IsSerializable(h, inRealTime: true));

    [Fact]
    public void Agrees_with_the_definition_of_serializability() =>
        AgreesWithTheDefinition(IsolationModel.Serializable, 6, h => ExhaustiveTransactions.IsSerializable(h, inRealTime: false));

    /// <summary>
    /// The order of two unread elements is unknown. Under snapshot isolation, unlike under serializability, it can matter; the checker may
    /// then miss a violation, but invents none.
    /// </summary>
    [Fact]
    public void Agrees_with_the_definition_of_snapshot_isolation_where_all_elements_were_read() =>
        AgreesWithTheDefinition(IsolationModel.SnapshotIsolation, 5, ExhaustiveTransactions.IsSnapshotIsolated);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void What_a_serializable_store_does_is_accepted_and_every_falsification_is_found()
    {
        var ways = new (string Name, Func<Random, List<Transaction>, List<Transaction>?> Falsify)[]
        {
            ("lose", RandomTransactions.Lose), ("stale", RandomTransactions.Stale), ("swap", RandomTransactions.Swap),
                ("abort", RandomTransactions.Abort),
        };
        var tried = new Dictionary<string, int>();
        for (var seed = FirstSeed; seed < FirstSeed + (Cases / 20); seed++)
        {
            var random = new Random(seed);
            var history = RandomTransactions.Draw(random, new RandomTransactions.Shape(300, 8, 6, 4, 0.1, 0.05) { MostElements = 40 });
            var fair = ListAppendChecker.Check(history);
            Assert.True(fair.IsValid, $"RAFTKV_SEED={seed}: {string.Join("\n", fair.Anomalies)}");
            foreach (var (name, falsify) in ways)
            {
                if (falsify(random, history) is not { } falsified)
                    continue;
                tried[name] = tried.GetValueOrDefault(name) + 1;
                Assert.False(ListAppendChecker.Check(falsified).IsValid, $"RAFTKV_SEED={seed}: {name} was not found");
            }
        }
        output.WriteLine(string.Join(", ", tried.Select(t => $"{t.Key} {t.Value}")));
        Assert.True(tried.Count == ways.Length || Cases < 1000, "a way to falsify that was never tried proves nothing");
    }

    // Transactions of a case: process, then steps. A | separates successive transactions, others are concurrent.
    [Theory]
    [InlineData("G0", "read-uncommitted", "a x1 a y1 ; a x2 a y2 | r x 1,2 r y 2,1")]
    [InlineData("G1a", "read-committed", "!a x1 ; r x 1")]
    [InlineData("G1b", "read-committed", "a x1 a x2 ; r x 1")]
    [InlineData("G1c", "read-committed", "a x1 r y 1 ; a y1 r x 1")]
    [InlineData("garbage-read", "read-uncommitted", "a x1 ; r x 1,7")]
    [InlineData("duplicate", "read-uncommitted", "a x1 ; r x 1,1")]
    [InlineData("reordered", "read-uncommitted", "a x1 a x2 ; r x 2,1")]
    [InlineData("incompatible-order", "read-committed", "a x1 ; a x2 ; r x 1,2 ; r x 2")]
    [InlineData("internal", "snapshot-isolation", "a x1 r x ")]
    [InlineData("internal", "snapshot-isolation", "a x1 ; r x r x 1")]
    [InlineData("lost-update", "snapshot-isolation", "r x a x1 ; r x a x2")]
    [InlineData("G-single", "snapshot-isolation", "a x1 a y1 ; r x 1 r y ")]
    [InlineData("G-nonadjacent", "snapshot-isolation", "a x1 ; a y1 ; r x 1 r y  ; r x  r y 1")]
    [InlineData("G2", "serializable", "r x  a y1 ; r y  a x1 | r x 1 r y 1")]
    [InlineData("G-single-realtime", "strong-snapshot-isolation", "a x1 | r x ")]
    [InlineData("G-single-realtime", "strong-snapshot-isolation", "a x1 | r x 1 | r x ")]
    [InlineData("G1c-realtime", "strong-snapshot-isolation", "r x 1 | a x1")]
    [InlineData("G0-realtime", "strong-snapshot-isolation", "a x2 | a x1 | r x 1,2")]
    public void Each_anomaly_is_found_by_name_in_the_weakest_model_that_forbids_it(string name, string weakest, string history)
    {
        var transactions = Parse(history);
        var verdict = ListAppendChecker.Check(transactions);
        foreach (var anomaly in verdict.Anomalies)
            output.WriteLine(anomaly.ToString());
        Assert.Contains(name, verdict.Anomalies.Select(a => a.Name));
        Assert.Equal(weakest, verdict.RuledOut.First().Name);
        foreach (var model in IsolationModel.Known)
            Assert.Equal(verdict.RuledOut.Contains(model), !ListAppendChecker.Check(transactions, model).IsValid);
    }

    [Theory]
    [InlineData("")]
    [InlineData("a x1 ; r x ; r x 1")]
    [InlineData("a x1 r x 1 a x2 r x 1,2 | r x 1,2")]
    [InlineData("r x  a x1 | r x 1 a x2 | r x 1,2")]
    [InlineData("?a x1 | r x  | r x 1")]
    [InlineData("?a x1 a y1 | r x  r y ")]
    [InlineData("!a x1 | r x ")]
    public void What_may_happen_is_accepted(string history) => Assert.Empty(ListAppendChecker.Check(Parse(history)).Anomalies);

    [Fact]
    public void An_unknown_transaction_that_was_seen_happened_as_a_whole()
    {
        var verdict = ListAppendChecker.Check(Parse("?a x1 a y1 | r x 1 | r y "));
        Assert.Equal("G-single-realtime", Assert.Single(verdict.Anomalies).Name);
    }

    [Fact]
    public void A_cycle_is_explained_edge_by_edge()
    {
        var text = Assert.Single(ListAppendChecker.Check(Parse("r x  a y1 ; r y  a x1")).Anomalies).ToString();
        Assert.Equal(
            """
            G2: 2 transactions that each come before the next
              T1 = process 0, events 0..2: read x -> [], append y 1
              T2 = process 1, events 1..3: read y -> [], append x 1
              T1 before T2: T1 read key x without 1, which T2 wrote (rw)
              T2 before T1: T2 read key y without 1, which T1 wrote (rw)

            """,
            text);
    }

    [Fact]
    public void The_order_of_a_process_counts_where_a_model_demands_it()
    {
        List<Transaction> history = [.. Parse("a x1 | r x ").Select(t => t with { Process = 1 })];
        Assert.True(ListAppendChecker.Check(history, IsolationModel.Serializable).IsValid);
        Assert.Equal("G-single-process", Assert.Single(ListAppendChecker.Check(history, IsolationModel.SessionSerializable).Anomalies).Name);
        history[1] = history[1] with { Process = 2 };
        Assert.True(ListAppendChecker.Check(history, IsolationModel.SessionSerializable).IsValid);
    }

    [Fact]
    public void Elements_that_are_not_unique_are_refused() =>
    Assert.Throws<InvalidDataException>(() => ListAppendChecker.Check(Parse("a x1 ; a x1")));

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_hundred_thousand_transactions_are_one_pass()
    {
        var history = RandomTransactions.Draw(new Random(7), new RandomTransactions.Shape(100_000, 10, 100, 4, 0.02, 0.02) { MostElements = 100 });
        Assert.True(ListAppendChecker.Check(history).IsValid);
        Assert.False(ListAppendChecker.Check(RandomTransactions.Stale(new Random(8), history)!).IsValid);
    }

    private void AgreesWithTheDefinition(IsolationModel model, int most, Func<List<Transaction>, bool> definition)
    {
        var counts = new int[2];
        for (var seed = FirstSeed; seed < FirstSeed + Cases; seed++)
        {
            var random = new Random(seed);
            var history = RandomTransactions.Draw(random,
                new RandomTransactions.Shape(random.Next(1, most), random.Next(1, 5), random.Next(1, 4), 4, random.NextDouble() * 0.4,
                0.1)
                { Snapshots = random.Next(3) > 0 });
            if (random.Next(2) == 0)
                history = RandomTransactions.Falsify(random, history) ?? history;
            var expected = definition(history);
            counts[expected ? 1 : 0]++;
            var verdict = ListAppendChecker.Check(history, model);
            Assert.True(
                verdict.IsValid == expected || (verdict.IsValid && model.Cycles == CycleLevel.Snapshots && HasUnread(history)),
                $"RAFTKV_SEED={seed}: valid {verdict.IsValid}, the definition says "
                + $"{expected}:\n{string.Join("\n", history)}\n{string.Join("\n", verdict.Anomalies)}");
        }
        output.WriteLine($"{counts[1]} valid, {counts[0]} not");
        Assert.True(counts[0] > 0 || Cases < 1000, "a property that saw no violation proves little");
    }

    private static bool HasUnread(List<Transaction> history)
    {
        var read = history.Where(t => t.Outcome == Outcome.Committed).SelectMany(t => t.Steps).Where(s => s.List is not null)
            .SelectMany(s => s.List!.Select(e => (s.Key, e))).ToHashSet();
        return history.SelectMany(t => t.Steps).Any(s => s.Kind == MicroKind.Append && !read.Contains((s.Key, s.Value!)));
    }

    /// <summary>
    /// Parses a history in short form: <c>a x1</c> appends, <c>r x 1,2</c> reads, <c>;</c> separates concurrent and <c>|</c> successive
    /// transactions, <c>!</c> marks aborted ones and <c>?</c> unknown outcomes.
    /// </summary>
    private static List<Transaction> Parse(string history)
    {
        var events = new List<TransactionEvent>();
        var process = 0L;
        foreach (var group in history.Split('|', StringSplitOptions.RemoveEmptyEntries))
        {
            var begun = group.Split(';')
                .Select(t => (Text: t.Trim().TrimStart('!', '?'),
                    Type: t.Trim()[0] switch { '!' => EventType.Fail, '?' => EventType.Info, _ => EventType.Ok }, Process: process++)).ToList();
            events.AddRange(begun.Select(t => new TransactionEvent(EventType.Invoke, t.Process, Steps(t.Text), null, 0)));
            events.AddRange(begun.Select(t => new TransactionEvent(t.Type, t.Process, Steps(t.Text), null, 0)));
        }
        return TransactionHistory.From(events);

        static List<MicroOperation> Steps(string text)
        {
            var steps = new List<MicroOperation>();
            var words = text.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            for (var i = 0; i < words.Length; i += 2)
            {
                var key = words[i + 1][..1];
                if (words[i] == "a")
                {
                    steps.Add(MicroOperation.Append(key, words[i + 1][1..]));
                }
                else if (i + 2 < words.Length && char.IsDigit(words[i + 2][0]))
                {
                    steps.Add(MicroOperation.Read(key, words[i + 2].Split(',')));
                    i++;
                }
                else
                {
                    steps.Add(MicroOperation.Read(key, []));
                }
            }
            return steps;
        }
    }
}
