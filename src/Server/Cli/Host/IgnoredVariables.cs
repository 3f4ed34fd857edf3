using System.Collections;
using System.Text.RegularExpressions;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>
/// Finds environment variables that are meant for this program and have no effect.
/// Invariant: no message contains the value of a variable, which may be a secret (IgnoredSettingTests).
/// </summary>
internal sealed partial class IgnoredVariables(IDictionary variables)
{
    private const string Prefix = "raftkv";

    /// <summary>Variables that client commands read, and that <c>lock run</c> sets.</summary>
    private static readonly string[] OfClients = [NodeClient.TokenVariable, ServerTrust.Variable, "RAFTKV_FENCING_TOKEN", "RAFTKV_LOCK_OWNER"];

    private static readonly StringComparer Names = OperatingSystem.IsWindows() ? StringComparer.OrdinalIgnoreCase : StringComparer.Ordinal;

    public static IgnoredVariables OfProcess => new(Environment.GetEnvironmentVariables());

    /// <summary>The variables with the prefix in any spelling. The stem is the rest of the name, in lower case without separators.</summary>
    private IEnumerable<(string Name, string Stem, string Value)> Prefixed =>
        from name in variables.Keys.Cast<string>().Order(StringComparer.Ordinal)
        let stem = StemOf(name)
        let value = (string?)variables[name] ?? ""
        where stem.Length > 0 && !ServiceLink().IsMatch($"{name}={value}")
        select (Terminal.Printable(name), stem, value);

    /// <summary>Adds the variables that a node ignores to the notes of its options.</summary>
    public void AddTo(RaftKvOptions options, ServeSettings given)
    {
        foreach (var (name, stem, value) in Prefixed)
        {
            if (Names.Equals(name, MasterKeyVariable.Name) || Setting.All.Any(s => Names.Equals(name, s.Variable)))
            {
                if (value.Length == 0)
                    options.Notes.Warnings.Add(Describe(name, "it is empty"));
                else if (Names.Equals(name, MasterKeyVariable.Name) && options.KeyFile is not null)
                    options.Notes.Warnings.Add(Describe(name, "the node uses its key file"));
            }
            else if (IsForKey(stem, value))
                AddMisspeltKey(options, given, name, value);
            else if (OfClients.Contains(name, Names) || FindNearest(stem) is not { } setting)
                options.Notes.UnusedVariables.Add(name);
            // A script can pass a variable of its own to the flag.
            else if (!value.Equals(given.Get(setting.Key)?.ToString(), StringComparison.OrdinalIgnoreCase))
                options.Notes.Warnings.Add(Describe(name, setting.Variable is { } right ? $"the nearest one is {right} ({setting.Flag})"
                    : $"use the flag {setting.Flag} or the field '{setting.Key}', which have no variable"));
        }
    }

    /// <summary>Returns the warnings for a command that asks a node.</summary>
    /// <param name="missingFlags">Flags of the command that the command line does not have.</param>
    public IEnumerable<string> WarnClient(IReadOnlyList<string> missingFlags)
    {
        foreach (var (name, stem, _) in Prefixed.Where(v => !OfClients.Contains(v.Name, Names) && v.Value.Length > 0))
        {
            if (Array.Find(OfClients, own => NearestName.IsSpellingOf(stem, StemOf(own)) && !variables.Contains(own)) is { } right)
                yield return Describe(name, $"the nearest one is {right}");
            else if (missingFlags.FirstOrDefault(flag => NearestName.IsSpellingOf(stem, flag)) is { } meant)
                yield return Describe(name, $"use the flag {meant}, which has no variable");
        }
    }

    /// <summary>RAFTKV_KEYS and RAFTKV_KEY_NAME can also be a script's variables for keys of the store.</summary>
    private static bool IsForKey(string stem, string value) => stem is "keys" or "keyname"
        ? File.Exists(value) || value.Split('\n', StringSplitOptions.TrimEntries).Any(SecretText.IsSecretInsteadOfPath)
        : KeyName().IsMatch(stem) || NearestName.IsSpellingOf(stem, nameof(RaftKvOptions.KeyFile));

    private static void AddMisspeltKey(RaftKvOptions options, ServeSettings given, string name, string value)
    {
        var key = options.KeyFile ?? options.MasterKey;
        // A script can pass the variable to a flag, also to one for the key of a certificate.
        if (value == key || Setting.All.Any(s => (given.Get(s.Key) as string) == value && value.Length > 0))
            return;
        var warning = Describe(name, $"the master key comes from {MasterKeyVariable.Name}, {MasterKeyVariable.FileName} or --key-file");
        options.Notes.Warnings.Add(warning);
        if (key is null && !options.AllowUnencrypted)
            options.Notes.NewDirectoryRefusal = $"{warning}; correct or remove the variable, because a new data directory would stay unencrypted";
    }

    private static string StemOf(string name) => NearestName.Plain(name) is var plain && plain.StartsWith(Prefix, StringComparison.Ordinal)
        ? plain[Prefix.Length..]
        : name.Split('_', 2) is [var first, var rest] && NearestName.IsSpellingOf(first, Prefix) ? NearestName.Plain(rest) : "";

    private static Setting? FindNearest(string stem) => NearestName.Of(stem, Setting.All.SelectMany(s => new[] { s.Key, s.Property })) is { } name
        ? Setting.All.First(s => s.Key == name || s.Property == name)
        : null;

    private static string Describe(string name, string reason) => $"the variable {name} is ignored: {reason}";

    /// <summary>Matches NAME=VALUE of the variables that Kubernetes adds for each service.</summary>
    [GeneratedRegex(@"^\w+_(SERVICE_HOST=|SERVICE_PORT\w*=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)")]
    private static partial Regex ServiceLink();

    [GeneratedRegex("^(master|encryption)?(keys?|kye|eky)(file)?(path|name)?$")]
    private static partial Regex KeyName();
}
