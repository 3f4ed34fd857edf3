using System.Net.Security;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// The TLS handshake of one client, at any port. Its keys take milliseconds of processor time, so each step waits for a turn and runs on the
/// thread pool. The port passes its reads of encrypted bytes through <see cref="PaceAsync"/>, and disposes this object after the handshake.
/// </summary>
/// <remarks>Invariant: a handshake that waits for its client holds no turn (TlsHandshakeTests).</remarks>
/// <param name="turns">The turns of a test; null for those of the process.</param>
internal sealed class TlsHandshake(SemaphoreSlim? turns = null) : IDisposable
{
    /// <summary>Half of the processors, so that clients that connect in large numbers leave time for requests.</summary>
    private static readonly SemaphoreSlim TurnsOfProcess = new(Math.Max(1, Environment.ProcessorCount / 2));

    private bool _hasTurn;

    /// <summary>The connection's place, which learns that its client has begun; null without an admission.</summary>
    public ClientAdmission.Place? Place { get; init; }

    public bool HasEnded { get; private set; }

    private SemaphoreSlim Turns => turns ?? TurnsOfProcess;

    /// <summary>Returns the options of all ports. A renegotiation would be a handshake without a turn.</summary>
    public static SslServerAuthenticationOptions OptionsFor(SslStreamCertificateContext certificate) =>
        new() { ServerCertificateContext = certificate, AllowRenegotiation = false };

    /// <summary>Returns the result of a read when the handshake may process it.</summary>
    public ValueTask<T> PaceAsync<T>(ValueTask<T> read) => HasEnded || (_hasTurn && read.IsCompleted) ? read : AwaitTurnAsync(read);

    public void Dispose()
    {
        HasEnded = true;
        EndTurn();
    }

    private async ValueTask<T> AwaitTurnAsync<T>(ValueTask<T> read)
    {
        EndTurn();
        var result = await read.ConfigureAwait(false);
        Place?.HasBegunHandshake = true;
        // The read may have ended on the thread of a shard.
        await Turns.WaitAsync().ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        _hasTurn = true;
        return result;
    }

    private void EndTurn()
    {
        if (_hasTurn)
            Turns.Release();
        _hasTurn = false;
    }
}
