namespace RaftKv.Tests.Properties.Consensus.Transactions;

/// <summary>Possible steps; <see cref="CommitModel.Describe"/> explains them.</summary>
internal enum CommitStepKind : byte
{
    Prepare,
    HearAllYes,
    HearNo,
    HearUnmet,
    GiveUp,
    AskHomeToAbort,
    CommitHome,
    Abort,
    Commit,
    Settle,
    SettleHome,
    ForgetDecision,
    ForgetSession,
    Plain,
    ReadOnlyRead,
    ReadOnlyCheck,
    ReadOnlyReadAgain,
}

/// <summary>One step; <paramref name="Where"/> is a group, a key or a single operation.</summary>
internal readonly record struct CommitStep(CommitStepKind Kind, byte Transaction, byte Where);

/// <summary>
/// The commit protocol for transactions over several groups, as all steps that are possible in a scenario.
/// Only the groups have memory, and the coordinator until it stops. A step is possible if some node can have
/// had a reason for it. Coordinators stop by taking no further step. A recovery starts at any time and any
/// number of times. A message that once had a reason arrives at any later time, several times, or never. No
/// clock is needed, because a deadline may pass at any moment.
/// An operation starts with its first effect and ends with the first possible answer: that is the strictest
/// case for the order in real time.
/// </summary>
/// <remarks>
/// The parts of the model, and their code:
/// <c>CommitGroups.Prepare</c>, <c>Participant.Vote</c>: <c>PrepareTransactionCommand</c>.
/// <c>CommitGroups.Settle</c>: <c>SettleTransactionCommand</c>.
/// <c>FinishAtHome</c>, <c>FinishElsewhere</c>: <c>EndTransactionsCommand</c>, <c>PreparedTransactions.End</c>.
/// <c>DecisionRecord</c>, <c>ForgetDecision</c>: <c>PreparedTransactions.Committed</c>, <c>TransactionRecovery</c>.
/// <c>GiveUp</c>, <c>NothingButAborting</c>: <c>TransactionCoordinator.OnUnknown</c>.
/// </remarks>
internal sealed class CommitModel : IStateModel<CommitState, CommitStep>
{
    private readonly CommitScenario _scenario;
    private readonly CommitFlaw _flaw;
    private readonly CommitGroups _groups;
    private readonly SerialOrder _order;

    public CommitModel(CommitScenario scenario, CommitFlaw flaw = CommitFlaw.None)
    {
        (_scenario, _flaw) = (scenario, flaw);
        _groups = new CommitGroups(scenario, flaw);
        _order = new SerialOrder(scenario, _groups);
    }

    public CommitState Initial
    {
        get
        {
            var state = default(CommitState);
            for (var key = 0; key < _scenario.GroupOfKey.Length; key++)
                state.Values[key] = CommitGroups.First;
            return state;
        }
    }

    public static byte PlainValue(int operation) => (byte)(CommitState.Most + 1 + operation);

    public void AddNext(in CommitState state, List<(CommitStep Step, CommitState After)> next)
    {
        for (var transaction = 0; transaction < _scenario.Transactions.Length; transaction++)
        {
            AddCoordinator(state, transaction, next);
            if (state.Told[transaction] == Told.NotAsked)
                continue;
            for (var group = 0; group < _scenario.Groups; group++)
            {
                if (_groups.TakesPart(transaction, group))
                    AddGroup(state, transaction, group, next);
            }
        }

        AddPlain(state, next);
        AddReadOnly(state, next);
    }

