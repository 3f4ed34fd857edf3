using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>One model describes a queue at feature level 3, during its conversion, and at the later levels.</summary>
public sealed class QueueModelTests : IDisposable
{
    private const int Steps = 700;

    private readonly CommandDriver _group = new();
    private readonly List<Message> _messages = [];
    private readonly List<(Message Message, ulong Token)> _deliveries = [];
    private Random _random = null!;
    private int _added;
    private long _wallLead;

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(1, Steps)]
    [InlineData(2, 0)]
    [InlineData(3, 0)]
    [InlineData(4, 30)]
    [InlineData(5, 150)]
    [InlineData(6, 400)]
    [InlineData(7, 0, 5)]
    [InlineData(8, 0, 5)]
    [InlineData(9, 100, 5)]
    public void Random_commands_have_the_effects_of_a_model(int seed, int upgradeAt, int level = 4)
    {
        _random = new Random(seed);
        for (var step = 0; step < Steps; step++)
        {
            if (step == 0 || step == upgradeAt)
                _group.Apply(into => SetFeatureLevelCommand.Encode(into, step == upgradeAt ? level : 3));
            _group.Time += _random.Next(3) == 0 ? _random.Next(40) : 0;
            RunCommand();
            if (_group.Machine.Level >= 5)
                RunReminderCommand();
            var wait = Ordered(isDead: false).Select(m => Math.Max(m.Due - _group.Time, 0)).FirstOrDefault(int.MaxValue);
            var peek = _group.Run(Peek);
            Assert.Equal((wait, Math.Max(wait - 7, 0)), (peek.Number, QueuePeekCommand.ReadWait(peek, _group.Time + 7)));
            Assert.Equal((Ordered(isDead: false).Count, Ordered(isDead: true).Count), (_group.CountMessages("q"), _group.CountMessages("d")));
            Assert.Equal(_messages.Count(m => m.HeldId != ""), _group.ReadHash("q:ids").Length);
            if (step % 10 == 0)
                CheckViews();
        }

        while (_messages.Count > 0)
        {
            _group.Time += 9 * Lease;
            ReviveInBoth(99);
            _deliveries.Clear();
            TakeInBoth(99, 99);
            _deliveries.ForEach(delivery => SettleInBoth(delivery, Settlement.Complete, 0));
        }

        Assert.Equal(0, _group.Run(CountCommand.Encode).Number);
    }

    private void RunCommand()
    {
        switch (_random.Next(14))
        {
            case < 3:
                var (add, isNew) = AddToModel();
                Assert.Equal(isNew ? 1 : 0, _group.Run(add).Number);
                break;
            case < 6:
                TakeInBoth(_random.Next(1, 9), _random.Next(1, 9));
                break;
            case 6 when _random.Next(3) == 0:
                ReviveInBoth(2);
                break;
            case 6 when _random.Next(2) == 0 && _group.Browse("q") is [_, ..] all:
                var (seen, moves) = (all[_random.Next(all.Count)], _random.Next(2) == 0);
                _group.Run(into => QueueRemoveCommand.Encode(into, "q"u8, moves ? "d"u8 : [], seen.Number, seen.State.Origin));
                var message = _messages.Single(m => m.Value == Text(seen.Value));
                Move(message);
                _messages.RemoveAll(m => m == message && !moves);
                break;
            case 7 when _deliveries.FindAll(d => d.Message.Token > d.Token && _messages.Contains(d.Message)) is [.., var late]:
                SettleInBoth(late, (Settlement)_random.Next(5), _random.Next(150));
                break;
            case 8 or 9 when _group.Machine.Level >= 4:
                ExchangeInBoth();
                break;
            case > 6 when _deliveries.Count > 0:
                SettleInBoth(PickDelivery(), (Settlement)_random.Next(5), _random.Next(150));
                break;
        }
    }

    private void RunReminderCommand()
    {
        var id = $"id{_random.Next(9)}";
        switch (_random.Next(8))
        {
            case < 3:
                var (value, wait, isNew) = ($"{_added++}", _random.Next(-50, 300), !_messages.Exists(m => m.HeldId == id));
                var date = QueuePostCommand.DelayUntil(_group.Time + _wallLead + wait);
                if (isNew)
                    _messages.Add(new Message(value, _group.Time) { HeldId = id, Due = _group.Time + Math.Max(wait, 0), HasDate = wait > 0 });
                Assert.Equal(isNew ? 1 : 0, _group.Run(Post(value, date, id, PostMode.Plain)).Number);
                break;
            case 3:
                Assert.Equal(_messages.RemoveAll(m => m.HeldId == id), _group.Run(Cancel(id)).Number);
                break;
            case 4:
                var lead = _random.Next(-200, 200);
                _group.Run(into => SetWallLeadCommand.Encode(into, lead));
                _messages.FindAll(m => m.WaitsForDate).ForEach(m => m.Due -= lead - _wallLead);
                _wallLead = lead;
                break;
        }
    }

    private void CheckViews()
    {
        foreach (var isDead in new[] { false, true })
        {
            Assert.Equal(
                Ordered(isDead).Select(m => (m.Value, m.Due, m.Attempts, m.Token, m.Error, m.AddedAt)),
                _group.Browse(isDead ? "d" : "q", _random.Next(1, 30))
                    .Select(b => (Text(b.Value), b.DueAt, b.State.Attempts, b.State.Token, Text(b.State.Error), b.State.Origin)));
        }

        var members = _group.Browse("q")
            .Zip(Ordered(isDead: false), (b, m) => (Number: Text(b.Number), Due: b.DueAt + (m.WaitsForDate ? DatedMessages.Base + _wallLead : 0)))
            .OrderBy(m => m.Due).ToList();
        var (skipped, from) = (_random.Next(members.Count), _group.Time - _random.Next(99));
        Assert.Equal(members[skipped..], _group.ReadMembers(MemberRange.All with { Start = skipped }));
        Assert.Equal(Enumerable.Reverse(members), _group.ReadMembers(MemberRange.All with { Descending = true }));
        Assert.Equal(members.OrderBy(m => m.Number, StringComparer.Ordinal), _group.ReadMembers(MemberRange.AllByMember));
        Assert.Equal(members.Where(m => m.Due >= from && m.Due <= from + Lease), _group.ReadMembers(MemberRange.ByScore(from, from + Lease)));
        var (due, list) = (Due(isDead: false), _group.Query(into => QueueListCommand.Encode(into, 0, "q"u8, false, [])));
        var page = new CommandResult(list).Scan;
        Assert.Equal(
            new QueueCounts(due.Count, Ordered(isDead: false).Count - due.Count, 0, due.Count == 0 ? 0 : _group.Time - due[0].Due),
            page.MoveNext() ? QueueCounts.Read(page.Value) : default(QueueCounts));
    }

    private List<Message> Ordered(bool isDead) => [.. _messages.Where(m => m.IsDead == isDead).OrderBy(m => m.Due)];

    private List<Message> Due(bool isDead) => Ordered(isDead).FindAll(m => m.Due <= _group.Time);

    private (Message Message, ulong Token) PickDelivery() => _deliveries[^_random.Next(1, Math.Min(_deliveries.Count, 8) + 1)];

    private void Move(Message m) => (m.IsDead, m.Attempts, m.Token, m.Due, m.HeldId) = (!m.IsDead, 0, 0, _group.Time, "");

    private (Action<PooledBuffer> Command, bool IsNew) AddToModel()
    {
        var (id, delay) = (_random.Next(2) == 0 ? "" : $"id{_random.Next(3)}", _random.Next(4) == 0 ? _random.Next(200) : 0);
        var value = $"{_added++}".PadRight(_random.Next(9) == 0 ? 1_500 : _random.Next(99));
        var isNew = id == "" || !_messages.Exists(m => m.HeldId == id);
        if (isNew)
            _messages.Add(new Message(value, _group.Time) { HeldId = id, Due = _group.Time + delay });
        return (Add(value, delay, id), isNew);
    }

    private void ReviveInBoth(int steps)
    {
        var revived = Due(isDead: true).Take(steps).ToList();
        Assert.Equal(revived.Count, QueueTakeCommand.ReadResult(_group.Run(Revive(steps))).Moved);
        revived.ForEach(Move);
    }

    private void ExchangeInBoth()
    {
        var ended = Enumerable.Range(0, _deliveries.Count == 0 ? 0 : _random.Next(9)).Select(_ => PickDelivery()).ToList();
        var expected = ended.ConvertAll(d => d.Message.Token == d.Token && _messages.Remove(d.Message));
        var added = Enumerable.Range(0, _random.Next(7)).Select(_ => AddToModel()).ToList();
        var (count, steps) = (_random.Next(9), _random.Next(1, 12));
        var result = _group.Run(Exchange(Take(count, steps), ended.Select(d => (d.Message.Number!, d.Token)), added.Select(a => a.Command)));
        CheckTake(count, steps, QueueExchangeCommand.ReadResult(result, out var answers).Messages);
        Assert.Equal([.. expected, .. added.Select(a => a.IsNew)], answers.Select(answer => answer == 1));
    }

    private void TakeInBoth(int count, int steps) => CheckTake(count, steps, QueueTakeCommand.ReadResult(_group.Run(Take(count, steps))).Messages);

    private void CheckTake(int count, int steps, List<TakenMessage> taken)
    {
        var expected = new List<Message>();
        foreach (var m in Due(isDead: false).Take(steps).TakeWhile(_ => expected.Count < count))
        {
            (m.HeldId, m.Error) = ("", m.Token == 0 ? m.Error : "late");
            if (m.Attempts >= 2)
            {
                Move(m);
                continue;
            }

            (m.Attempts, m.Token) = (m.Attempts + 1, _group.Index);
            expected.Add(m);
        }

        Assert.Equal(
            expected.Select(m => (m.Value, m.Attempts, m.Token, m.Error, m.AddedAt)),
            taken.Select(t => (Text(t.Value), t.State.Attempts, t.State.Token, Text(t.State.Error), t.State.AddedAt)));
        foreach (var (m, t) in expected.Zip(taken))
        {
            Assert.Equal(m.Number ??= Text(t.Number), Text(t.Number));
            m.Due = _group.Time + QueueLease.Of(Lease, t.Number, m.Attempts);
            _deliveries.Add((m, m.Token));
        }
    }

    private void SettleInBoth((Message Message, ulong Token) delivery, Settlement settlement, int time)
    {
        var (m, error) = (delivery.Message, settlement is Settlement.Retry or Settlement.DeadLetter ? $"e{time}" : "");
        var isValid = m.Token == delivery.Token && _messages.Contains(m);
        var result = _group.Run(Settle(settlement, m.Number!, delivery.Token, time, error));
        Assert.Equal(isValid || settlement == Settlement.Renew ? ResultStatus.Ok : ResultStatus.MessageLost, result.Status);
        Assert.Equal(isValid, result.Body is [1]);
        if (!isValid)
            return;
        m.Due = _group.Time + (settlement == Settlement.Renew ? QueueLease.Of(time, Bytes(m.Number!), m.Attempts) : time);
        (m.Error, m.Token) = (error == "" ? m.Error : error, settlement == Settlement.Renew ? m.Token : 0);
        m.Attempts -= settlement == Settlement.Release ? 1u : 0;
        if (settlement == Settlement.DeadLetter)
            Move(m);
        if (settlement == Settlement.Complete)
            _messages.Remove(m);
    }

    private sealed class Message(string value, long addedAt)
    {
        public string Value => value;

        public long AddedAt => addedAt;

        public string? Number { get; set; }

        public string HeldId { get; set; } = "";

        public string Error { get; set; } = "";

        public long Due { get; set; }

        public uint Attempts { get; set; }

        public ulong Token { get; set; }

        public bool IsDead { get; set; }

        public bool HasDate { get; init; }

        public bool WaitsForDate => HasDate && HeldId != "";
    }
}
