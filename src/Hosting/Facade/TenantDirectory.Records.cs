using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Tenants;

/// <content>Record sets that are declared for all tenants.</content>
public sealed partial class TenantDirectory
{
    /// <summary>A client with the token of one tenant cannot follow the directory, and reads its tenant's definitions at this interval.</summary>
    private static readonly TimeSpan OwnTenantInterval = TimeSpan.FromSeconds(5);

    /// <summary>The tenant as which a client without data logs in; null in a node.</summary>
    internal string? OwnTenant { get; init; }

    private RecordSchemas? Schemas => Parts.Clients.Context is { } context ? RecordSchemas.Of(context) : null;

    /// <summary>Declares a record set for all present and future tenants. In a host, use <c>AddRaftKvRecords</c> instead.</summary>
    /// <remarks>
    /// This node or client builds the indexes in the background: now, for each new tenant, and after a restore or a flush. A call that needs
    /// an index waits for it within its timeout. No put gives a record a new value while its declared unique index is missing.
    /// </remarks>
    /// <param name="prefix">Text that precedes the key of each record, such as <c>member/</c>.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    /// <param name="configure">Declares the indexes and rewrites.</param>
    /// <returns>An object that ends the declaration before the node or client stops. The stored indexes stay.</returns>
    /// <exception cref="ArgumentException">The prefix or an index is not allowed.</exception>
    public IDisposable DeclareRecords<T>(string prefix, JsonTypeInfo<T> type, Action<RecordSetBuilder<T>>? configure = null)
    {
        var declaration = new Declaration(this, RecordSetBuilder<T>.Build(prefix, type, configure));
        declaration.Start();
        return declaration;
    }

    private async Task<QuotaUse[]> ReadQuotasAsync(string name, CancellationToken cancellationToken)
    {
        if (name == TenantRecord.Default)
            return [];
        var tenant = await DescribeAsync(name, cancellationToken).ConfigureAwait(false);
        return [new(TenantQuota.Keys, tenant.Keys, tenant.Settings.MaxKeys), new(TenantQuota.Bytes, tenant.Bytes, tenant.Settings.MaxBytes)];
    }

    private async Task KeepAsync(DeclaredSet set)
    {
        await Parts.Clients.Restored.WaitAsync(set.Stopping).ConfigureAwait(false);
        var feed = Follow(set.Keys.Definitions, isPrefix: false, set.Stopping);
        await new SchemaKeeper(set, Context, name => Open(name).Client).RunAsync(async () => (await feed().ConfigureAwait(false)).Names)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Returns a function that waits briefly for the next tenants in which a key may have changed. It begins with all tenants.</summary>
    private Func<Task<ChangedTenants>> Follow(byte[] key, bool isPrefix, CancellationToken stop)
    {
        var (position, isAdministrator, hasListedOwn) = (0L, OwnTenant is null, false);
        return async () =>
        {
            if (!isAdministrator)
            {
                if (hasListedOwn)
                    await Context.Clock.DelayAsync(OwnTenantInterval, stop).ConfigureAwait(false);
                (isAdministrator, hasListedOwn) = (await IsAdministratorAsync(stop).ConfigureAwait(false), true);
                return new([OwnTenant!], position, null);
            }

            var changed = await Parts.Feeds.ReadAsync(key, position, stop, isPrefix).ConfigureAwait(false);
            position = changed.Position;
            return changed;
        };
    }

    private async Task<bool> IsAdministratorAsync(CancellationToken cancellationToken)
    {
        try
        {
            await ListMovesAsync(cancellationToken).CountAsync(cancellationToken).ConfigureAwait(false);
            return Context.IsAdministrator = true;
        }
        catch (ClientAccessException)
        {
            return false;
        }
    }

    /// <summary>A declaration holds for calls from its creation on. Its work in the background begins with <see cref="Start"/>.</summary>
    internal sealed class Declaration : IDisposable
    {
        private readonly TenantDirectory _tenants;
        private readonly DeclaredSet _set;
        private CancellationTokenSource? _stop;

        public Declaration(TenantDirectory tenants, DeclaredSet set)
        {
            _stop = CancellationTokenSource.CreateLinkedTokenSource(tenants.Context.Stopping);
            (_tenants, _set) = (tenants, set with { Stopping = _stop.Token });
            tenants.Schemas!.Declare(_set);
        }

        public void Start() => Ambient.Post(set => _ = _tenants.KeepAsync(set), _set);

        public void Dispose()
        {
            using var stop = Interlocked.Exchange(ref _stop, null);
            _tenants.Schemas!.Withdraw(_set);
            stop?.Cancel();
        }
    }
}
