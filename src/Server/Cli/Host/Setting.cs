using System.CommandLine;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Reflection;
using System.Text.Json;
using RaftKv.Hosting;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>
/// A setting of <c>raftkv serve</c>: its key in the configuration file, its environment variable and its flag. All of
/// them follow from a property of <see cref="RaftKvOptions"/> or <see cref="HostSettings"/> that has a
/// <see cref="SettingAttribute"/>.
/// </summary>
internal sealed class Setting
{
    private readonly PropertyInfo _property;
    private readonly SettingAttribute _declared;
    private readonly object _defaults;

    private Setting(PropertyInfo property, SettingAttribute declared, object defaults)
    {
        (_property, _declared, _defaults) = (property, declared, defaults);
        Key = declared.Key
            ?? $"{char.ToLowerInvariant(property.Name[0])}{property.Name[1..]}{(property.PropertyType == typeof(TimeSpan) ? "Ms" : "")}";
        var words = string.Concat(Key.Select(c => char.IsAsciiLetterUpper(c) ? $"-{char.ToLowerInvariant(c)}" : $"{c}"));
        Flag = $"--{words}";
        Variable = declared.HasVariable ? $"RAFTKV_{words.ToUpperInvariant().Replace('-', '_')}" : null;
    }

    /// <summary>
    /// All settings. The ones without a variable come first: they say where the node is, and which clients may use it.
    /// </summary>
    public static IReadOnlyList<Setting> All { get; } =
        [.. Of(new RaftKvOptions()).Concat(Of(new HostSettings())).OrderBy(s => s.Variable is not null)];

    /// <summary>Name in the configuration file: <c>electionTimeoutMs</c>.</summary>
    public string Key { get; }

    /// <summary>Flag of the command line: <c>--election-timeout-ms</c>.</summary>
    public string Flag { get; }

    /// <summary>Environment variable: <c>RAFTKV_ELECTION_TIMEOUT_MS</c>. Null if the setting has none.</summary>
    public string? Variable { get; }

    /// <summary>Name of the property that declares the setting.</summary>
    public string Property => _property.Name;

    /// <summary>Meaning of the value, in one sentence without a full stop.</summary>
    public string Description => _declared.Description;

    /// <summary>The allowed values in words; null if every value of the type is allowed.</summary>
    public string? Range => _declared.Range;

    /// <summary>The default in words; null if the setting is required.</summary>
    public string? Default => EmbeddedDefault is null ? _declared.Default ?? Show(_property.GetValue(_defaults)) : null;

    /// <summary>The default of an embedded node, in words, for a required setting; null for the others.</summary>
    public string? EmbeddedDefault => _declared.EmbeddedDefault;

    /// <summary>True for an option of the node, false for one of its host process.</summary>
    public bool IsOfNode => _property.DeclaringType == typeof(RaftKvOptions);

    public Type Type => _property.PropertyType;

    /// <summary>
    /// Returns the setting with a key; null if there is none. Letter case, hyphens, underscores and spaces do not matter.
    /// </summary>
    public static Setting? Find(string key) =>
        All.FirstOrDefault(s => s.Key == key) ?? All.FirstOrDefault(s => NearestName.Plain(s.Key) == NearestName.Plain(key));

    /// <summary>Creates the flag of a command.</summary>
    /// <param name="commandDefault">The default of this command, in words, if it is not that of the setting.</param>
    public Option CreateFlag(string? commandDefault = null)
    {
        var value = commandDefault ?? Default;
        var description = $"{Description}{(Range is { } range ? $": {range}" : "")}{(value is null ? "" : $" [default: {value}]")}";
        return Type == typeof(bool)
            ? new Option<bool?>(Flag) { Description = description, Arity = ArgumentArity.Zero }
            : new Option<string?>(Flag)
            {
                Description = description,
                CompletionSources = { _ => WordsOf(Range) },
                HelpName = _declared.Placeholder ?? (Type == typeof(TimeSpan) ? "TIME" : _declared.Unit == SettingUnit.Bytes ? "SIZE" : "N"),
            };
    }

    /// <summary>Returns the value in a text. The text of a list of members is checked later, by <see cref="SetOn"/>.</summary>
    /// <param name="name">Name of the setting in messages.</param>
    /// <exception cref="CommandLineException">The text has no value of the setting's type.</exception>
    public object Read(string name, string text)
    {
        // Only the name of a directory can begin or end with a space.
        if (!SettingText.IsQuantity(Type))
            return Property == nameof(RaftKvOptions.DataDirectory) ? text : text.Trim();
        var unit = _declared.Unit == SettingUnit.Seconds ? TimeSpan.FromSeconds(1) : TimeSpan.FromMilliseconds(1);
        return SettingText.TryRead(Type, _declared.Unit, unit, text, out var allowed) ?? throw Refuse(name, text, allowed);
    }

