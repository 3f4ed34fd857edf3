using System.Collections;
using System.Linq.Expressions;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using static RaftKv.Hosting.Indexes.RecordProperties;

namespace RaftKv.Hosting.Indexes;

/// <summary>A step from an object to a property, from a dictionary to a value, or from a list to its elements.</summary>
/// <param name="Owner">Type of the object, dictionary or list.</param>
/// <param name="Name">Name in JSON; null for the elements.</param>
/// <param name="Type">Type of the values.</param>
internal sealed record PathStep(JsonTypeInfo Owner, string? Name, JsonTypeInfo Type)
{
    /// <summary>The property in the owner, and in each derived type that has it.</summary>
    public (JsonTypeInfo Type, JsonPropertyInfo Property)[] Properties { get; } =
        [.. FamilyOf(Owner).Select(type => (type, property: FindByJsonName(type, Name)!)).Where(pair => pair.property is not null)];

    /// <summary>Returns false if the object has no such property or key.</summary>
    public bool TryGet(object? owner, out object? value)
    {
        var property = Array.Find(Properties, pair => pair.Type.Type.IsInstanceOfType(owner)).Property;
        value = property is null ? (owner as IDictionary)?[Name!] : property.Get!(owner!);
        return property is not null || value is not null;
    }
}

/// <summary>The way from a record to an indexed property, in the application's types. Thread-safe.</summary>
internal sealed class PropertyPath(PathStep[] steps)
{
    public PathStep[] Steps => steps;

    /// <summary>Returns null if the type has no such single value.</summary>
    public static PropertyPath? Find(JsonTypeInfo type, string?[] jsonNames)
    {
        var steps = new PathStep[jsonNames.Length];
        for (var i = 0; i < steps.Length; i++)
        {
            if (ChildOf(type, jsonNames[i]) is not { } child)
                return null;
            (steps[i], type) = (new PathStep(type, jsonNames[i], child), child);
        }

        return type.Kind == JsonTypeInfoKind.None ? new(steps) : null;
    }

    /// <summary>Returns the names in JSON for a path of names in C# or in JSON, such as <c>Lines[].Sku</c>.</summary>
    /// <exception cref="ArgumentException">The property does not exist, or cannot be indexed.</exception>
    public static string?[] Parse(JsonTypeInfo record, string path)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        IEnumerable<string?> names = FindByJsonName(record, path) is not null ? [path]
            : path.Replace("[]", ".[]", StringComparison.Ordinal).Split('.').Select(name => name == "[]" ? null : name);
        return Translate(record, names, isLambda: false);
    }

    /// <summary>Returns the names in JSON for a lambda, which is never compiled. A list stands for its elements.</summary>
    /// <exception cref="ArgumentException">The lambda does not name a property that can be indexed.</exception>
    public static string?[] Parse(JsonTypeInfo record, LambdaExpression property)
    {
        ArgumentNullException.ThrowIfNull(property);
        return Translate(record, NamesIn(property.Body, property.Parameters[0]), isLambda: true);
    }

    /// <summary>Returns the values of a record, as a lookup would write them.</summary>
    public IEnumerable<JsonElement> ValuesIn(object? value, int from = 0)
    {
        var exists = true;
        for (var i = from; i < steps.Length; i++)
        {
            if (steps[i].Name is null)
                return (value as IEnumerable)?.Cast<object?>().SelectMany(element => ValuesIn(element, i + 1)) ?? [];
            exists = steps[i].TryGet(value, out value);
        }

        return [exists ? JsonSerializer.SerializeToElement(value, steps[^1].Type) : default];
    }

    private static string?[] NamesIn(Expression body, ParameterExpression record) => body switch
    {
        _ when body == record => [],
        UnaryExpression { NodeType: ExpressionType.Convert or ExpressionType.TypeAs, Method: null, Type.IsValueType: false } cast =>
            NamesIn(cast.Operand, record),
        MemberExpression { Member.Name: "Value", Expression: { } owner } when Plain(owner.Type) != owner.Type => NamesIn(owner, record),
        MemberExpression { Expression: { } owner } member => [.. NamesIn(owner, record), member.Member.Name],
        MethodCallExpression { Method.Name: "get_Item", Object: { } owner, Arguments: [ConstantExpression { Value: string key }] } =>
            [.. NamesIn(owner, record), key],
        MethodCallExpression { Method.Name: nameof(Enumerable.Select), Arguments: [var list, LambdaExpression each] } =>
            [.. NamesIn(list, record), null, .. NamesIn(each.Body, each.Parameters[0])],
        _ => throw new ArgumentException($"An index needs a stored property, but {body} is computed. Add a property that returns it."),
    };

    private static string?[] Translate(JsonTypeInfo type, IEnumerable<string?> names, bool isLambda)
    {
        var path = new List<string?>();
        foreach (var name in names)
            Add(name is not null && type.Kind == JsonTypeInfoKind.Object ? JsonNameOf(type, name, isLambda) : name);
        if (isLambda && type.Kind == JsonTypeInfoKind.Enumerable)
            Add(null);
        return type.Kind == JsonTypeInfoKind.None && path is [not null, ..] ? [.. path] : throw new ArgumentException(
            $"The property {path.FindLast(name => name is not null)} is a list or an object. An index needs single values, "
            + "such as Address.City, Tags[] or Lines[].Sku.");

        void Add(string? name)
        {
            type = ChildOf(type, name) ?? throw new ArgumentException(
                name is null ? $"The JSON of {type.Type.Name} is no list."
                : type.Kind == JsonTypeInfoKind.Enumerable ? $"A list stores no property {name}. Name a property of its elements as Lines[].Sku."
                : $"The JSON of {Plain(type.Type).Name} has no part {name}. Add a property to the record that returns it, and index that.");
            path.Add(name);
        }
    }

    private static string JsonNameOf(JsonTypeInfo type, string name, bool isLambda)
    {
        var all = FamilyOf(type).SelectMany(each => each.Properties).Where(IsStored).ToList();
        var byMember = all.Find(property => (property.AttributeProvider as MemberInfo)?.Name == name)?.Name;
        // A resolver of the application can leave out the members.
        var byJson = all.FindAll(property => !isLambda || property.AttributeProvider is null).ConvertAll(property => property.Name);
        if (byMember is not null && byMember != name && byJson.Contains(name))
            throw new ArgumentException($"{name} names one property of {type.Type.Name} in C#, and another in JSON. Use the other name of either.");
        return byMember ?? byJson.Find(each => each == name) ?? byJson.Find(each => each == type.Options.PropertyNamingPolicy?.ConvertName(name))
            ?? throw new ArgumentException(
                $"The JSON of {type.Type.Name} has no property {name}. It has: {string.Join(", ", all.Select(each => each.Name).Distinct())}.");
    }
}
