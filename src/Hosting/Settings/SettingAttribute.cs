using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Reflection;

namespace RaftKv.Hosting.Settings;

/// <summary>
/// Declares an option. Its range, its messages, its names for <c>raftkv serve</c> and its row in docs/guide/settings.md
/// follow from the declaration.
/// Invariant: the summary of a property of <see cref="RaftKvOptions"/> begins with the declared description, default and
/// range: <c>SettingsTableTests</c>.
/// </summary>
/// <param name="description">Meaning of the value, in one sentence without a full stop.</param>
[AttributeUsage(AttributeTargets.Property)]
internal sealed class SettingAttribute(string description) : Attribute
{
    public string Description => description;

    /// <summary>
    /// Key in the configuration file. Null for the property's name in camel case, with <c>Ms</c> at the end of a time.
    /// </summary>
    public string? Key { get; init; }

    /// <summary>Smallest value, in <see cref="Unit"/>.</summary>
    public long Minimum { get; init; } = long.MinValue;

    /// <summary>Largest value, in <see cref="Unit"/>.</summary>
    public long Maximum { get; init; } = long.MaxValue;

    /// <summary>Unit of the limits, and of a number without a unit in the configuration file.</summary>
    public SettingUnit Unit { get; init; }

    /// <summary>A smaller number without a unit gets a warning, because its author probably thought of a larger unit.</summary>
    public long NeedsUnitBelow { get; init; }

    /// <summary>
    /// The allowed values in words, for an option that <see cref="Minimum"/> and <see cref="Maximum"/> do not describe.
    /// </summary>
    public string? Allowed { get; init; }

    /// <summary>The default in words, if the value of a new object does not show it.</summary>
    public string? Default { get; init; }

    /// <summary>The default of an embedded node, in words, for a setting that <c>raftkv serve</c> requires.</summary>
    public string? EmbeddedDefault { get; init; }

    /// <summary>
    /// Placeholder for the value in the help, such as <c>HOST:PORT</c>. Null for the placeholder of the property's type.
    /// </summary>
    public string? Placeholder { get; init; }

    /// <summary>True for a text with commas that the configuration file can have as a list.</summary>
    public bool IsList { get; init; }

    /// <summary>
    /// True if an environment variable can set the option. False for names, directories, ports and access: a stray
    /// variable could start a node with another node's data, or open it to everybody.
    /// </summary>
    public bool HasVariable { get; init; } = true;

    /// <summary>The allowed values in words; null if every value of the type is allowed.</summary>
    public string? Range => Allowed ?? (Minimum, Maximum) switch
    {
        (long.MinValue, _) => null,
        (_, long.MaxValue) => $"{Show(Minimum)} or more",
        _ => $"{Show(Minimum)} to {Show(Maximum)}",
    };

    /// <summary>Returns the declaration of a property.</summary>
    public static SettingAttribute Of([DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicProperties)] Type type, string property) =>
        type.GetProperty(property)!.GetCustomAttribute<SettingAttribute>()!;

    /// <summary>Throws if a value is out of range.</summary>
    /// <exception cref="ArgumentOutOfRangeException">One sentence that names the option, the value and the range.</exception>
    public void Require(string option, object value)
    {
        var isAllowed = value is TimeSpan time
            ? (Minimum == long.MinValue || time >= ToTime(Minimum)) && (Maximum == long.MaxValue || time <= ToTime(Maximum))
            : value is not IConvertible number
                || value is string
                || number.ToInt64(CultureInfo.InvariantCulture) is var count && count >= Minimum && count <= Maximum;
        if (!isAllowed)
            throw new ArgumentOutOfRangeException(paramName: null, Engine.Allowed.Sentence(option, value, Range!));
    }

    private string Show(long value) => Unit switch
    {
        SettingUnit.Bytes => QuantityText.OfBytes(value),
        SettingUnit.None => value.ToString(CultureInfo.InvariantCulture),
        _ => QuantityText.OfTime(ToTime(value)),
    };

    private TimeSpan ToTime(long value) => Unit == SettingUnit.Seconds ? TimeSpan.FromSeconds(value) : TimeSpan.FromMilliseconds(value);
}