    /// <summary>Returns the value of a field in the configuration file; null for null, which stands for no value.</summary>
    /// <exception cref="CommandLineException">The field has no value of the setting's type.</exception>
    public object? Read(string name, JsonElement value)
    {
        var isText = !SettingText.IsQuantity(Type);
        return value.ValueKind switch
        {
            JsonValueKind.Null => null,
            JsonValueKind.String => Read(name, value.GetString()!),
            JsonValueKind.Number => Read(name, value.GetRawText()),
            JsonValueKind.True or JsonValueKind.False when !isText => Read(name, value.GetBoolean() ? "true" : "false"),
            _ when Type == typeof(IList<RaftKvMember>) => JoinMembers(value)
                ?? throw CommandLineException.Usage($"{name} must be a string as for {Flag}, or an object with the address of each node"),
            JsonValueKind.Array when _declared.IsList && value.EnumerateArray().All(text => text.ValueKind == JsonValueKind.String) =>
                string.Join(',', value.EnumerateArray().Select(text => text.GetString())),
            _ when Type == typeof(DateTimeOffset?) => throw CommandLineException.Usage($"{name} must be a time in quotes"),
            _ when _declared.IsList => throw CommandLineException.Usage($"{name} must be a string, or a list of strings"),
            _ => throw CommandLineException.Usage($"{name} must be {(isText ? "a string" : Type == typeof(bool) ? "true or false" : "a number")}"),
        };
    }

    /// <summary>Returns a warning if a text, which was read as <paramref name="value"/>, was probably meant in another way.</summary>
    public string? FindWarning(string name, string text, object value) =>
        SettingText.IsQuantity(Type) ? QuantityWarning.Of(name, text, value, _declared)
        : value is "" && _declared.Placeholder is "FILE" or "DIR" ? $"{name} is empty, and names no file"
        : null;

    /// <summary>Sets the property that declares the setting, if <paramref name="target"/> has it.</summary>
    /// <exception cref="ArgumentException">The value is not allowed. The message begins with the name of the
    /// property.</exception>
    public void SetOn(object target, object value)
    {
        if (!_property.DeclaringType!.IsInstanceOfType(target))
            return;
        _declared.Require(Property, value);
        _property.SetValue(
            target, Type == typeof(IList<RaftKvMember>) ? SplitMembers((string)value) : value, BindingFlags.DoNotWrapExceptions, null, null, null);
    }

    /// <summary>
    /// Returns the value that a node would start with, with its unit. Values that a node chooses when it starts are
    /// described in words.
    /// </summary>
    public string Describe(RaftKvOptions options, HostSettings host)
    {
        var value = _property.GetValue(IsOfNode ? options : host);
        var isChosenAtStart = value is null or "" or 0 or TimeSpan { Ticks: 0 } || (value is 0L && _property.GetValue(_defaults) is 0L);
        return _declared.Default is { } words && isChosenAtStart ? words : Show(value);
    }

    /// <summary>Returns the words of a range like "a, b or c"; none for a range in other words.</summary>
    private static string[] WordsOf(string? range) =>
        range?.Replace(" or ", ", ", StringComparison.Ordinal).Split(", ") is { } words && !words.Any(w => w.Contains(' ', StringComparison.Ordinal))
            ? words : [];

    private static IEnumerable<Setting> Of<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicProperties)] T>(T defaults)
        where T : class =>
        from property in typeof(T).GetProperties()
        let declared = property.GetCustomAttribute<SettingAttribute>()
        where declared is not null
        select new Setting(property, declared, defaults);

    private string Show(object? value) => value switch
    {
        null => "none",
        true => "true",
        false => "false",
        DateTimeOffset time => TimeText.Exact(time),
        TimeSpan time => QuantityText.OfTime(time),
        IEnumerable<RaftKvMember> members => string.Join(',', members.Select(m => $"{m.Name}={m.Address}")),
        IConvertible size when _declared.Unit == SettingUnit.Bytes => QuantityText.OfBytes(size.ToInt64(CultureInfo.InvariantCulture)),
        _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
    };

    /// <summary>
    /// Returns an object of names and addresses, or a list of NAME=HOST:PORT, as one text; null for anything else.
    /// </summary>
    private static string? JoinMembers(JsonElement value)
    {
        if (value.ValueKind == JsonValueKind.Array && value.GetArrayLength() > 0)
            return value.EnumerateArray().All(m => m.ValueKind == JsonValueKind.String) ? string.Join(',', value.EnumerateArray()) : null;
        return value.ValueKind == JsonValueKind.Object && value.EnumerateObject().All(m => m.Value.ValueKind == JsonValueKind.String)
            ? string.Join(',', value.EnumerateObject().Select(m => $"{m.Name}={m.Value.GetString()}")) : null;
    }

    private List<RaftKvMember> SplitMembers(string text)
    {
        var members = new List<RaftKvMember>();
        foreach (var part in text.Split(',', StringSplitOptions.TrimEntries))
        {
            var equals = part.IndexOf('=', StringComparison.Ordinal);
            if (equals <= 0)
                throw new ArgumentException($"{Property}: '{part}' is not of the form NAME=HOST:PORT");
            members.Add(new RaftKvMember(part[..equals], part[(equals + 1)..]));
        }

        return members;
    }

    private static CommandLineException Refuse(string name, string text, string allowed) =>
        CommandLineException.Usage($"{name} is '{Terminal.Printable(text)}'; allowed: {allowed}");
}
