namespace RaftKv.Hosting;

/// <summary>The token of a client is not valid, or does not allow the request. The request had no effect.</summary>
public sealed class ClientAccessException : RaftKvException
{
    internal ClientAccessException(string message)
        : base(message)
    {
    }
}
