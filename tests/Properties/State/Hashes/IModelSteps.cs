namespace RaftKv.Tests.Properties.State.Hashes;

/// <summary>Draws the commands of a kind of collection that <see cref="HashModel"/> can represent.</summary>
internal interface IModelSteps
{
    /// <summary>Draws a command on some of the keys.</summary>
    HashStep Next(IReadOnlyList<string> keys, long time);

    /// <summary>Draws commands on two keys.</summary>
    List<HashStep> NextTransaction(string[] keys, long time);

    HashStep NextRead(string key);

    HashStep ReadAll(string key);
}
