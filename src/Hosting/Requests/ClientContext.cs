using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.StoredTypes;

namespace RaftKv.Hosting.Requests;

/// <summary>What the clients of all tenants of an application share. Thread-safe.</summary>
internal sealed class ClientContext(ClientClock clock)
{
    private readonly Dictionary<Type, object> _shared = [];
    private readonly ConditionalWeakTable<JsonTypeInfo, object> _serializers = [];

    public ClientClock Clock => clock;

    /// <summary>Name of the node or the client.</summary>
    public string InstanceName { get; init; } = Environment.MachineName;

    /// <summary>True in a client without data.</summary>
    public bool IsRemote { get; init; }

    /// <summary>True if a client without data has found out that it has the administrator's access token.</summary>
    public bool IsAdministrator { get; set; }

    /// <summary>Returns the id of the cluster. It is valid after the first answer to a request.</summary>
    public Func<ulong> ReadClusterId { get; set; } = static () => 0;

    /// <summary>Lets a client without data read the record of a tenant; otherwise null.</summary>
    public Func<TenantClient, string, CancellationToken, Task<TenantRecord?>>? ReadTenant { get; init; }

    /// <summary>The limits of the node to which a client without data has connected last; otherwise null.</summary>
    public CommandLimits? ReportedLimits { get; set; }

    /// <summary>Null if callers do not wait for a feature level.</summary>
    public LevelGate? Level { get; init; }

    /// <summary>Null if custom commands are sent without a check.</summary>
    public IAnnouncedCommands? Commands { get; init; }

    /// <summary>Null if calls are not measured.</summary>
    public RequestMetrics? Metrics { get; init; }

    /// <summary>Fires when background work has to end.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>Logger of background work. Set at the start.</summary>
    public ILogger Logger { get; set => TypeWarnings.SetLogger(field = value); } = NullLogger.Instance;

    public TypeWarnings TypeWarnings { get; } = new();

    /// <summary>Prefixes of the record sets whose guard has refused a write in any tenant. They write with their own kinds from then on.</summary>
    public ConcurrentDictionary<string, bool> GuardedSets { get; } = [];

    public ServiceProblems Problems { get; } = new(clock.Application);

    /// <summary>Returns the serializer of a type. The first call for a type warns if its values would lose data.</summary>
    public IValueSerializer<T> SerializerOf<T>(JsonTypeInfo<T> type)
    {
        ArgumentNullException.ThrowIfNull(type);
        return (JsonValueSerializer<T>)_serializers.GetOrAdd(
            type, static (info, warnings) => new JsonValueSerializer<T>((JsonTypeInfo<T>)info, warnings), TypeWarnings);
    }

    /// <summary>Returns the one object of a type that serves all tenants, such as the renewer of locks. The first call creates it.</summary>
    public T Share<T>(Func<T> create)
        where T : class
    {
        lock (_shared)
        {
            if (!_shared.TryGetValue(typeof(T), out var shared))
            {
                shared = create();
                _shared.Add(typeof(T), shared);
            }

            return (T)shared;
        }
    }
}
