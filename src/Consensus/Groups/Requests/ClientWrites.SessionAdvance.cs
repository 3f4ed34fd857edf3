using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Groups.Requests;

internal sealed partial class ClientWrites
{
    /// <summary>Moves the window of the session to this node's latest sequence number, with a command that changes no data.</summary>
    /// <remarks>
    /// Writes that wait or time out use up numbers that the group never sees. The group takes a question for a number that is more than half a
    /// window ahead for a mistake, so the outcome of such a write could not be asked for.
    /// </remarks>
    private sealed class SessionAdvance(ClientWrites owner) : Operation
    {
        /// <summary>Usual nanoseconds after which the command counts as lost.</summary>
        private const long Timeout = 5_000_000_000;

        public void Begin(ulong target)
        {
            if (ListNode.List is not null)
                return;
            Route = new PartitionRoute(owner._group.Group, 0);
            Status = OperationStatus.Pending;
            Deadline = owner._group.Now + owner._group.Configuration.OverdueAfter(Timeout);
            Command.Clear();
            // Any answer about this unused number will do: the session records the identity of the question.
            ResolveOutcomeCommand.Encode(Command, owner._session, ++owner._lastSequence);
            owner._highestSent = ++owner._lastSequence;
            CommandEnvelope.SetIdentity(Command.WritableSpan, owner._session, owner._lastSequence, 1);
            owner.EnqueueWrite(this);
            if (Status == OperationStatus.Pending)
                owner.Send(this, target);
        }

        protected internal override void OnCompleted()
        {
            if (Status == OperationStatus.Completed && CommandEnvelope.Session(Command.Span) == owner._session)
                owner._highestApplied = CommandEnvelope.Sequence(Command.Span);
        }
    }
}