    /// <summary>
    /// Runs a recovery of all transactions without lost messages, and checks the result. This happens in every
    /// reachable state, so it also finds a wrong end that needs further steps.
    /// </summary>
    public string? Violation(in CommitState state)
    {
        var end = state;
        Recover(ref end);
        var operations = (end.PlainDone << CommitState.Most) | (IsReadOnlyDone(end) ? 1 << (CommitState.MostOperations - 1) : 0);
        for (var transaction = 0; transaction < _scenario.Transactions.Length; transaction++)
        {
            var (committed, all) = (false, true);
            for (var group = 0; group < _scenario.Groups; group++)
            {
                if (!_groups.TakesPart(transaction, group))
                    continue;
                var participant = CommitGroups.At(ref end, transaction, group);
                if (participant.IsPrepared)
                    return $"{Name(transaction)} holds locks in group {Group(group)} for ever";
                committed |= participant.Ending == Ending.Committed;
                all &= participant.Ending == Ending.Committed;
            }

            if (committed && !all)
                return $"{Name(transaction)} is committed in some groups and not in others";
            if (end.Told[transaction] == Told.Committed && !committed)
                return $"{Name(transaction)} was answered with committed, and is not";
            if (end.Told[transaction] is Told.Aborted or Told.Unmet && committed)
                return $"{Name(transaction)} was answered with aborted, and is committed";
            if (committed || end.Told[transaction] == Told.Unmet)
                operations |= 1 << transaction;
        }

        return _order.Exists(end, operations) ? null : "what the callers saw fits no order of their operations";
    }

    public string Describe(CommitStep step, in CommitState before, in CommitState after)
    {
        var (state, t) = (after, Name(step.Transaction));
        var (group, told) = (Group(step.Where), after.Told[step.Transaction]);
        return step.Kind switch
        {
            CommitStepKind.Prepare => $"{group}: Prepare({t}): {CommitGroups.At(ref state, step.Transaction, step.Where).Vote}",
            CommitStepKind.HearAllYes or CommitStepKind.HearNo or CommitStepKind.HearUnmet =>
                $"the coordinator of {t} has the answers: tells the caller {told}",
            CommitStepKind.GiveUp => $"the coordinator of {t} waits no longer for an answer, "
                + (told == Told.Aborted ? "tells the caller Aborted" : "and sends an abort to the home"),
            CommitStepKind.AskHomeToAbort => $"{group}: Finish({t}, abort), as its coordinator asks: tells the caller {told}",
            CommitStepKind.CommitHome => $"{group}: Finish({t}, commit) at the home",
            CommitStepKind.Abort => $"{group}: Finish({t}, abort)",
            CommitStepKind.Commit => $"{group}: Finish({t}, commit)",
            CommitStepKind.Settle =>
                $"{group}: Settle({t}), for the home: {(CommitGroups.At(ref state, step.Transaction, step.Where).IsPrepared ? "prepared" : "none")}",
            CommitStepKind.SettleHome =>
                $"{Group(_scenario.Transactions[step.Transaction].Home)}: Settle({t}) at the home, for {group}, which goes by the answer",
            CommitStepKind.ForgetDecision => $"{group}: Forget({t})",
            CommitStepKind.ForgetSession => $"{group}: the session forgets {t}",
            CommitStepKind.Plain when _scenario.Plain[step.Where].IsWrite =>
                $"plain write of {Key(_scenario.Plain[step.Where].Key)} = {PlainValue(step.Where)}",
            CommitStepKind.Plain => $"plain read of {Key(_scenario.Plain[step.Where].Key)} = {after.PlainRead[step.Where]}",
            CommitStepKind.ReadOnlyReadAgain => $"read-only transaction: {group} has changed, and is read again",
            CommitStepKind.ReadOnlyRead => $"read-only transaction, first pass: {Key(step.Where)} = {after.ReadOnlyRead[step.Where]}",
            _ => $"read-only transaction, second pass: nothing has changed in {group}",
        };
    }

    private static string Name(int transaction) => $"T{transaction + 1}";

    private static string Group(int group) => $"g{group + 1}";

    private static string Key(int key) => "xyz".Substring(key, 1);

    private bool HasVotedFor(Settled answer) =>
        answer == Settled.Prepared || (answer == Settled.Committed && _flaw != CommitFlaw.CommittedGroupMeansNo);

    private bool IsReadOnlyDone(in CommitState state)
    {
        if (_scenario.ReadOnly == 0 || state.KeysRead != _scenario.ReadOnly)
            return false;
        for (var group = 0; group < _scenario.Groups && _flaw != CommitFlaw.ReadOnlyHasOnePass; group++)
        {
            if (_groups.KeysIn(group, _scenario.ReadOnly) != 0 && (state.GroupsChecked & (1 << group)) == 0)
                return false;
        }

        return true;
    }

