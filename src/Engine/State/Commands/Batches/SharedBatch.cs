namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// A batch of independent commands that share an entry only to save work. It takes effect if each of them succeeds at once, under the quota that it
/// would have alone. Otherwise it ends as <see cref="ResultStatus.Cancelled"/>, and its sender repeats the commands one by one.
/// </summary>
public static class SharedBatch
{
    /// <summary>First feature level with such batches.</summary>
    public const int Level = 6;

    internal const byte Flags = BatchCommand.AllOrNothingFlag | 2;
}
