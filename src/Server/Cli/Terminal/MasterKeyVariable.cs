using RaftKv.Hosting;

namespace RaftKv.Server.Cli;

/// <summary>The environment variable with the master key. There is no flag for the key itself: other users of the machine could read it.</summary>
internal static class MasterKeyVariable
{
    public const string Name = "RAFTKV_KEY";

    /// <summary>Variable of <see cref="RaftKvOptions.KeyFile"/>.</summary>
    public const string FileName = "RAFTKV_KEY_FILE";

    /// <summary>Adds the key to the options, unless they name a key file.</summary>
    public static void AddTo(RaftKvOptions options) => AddTo(options, Environment.GetEnvironmentVariable);

    /// <inheritdoc cref="AddTo(RaftKvOptions)"/>
    internal static void AddTo(RaftKvOptions options, Func<string, string?> readVariable)
    {
        if (options.KeyFile is not null)
            return;
        if (readVariable(Name) is { Length: > 0 } key)
            (options.MasterKey, options.KeySource) = (key, $"the variable {Name}");
        else if (Array.Find([Name, FileName], name => readVariable(name) is "") is { } empty)
            options.WithoutValue.Add($"the variable {empty}");
    }
}
