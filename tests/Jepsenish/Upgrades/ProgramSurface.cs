using System.CommandLine;
using System.Reflection;
using RaftKv.Hosting;
using RaftKv.Server.Cli;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Public surface of a program that is not running, one line per part: commands and options, fields of the configuration file, exit codes,
/// and the public types of lower layers that the API of RaftKv.Hosting exposes.
/// </summary>
internal static class ProgramSurface
{
    /// <summary>Returns the surface of the program built with these tests.</summary>
    public static IEnumerable<string> OfToday() => Of(typeof(CommandLineRoot).Assembly, typeof(RaftKvNode).Assembly);

    /// <summary>Returns the surface of a program in another folder.</summary>
    public static IEnumerable<string> Of(string folder)
    {
        var context = new ReleasedAssemblies(folder);
        return Of(context.LoadFromAssemblyPath(Path.Combine(folder, "raftkv.dll")),
            context.LoadFromAssemblyPath(Path.Combine(folder, "RaftKv.Hosting.dll")));
    }

    private static IEnumerable<string> Of(Assembly server, Assembly hosting)
    {
        var root = (Command)server.GetType(typeof(CommandLineRoot).FullName!)!.GetMethod(nameof(CommandLineRoot.Create))!.Invoke(null, null)!;
        var settings = (IEnumerable<object>)server.GetType(typeof(Setting).FullName!)!.GetProperty(nameof(Setting.All))!.GetValue(null)!;
        var codes = server.GetType(typeof(ExitCode).FullName!)!.GetFields().Where(f => f.IsLiteral);
        return [.. OfCommand(root, "raftkv"), .. settings.SelectMany(OfSetting),
            .. codes.Select(c => $"exit code {c.Name}: {c.GetRawConstantValue()}"), .. OfLowerLayers(hosting)];
    }

    /// <summary>Returns one line for each type of value that the file accepts: times and numbers can also be texts with units.</summary>
    private static IEnumerable<string> OfSetting(object setting)
    {
        var (key, type) = (Get<string>(nameof(Setting.Key)), Get<Type>(nameof(Setting.Type)));
        Type[] types = type == typeof(bool) ? [type] : type == typeof(TimeSpan) ? [typeof(string), typeof(int)] : type.IsPrimitive
            ? [type] : [typeof(string)];
        return types.Select(t => $"configuration {key}: {t.Name}");

        T Get<T>(string property) => (T)setting.GetType().GetProperty(property)!.GetValue(setting)!;
    }

    private static IEnumerable<string> OfCommand(Command command, string path)
    {
        yield return $"command {path}";
        foreach (var option in command.Options)
        {
            foreach (var name in option.Aliases.Prepend(option.Name))
                yield return $"command {path} {name}{(option.Arity.MaximumNumberOfValues == 0 ? "" : " VALUE")}";
        }

        for (var i = 0; i < command.Arguments.Count; i++)
            yield return $"command {path}, argument {i + 1}";
        foreach (var line in command.Subcommands.SelectMany(s => OfCommand(s, $"{path} {s.Name}")))
            yield return line;
    }

    /// <summary>
    /// Returns the members of public types in RaftKv's other assemblies that this assembly's members name, directly or indirectly. The
    /// analyzer checks the assembly's own types.
    /// </summary>
    private static IEnumerable<string> OfLowerLayers(Assembly hosting)
    {
        var seen = new HashSet<Type>();
        var next = new Queue<Type>(hosting.GetExportedTypes());
        while (next.TryDequeue(out var type))
        {
            foreach (var named in MembersOf(type).SelectMany(TypesOf).Append(type.BaseType).Concat(type.GetInterfaces()).SelectMany(Parts))
            {
                if (named.Assembly != hosting && named.Assembly.GetName().Name!.StartsWith("RaftKv.", StringComparison.Ordinal) && seen.Add(named))
                    next.Enqueue(named);
            }
        }

        return seen.SelectMany(t => MembersOf(t).Select(m => $"type {t.FullName}: {Describe(m)}").Prepend($"type {t.FullName}"));
    }

    private static IEnumerable<MemberInfo> MembersOf(Type type) =>
        type.GetMembers(BindingFlags.Public | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly)
        .Where(m => m is MethodBase or FieldInfo);

    private static IEnumerable<Type?> TypesOf(MemberInfo member) => member switch
    {
        FieldInfo field => [field.FieldType],
        MethodInfo method => method.GetParameters().Select(p => p.ParameterType).Append(method.ReturnType),
        MethodBase constructor => constructor.GetParameters().Select(p => p.ParameterType),
        _ => [],
    };

    /// <summary>Returns the types that a type consists of: elements and type arguments.</summary>
    private static IEnumerable<Type> Parts(Type? type) => type switch
    {
        null or { IsGenericParameter: true } => [],
        { HasElementType: true } => Parts(type.GetElementType()),
        { IsGenericType: true } => type.GetGenericArguments().SelectMany(Parts).Append(type.GetGenericTypeDefinition()),
        _ => [type],
    };

    private static string Describe(MemberInfo member) => member switch
    {
        FieldInfo { IsLiteral: true } field => $"{field} = {field.GetRawConstantValue()}",
        MethodBase method => $"{(method.IsStatic ? "static " : "")}{method} "
            + $"({string.Join(", ", method.GetParameters().Select(p => $"{p.Name}{(p.HasDefaultValue ? "?" : "")}"))})",
        _ => member.ToString()!,
    };
}