    /// <summary>All operations that are answered.</summary>
    private byte Answered(in CommitState state)
    {
        var answered = (state.PlainDone << CommitState.Most) | (IsReadOnlyDone(state) ? 1 << (CommitState.MostOperations - 1) : 0);
        for (var transaction = 0; transaction < _scenario.Transactions.Length; transaction++)
        {
            if (state.Told[transaction] is Told.Committed or Told.Unmet)
                answered |= 1 << transaction;
        }

        return (byte)answered;
    }

    private void AddCoordinator(in CommitState state, int transaction, List<(CommitStep Step, CommitState After)> next)
    {
        var shape = _scenario.Transactions[transaction];
        var copy = state;
        var told = state.Told[transaction];
        var (all, no, unmet, forgotten) = (true, false, false, false);
        for (var group = 0; group < _scenario.Groups; group++)
        {
            if (!_groups.TakesPart(transaction, group))
                continue;
            var participant = CommitGroups.At(ref copy, transaction, group);
            all &= participant.Vote == Vote.Yes;
            no |= participant.Vote == Vote.No;
            unmet |= participant.Vote == Vote.Unmet;
            forgotten |= participant.IsForgotten;
            if (told == Told.NotAsked)
            {
                var begun = state;
                begun.Told[transaction] = Told.Nothing;
                begun.Before[transaction] = Answered(state);
                _groups.Prepare(ref begun, transaction, group);
                next.Add((Step(CommitStepKind.Prepare, group), begun));
            }
        }

        if (told is Told.Nothing or Told.NothingButAborting)
        {
            if (all && (told == Told.Nothing || _flaw == CommitFlaw.LateVoteCounts))
                next.Add((Step(CommitStepKind.HearAllYes, 0), Tell(state, Told.Committed)));
            if (no || (forgotten && _flaw == CommitFlaw.UnknownSessionMeansNo))
                next.Add((Step(CommitStepKind.HearNo, 0), Tell(state, Told.Aborted)));
            if (unmet)
                next.Add((Step(CommitStepKind.HearUnmet, 0), Tell(state, Told.Unmet)));
        }

        if (told == Told.Nothing)
        {
            // An answer may be lost even if all groups have voted.
            var aborting = Tell(state, _flaw == CommitFlaw.SilenceMeansNo ? Told.Aborted : Told.NothingButAborting);
            CommitGroups.At(ref aborting, transaction, shape.Home).AbortIsUnderWay = true;
            next.Add((Step(CommitStepKind.GiveUp, 0), aborting));
        }
        else if (told == Told.NothingButAborting)
        {
            var asked = state;
            var answer = _groups.FinishAtHome(ref asked, transaction, false);
            next.Add((Step(CommitStepKind.AskHomeToAbort, shape.Home), Tell(asked, answer switch
            {
                HomeAnswer.Committed => Told.Committed,
                HomeAnswer.Aborted => Told.Aborted,
                _ => Told.Unknown,
            })));
        }

        CommitStep Step(CommitStepKind kind, int group) => new(kind, (byte)transaction, (byte)group);

        CommitState Tell(CommitState after, Told what)
        {
            after.Told[transaction] = what;
            for (var group = 0; group < _scenario.Groups && what is Told.Aborted or Told.Unmet; group++)
                CommitGroups.At(ref after, transaction, group).AbortIsUnderWay |= _groups.TakesPart(transaction, group);
            return after;
        }
    }

    private void AddGroup(in CommitState state, int transaction, int group, List<(CommitStep Step, CommitState After)> next)
    {
        var home = _scenario.Transactions[transaction].Home;
        var after = state;
        ref var participant = ref CommitGroups.At(ref after, transaction, group);
        _groups.Prepare(ref after, transaction, group);
        Add(CommitStepKind.Prepare, ref after, state);

        if (_scenario.SessionsForget)
        {
            participant.IsForgotten = true;
            Add(CommitStepKind.ForgetSession, ref after, state);
        }

        if (participant.AbortIsUnderWay)
        {
            if (group == home)
                _groups.FinishAtHome(ref after, transaction, false);
            else
                _groups.FinishElsewhere(ref after, transaction, group, false);
            Add(CommitStepKind.Abort, ref after, state);
        }

        if (group == home)
            AddHome(state, transaction, next);
        else
            AddOther(state, transaction, group, next);

        void Add(CommitStepKind kind, ref CommitState after, in CommitState state)
        {
            next.Add((new CommitStep(kind, (byte)transaction, (byte)group), after));
            after = state;
        }
    }

