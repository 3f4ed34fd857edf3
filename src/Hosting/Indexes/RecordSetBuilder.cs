using System.Linq.Expressions;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting.Indexes;

/// <summary>Declares the indexes and rewrites of a record set, which RaftKv then keeps in each tenant. Not thread-safe.</summary>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed class RecordSetBuilder<T>
{
    private readonly JsonTypeInfo<T> _type;
    private readonly RecordShape _shape;
    private readonly List<WantedIndex> _indexes = [];
    private readonly SortedList<int, Func<RecordStore, RecordConversion>> _rewrites = [];
    private Func<string, bool>? _filter;
    private bool _isGuarded;

    private RecordSetBuilder(JsonTypeInfo<T> type) => (_type, _shape) = (type, RecordShape.Of(type));

    /// <summary>Declares an index that allows equal values, and distinguishes upper from lower case.</summary>
    public RecordSetBuilder<T> Index(string name, params Expression<Func<T, object?>>[] properties) => Index(name, default(IndexOptions), properties);

    /// <summary>Declares an index.</summary>
    /// <param name="name">Name of the index, 1 to 100 characters. A set has up to 64 indexes.</param>
    /// <param name="options">Options of the index. Its progress reports the builds of all tenants, from several threads.</param>
    /// <param name="properties">1 to 16 properties, such as <c>t => t.Address.City</c>. One of them can be a list: <c>t => t.Tags</c> or
    /// <c>t => t.Lines.Select(line => line.Sku)</c>.</param>
    /// <exception cref="ArgumentException">The name is taken, or a lambda does not name a stored property.</exception>
    [OverloadResolutionPriority(1)]
    public RecordSetBuilder<T> Index(string name, IndexOptions options, params Expression<Func<T, object?>>[] properties)
    {
        ArgumentNullException.ThrowIfNull(properties);
        var index = IndexDefinition.Create(name, [.. properties.Select(property => _shape.FieldOf(PropertyPath.Parse(_type, property)))], options);
        if (_indexes.Count == IndexBuilder.MaxIndexes || _indexes.Exists(other => other.Definition.Name == name))
            throw new ArgumentException($"A set has up to {IndexBuilder.MaxIndexes} indexes, each with its own name. {name} is one too many.");
        _indexes.Add(new(index, _shape, options.Progress));
        return this;
    }

    /// <summary>Declares a <see cref="RecordSet{T}.RewriteAsync"/> for each tenant. Rewrites run in the order of their versions.</summary>
    /// <remarks>A set with a rewrite also stores a record again if an older program writes it in a form that a declared index misses.</remarks>
    /// <param name="version">A positive number that no other rewrite of the set has had.</param>
    /// <param name="convert">Returns the new record. It also gets records that have the new form already, and must have no side effects.</param>
    /// <exception cref="ArgumentException">The version is taken, or not positive.</exception>
    public RecordSetBuilder<T> Rewrite(int version, Func<T, T> convert)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(version);
        ArgumentNullException.ThrowIfNull(convert);
        return _rewrites.TryAdd(version, Bind(convert)) ? this
            : throw new ArgumentException($"The set has two rewrites with the version {version}.", nameof(version));
    }

    /// <summary>Declares a <see cref="RecordSet{T}.GuardAsync"/> for each tenant, which then refuses writes that bypass the set.</summary>
    /// <remarks>The guard is stored. It stays after the declaration has ended, until <see cref="RecordSet{T}.UnguardAsync"/>.</remarks>
    public RecordSetBuilder<T> Guard()
    {
        _isGuarded = true;
        return this;
    }

    /// <summary>Limits the declaration to some tenants. By default it holds for all.</summary>
    /// <param name="filter">Gets the name of a tenant. It is called often, and must always give a name the same answer.</param>
    public RecordSetBuilder<T> ForTenants(Func<string, bool> filter)
    {
        ArgumentNullException.ThrowIfNull(filter);
        _filter = filter;
        return this;
    }

    /// <summary>The argument of <see cref="ForTenants"/>; null for all tenants.</summary>
    internal Func<string, bool>? Filter => _filter;

    /// <summary>Declares an index on a text with a <see cref="UniqueRule"/>. For <paramref name="isOn"/>, see <see cref="WantedIndex"/>.</summary>
    internal RecordSetBuilder<T> IndexWithRule(
        string name, Func<bool?> isOn, Expression<Func<T, object?>> property, Expression<Func<T, object?>>? scope = null)
    {
        Index(name, property);
        _indexes[^1] = _indexes[^1] with { Rule = new(scope is null ? null : _shape.FieldOf(PropertyPath.Parse(_type, scope))), IsRuleOn = isOn };
        return this;
    }

    internal static DeclaredSet Build(string prefix, JsonTypeInfo<T> type, Action<RecordSetBuilder<T>>? configure)
    {
        var set = new RecordSetBuilder<T>(type);
        configure?.Invoke(set);
        return new(new RecordKeys(prefix), set._shape, [.. set._indexes], [.. set._rewrites], set.Bind(static record => record), set._filter)
        {
            IsGuarded = set._isGuarded,
        };
    }

    private Func<RecordStore, RecordConversion> Bind(Func<T, T> convert) => store => new RecordType<T>(store, _type).ConversionOf(convert);
}
