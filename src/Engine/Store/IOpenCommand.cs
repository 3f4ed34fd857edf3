namespace RaftKv.Engine.Store;

/// <summary>
/// A command between whose slices other groups use the store. Until it is disposed, the addresses of the records that the command has seen
/// stay valid, and its changes can be undone. No checkpoint may begin meanwhile.
/// </summary>
public interface IOpenCommand : IDisposable
{
    /// <summary>Runs the upkeep for the writes of one slice, which would otherwise be due all at once when the entry is complete.</summary>
    void OnSliceEnded();
}