    private void AddHome(in CommitState state, int transaction, List<(CommitStep Step, CommitState After)> next)
    {
        var home = _scenario.Transactions[transaction].Home;
        var after = state;
        var wasPrepared = CommitGroups.At(ref after, transaction, home).Vote == Vote.Yes;
        var (allSeen, allEnded) = (true, true);
        for (var group = 0; group < _scenario.Groups; group++)
        {
            if (group == home || !_groups.TakesPart(transaction, group))
                continue;
            allSeen &= CommitGroups.At(ref after, transaction, group).WasSeenPrepared;
            allEnded &= !CommitGroups.At(ref after, transaction, group).IsPrepared;
        }

        if (state.Told[transaction] == Told.Committed || (wasPrepared && (allSeen || _flaw == CommitFlaw.RecoveryCommitsUnasked)))
        {
            _groups.FinishAtHome(ref after, transaction, true);
            next.Add((new CommitStep(CommitStepKind.CommitHome, (byte)transaction, (byte)home), after));
            after = state;
        }

        if (wasPrepared && _flaw == CommitFlaw.RecoveryAbortsUnasked)
        {
            _groups.FinishAtHome(ref after, transaction, false);
            next.Add((new CommitStep(CommitStepKind.Abort, (byte)transaction, (byte)home), after));
            after = state;
        }

        if (state.Records[transaction] == DecisionRecord.Kept && (allEnded || _flaw == CommitFlaw.HomeForgetsEarly))
        {
            after.Records[transaction] = DecisionRecord.Forgotten;
            next.Add((new CommitStep(CommitStepKind.ForgetDecision, (byte)transaction, (byte)home), after));
        }
    }

    private void AddOther(in CommitState state, int transaction, int group, List<(CommitStep Step, CommitState After)> next)
    {
        var home = _scenario.Transactions[transaction].Home;
        var after = state;
        if (state.Records[transaction] != DecisionRecord.None || state.Told[transaction] == Told.Committed)
        {
            _groups.FinishElsewhere(ref after, transaction, group, true);
            next.Add((new CommitStep(CommitStepKind.Commit, (byte)transaction, (byte)group), after));
            after = state;
        }

        if (CommitGroups.At(ref after, transaction, home).Vote == Vote.Yes)
        {
            if (HasVotedFor(_groups.Settle(ref after, transaction, group)))
                CommitGroups.At(ref after, transaction, group).WasSeenPrepared = true;
            else
                CommitGroups.At(ref after, transaction, home).AbortIsUnderWay = true;
            next.Add((new CommitStep(CommitStepKind.Settle, (byte)transaction, (byte)group), after));
            after = state;
        }

        if (CommitGroups.At(ref after, transaction, group).IsRemembered
            && (!CommitGroups.At(ref after, transaction, home).IsPrepared || _flaw == CommitFlaw.GroupForgetsBeforeHome))
        {
            CommitGroups.At(ref after, transaction, group).IsRemembered = false;
            next.Add((new CommitStep(CommitStepKind.ForgetDecision, (byte)transaction, (byte)group), after));
            after = state;
        }

        if (CommitGroups.At(ref after, transaction, group).Vote == Vote.Yes)
        {
            var answer = _groups.Settle(ref after, transaction, home);
            if (answer == Settled.None || (answer == Settled.Prepared && _flaw == CommitFlaw.PreparedHomeMeansAborted))
                CommitGroups.At(ref after, transaction, group).AbortIsUnderWay = true;
            next.Add((new CommitStep(CommitStepKind.SettleHome, (byte)transaction, (byte)group), after));
        }
    }

