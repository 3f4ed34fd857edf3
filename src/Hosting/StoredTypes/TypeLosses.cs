using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting.StoredTypes;

/// <summary>Finds the members of one type that System.Text.Json does not write, or does not read back.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Trimmed)]
internal static class TypeLosses
{
    private const string Trimmed = "The source generator keeps the public members. A trimmed private one costs at most a warning.";
    private const BindingFlags Declared = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    /// <summary>Returns each loss with its remedy, as the rest of a sentence that begins with the type.</summary>
    public static List<string> Find(JsonTypeInfo info)
    {
        var properties = info.Type.GetProperties(BindingFlags.Instance | BindingFlags.Public).Where(static p => p.GetIndexParameters() is []);
        if (info.Kind != JsonTypeInfoKind.Object)
        {
            return Join(properties.Where(IsApplicationData).Select(static p => p.Name)) is { } beside
                ? [$"is a collection, which is stored without its properties ({beside}): make the elements a property of an ordinary class"] : [];
        }

        List<string> losses = [];
        if (info.PolymorphismOptions?.DerivedTypes.Any(d => d.TypeDiscriminator is null && d.DerivedType != info.Type)
            ?? (info.Type.IsAbstract && info.CreateObject is null))
            losses.Add("is stored without the name of the derived type: add [JsonDerivedType] with a discriminator for each derived type");
        // A context that is generated only for writing lists no members.
        if (info.Type.IsAbstract || (info.Properties.Count == 0 && properties.Any()))
            return losses;

        var fields = FieldsOf(info.Type);
        var unwritten = fields.FindAll(field => !IsIgnored(field) && !info.Properties.Any(p => IsSameName(NameOf(p), field.Name)));
        // A tuple has its own remedy, because the application cannot change its fields.
        if (info.Properties.Count == 0 && info.Type.IsGenericType && info.Type.IsAssignableTo(typeof(ITuple)))
            losses.Add("is a tuple, which is stored as {}: use a record, or set IncludeFields");
        else if (!info.Options.IncludeFields && Join(unwritten.Where(static f => f.IsPublic).Select(static f => f.Name)) is { } names)
            losses.Add($"has fields that are not stored ({names}): make them properties, add [JsonInclude], or set IncludeFields");
        else if (unwritten.Count > 0 && !info.Properties.Any(p => p.Set is not null || IsRestored(info, p)))
            losses.Add("has no public member that is stored and read back: add public properties, [JsonInclude] or a converter");

        // A callback can compute any member after a read.
        if (info.OnDeserialized is null
            && Join(info.Properties.Where(p => p.Get is not null && !IsRestored(info, p) && HoldsData(info, p, fields)).Select(NameOf)) is { } lost)
        {
            losses.Add($"has members that are not read back ({lost}): give them a public set or init, [JsonInclude] with a private set, or a "
                + "parameter of the [JsonConstructor]");
        }

        return losses;
    }

    public static string DescribeDerived(Type declared) =>
        $"is stored and read as its base type {declared}: add [JsonDerivedType] with a discriminator to the base type";

    /// <summary>True if a member is written, and a read sets it.</summary>
    public static bool IsRestored(JsonTypeInfo owner, JsonPropertyInfo member) =>
        member.Get is not null && (member.Set is not null || member.AssociatedParameter is not null || IsPopulated(owner, member));

    /// <summary>True for a collection that holds its elements. Some lazy sequences of LINQ have the same interfaces.</summary>
    public static bool IsCollection(Type type) => type.IsAssignableTo(typeof(ICollection)) || (type.Namespace != "System.Linq"
        && type.GetInterfaces().Append(type).Any(static i => i.IsGenericType && i.GetGenericTypeDefinition() == typeof(ICollection<>)));

    /// <summary>True for an automatic property with a setter, unless a collection of .NET declares it.</summary>
    private static bool IsApplicationData(PropertyInfo property) =>
        property.GetSetMethod()?.IsDefined(typeof(CompilerGeneratedAttribute)) == true && !IsIgnored(property)
        && property.DeclaringType?.Namespace?.StartsWith("System.", StringComparison.Ordinal) != true;

    private static bool IsMutableCollection(Type type) => IsCollection(type) && !type.IsArray
        && type.Namespace is not ("System.Collections.Immutable" or "System.Collections.Frozen")
        && !type.Name.Contains("ReadOnly", StringComparison.Ordinal);

    private static bool IsPopulated(JsonTypeInfo owner, JsonPropertyInfo member) =>
        (member.ObjectCreationHandling ?? owner.PreferredPropertyObjectCreationHandling ?? owner.Options.PreferredObjectCreationHandling)
            == JsonObjectCreationHandling.Populate && IsMutable(owner, member.PropertyType);

    /// <summary>True if a member that no read sets has data of its own. False for a constant, and for a value computed from other members.</summary>
    private static bool HoldsData(JsonTypeInfo owner, JsonPropertyInfo member, List<FieldInfo> fields)
    {
        if (member.AttributeProvider is not MemberInfo declared || IsIgnored(declared))
            return false;
        if (declared is PropertyInfo { CanWrite: true })
            return true;
        var field = fields.Find(f => IsSameName(f.Name, declared.Name));
        // Native AOT may hide the field of an automatic property.
        if (field is null && (declared as PropertyInfo)?.GetMethod?.IsDefined(typeof(CompilerGeneratedAttribute)) != true)
            return false;
        // The field is stored by itself, or it may be a cache that the getter fills.
        if (field is not null && declared is PropertyInfo
            && (field.IsDefined(typeof(JsonIncludeAttribute)) || (!field.IsInitOnly && CanBeNull(field.FieldType))))
            return false;
        var type = field?.FieldType ?? member.PropertyType;
        if (field is { IsInitOnly: false } || IsMutable(owner, type))
            return true;
        // Only a constructor sets the member. The one that a read calls can compute it from its parameters. Ids and times are no constants.
        return !owner.Properties.Any(static p => p.AssociatedParameter is { IsMemberInitializer: false })
            && (type == typeof(Guid) || type == typeof(DateTime) || type == typeof(DateTimeOffset)
                || owner.Type.GetConstructors(Declared).Any(c => c.GetParameters().Any(p => IsSameName(p.Name ?? "", declared.Name))));
    }

    private static bool IsMutable(JsonTypeInfo owner, Type type) => IsMutableCollection(type)
        || (!type.IsValueType && owner.Options.TryGetTypeInfo(type, out var info)
            && info.Properties.Any(static p => p.Set is not null && p.AssociatedParameter is null));

    private static bool CanBeNull(Type type) => !type.IsValueType || Nullable.GetUnderlyingType(type) is not null;

    private static List<FieldInfo> FieldsOf(Type? type) => type is null ? []
        : [.. type.GetFields(Declared).Where(static f => !f.FieldType.IsAssignableTo(typeof(Delegate))), .. FieldsOf(type.BaseType)];

    private static bool IsIgnored(MemberInfo member) =>
        member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition is JsonIgnoreCondition.Always or JsonIgnoreCondition.WhenReading;

    private static string NameOf(JsonPropertyInfo member) => (member.AttributeProvider as MemberInfo)?.Name ?? member.Name;

    /// <summary>True for Items, items, _items and the compiler's field for any of them.</summary>
    private static bool IsSameName(string first, string second)
    {
        return Stem(first).Equals(Stem(second), StringComparison.OrdinalIgnoreCase);

        static string Stem(string name) => name.Split('>')[0].TrimStart('<', '_');
    }

    private static string? Join(IEnumerable<string> names) => string.Join(", ", names) is { Length: > 0 } text ? text : null;
}