    private void AddPlain(in CommitState state, List<(CommitStep Step, CommitState After)> next)
    {
        for (var i = 0; i < _scenario.Plain.Length; i++)
        {
            var (key, isWrite) = _scenario.Plain[i];
            var after = state;
            if ((state.PlainDone & (1 << i)) != 0)
                continue;
            var waits = isWrite && _flaw != CommitFlaw.WriteIgnoresSharedLocks
                ? _groups.IsLocked(ref after, key) : _groups.IsLockedExclusively(ref after, key);
            if (waits && (isWrite || _flaw != CommitFlaw.ReadIgnoresLocks))
                continue;
            after.Before[CommitState.Most + i] = Answered(state);
            after.PlainDone |= (byte)(1 << i);
            if (isWrite)
                _groups.Write(ref after, key, PlainValue(i));
            else
                after.PlainRead[i] = state.Values[key];
            next.Add((new CommitStep(CommitStepKind.Plain, 0, (byte)i), after));
        }
    }

    /// <summary>A group that has changed is read again, and then all groups have to be unchanged.</summary>
    private void AddReadOnly(in CommitState state, List<(CommitStep Step, CommitState After)> next)
    {
        var after = state;
        for (var key = 0; key < _scenario.GroupOfKey.Length; key++)
        {
            if ((_scenario.ReadOnly & ~state.KeysRead & (1 << key)) == 0 || _groups.IsLockedExclusively(ref after, key))
                continue;
            if (state.KeysRead == 0)
                after.Before[CommitState.MostOperations - 1] = Answered(state);
            after.KeysRead |= (byte)(1 << key);
            after.ReadOnlyRead[key] = state.Values[key];
            next.Add((new CommitStep(CommitStepKind.ReadOnlyRead, 0, (byte)key), after));
            after = state;
        }

        for (var group = 0; group < _scenario.Groups && state.KeysRead == _scenario.ReadOnly; group++)
        {
            var keys = _groups.KeysIn(group, _scenario.ReadOnly);
            if (keys == 0 || IsReadOnlyDone(state))
                continue;
            var isLocked = false;
            for (var key = 0; key < _scenario.GroupOfKey.Length; key++)
                isLocked |= (keys & (1 << key)) != 0 && _groups.IsLockedExclusively(ref after, key);
            if (isLocked && _flaw != CommitFlaw.SecondPassIgnoresLocks)
                continue;
            if ((state.KeysChanged & keys) != 0)
            {
                for (var key = 0; key < _scenario.GroupOfKey.Length; key++)
                    after.ReadOnlyRead[key] = (keys & (1 << key)) != 0 ? state.Values[key] : state.ReadOnlyRead[key];
                after.KeysChanged &= (byte)~keys;
                after.GroupsChecked = (byte)(_flaw == CommitFlaw.CheckOutlivesReading ? state.GroupsChecked & ~(1 << group) : 0);
                next.Add((new CommitStep(CommitStepKind.ReadOnlyReadAgain, 0, (byte)group), after));
                after = state;
                continue;
            }

            if ((state.GroupsChecked & (1 << group)) != 0)
                continue;
            after.GroupsChecked |= (byte)(1 << group);
            next.Add((new CommitStep(CommitStepKind.ReadOnlyCheck, 0, (byte)group), after));
            after = state;
        }
    }

    /// <summary>The recovery by the groups' leaders without lost messages.</summary>
    private void Recover(ref CommitState state)
    {
        for (var transaction = 0; transaction < _scenario.Transactions.Length; transaction++)
        {
            var home = _scenario.Transactions[transaction].Home;
            if (CommitGroups.At(ref state, transaction, home).IsPrepared)
            {
                var commit = true;
                for (var group = 0; group < _scenario.Groups; group++)
                    commit &= group == home || !_groups.TakesPart(transaction, group) || HasVotedFor(_groups.Settle(ref state, transaction, group));
                _groups.FinishAtHome(ref state, transaction, commit);
            }

            for (var group = 0; group < _scenario.Groups; group++)
            {
                if (group != home && CommitGroups.At(ref state, transaction, group).IsPrepared)
                    _groups.FinishElsewhere(ref state, transaction, group, _groups.Settle(ref state, transaction, home) == Settled.Committed);
            }
        }
    }
}
