using System.Collections.Immutable;
using System.Net;
using RaftKv.Hosting;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>
/// Values that a user gives to <c>raftkv serve</c>, each with its source: a flag, an environment variable or the
/// configuration file. Immutable.
/// </summary>
internal sealed class ServeSettings
{
    public static readonly ServeSettings None = new(ImmutableDictionary<Setting, Given>.Empty);

    private readonly ImmutableDictionary<Setting, Given> _given;

    private ServeSettings(ImmutableDictionary<Setting, Given> given) => _given = given;

    /// <summary>Returns the values of environment variables. An empty variable counts as missing.</summary>
    /// <exception cref="CommandLineException">A variable has no value of its setting's type.</exception>
    public static ServeSettings FromEnvironment()
    {
        var given = None._given.ToBuilder();
        foreach (var setting in Setting.All)
        {
            if (setting.Variable is { } name && Environment.GetEnvironmentVariable(name) is { Length: > 0 } text)
                given[setting] = new Given(setting.Read(name, text), text, name, name);
        }

        return new ServeSettings(given.ToImmutable());
    }

    /// <summary>Returns the values of a configuration file.</summary>
    /// <exception cref="CommandLineException">The file cannot be read, is no JSON object, or has an unknown field or a
    /// value of another type.</exception>
    public static ServeSettings FromFile(string path)
    {
        var lines = new Dictionary<Setting, int>();
        var given = None._given.ToBuilder();
        foreach (var (name, line, value) in ConfigurationFile.Read(path))
        {
            var place = $"{path}, line {line}: the field '{Terminal.Printable(name)}'";
            var setting = Setting.Find(name) ?? throw CommandLineException.Usage($"{place} is not known{Suggest(name)}");
            if (!lines.TryAdd(setting, line))
                throw CommandLineException.Usage($"{place} occurs twice, first on line {lines[setting]}");
            try
            {
                given[setting] = new Given(setting.Read(place, value), value.ToString(), $"{path}, line {line}: {setting.Key}", $"line {line}");
            }
            catch (InvalidOperationException)
            {
                throw ConfigurationFile.InvalidText(path, line);
            }
        }

        return new ServeSettings(given.ToImmutable());
    }

    /// <summary>Returns these values and that of a flag.</summary>
    /// <exception cref="CommandLineException">The text has no value of the setting's type.</exception>
    public ServeSettings With(string key, string text)
    {
        var setting = Setting.Find(key)!;
        return new ServeSettings(_given.SetItem(setting, new Given(setting.Read(setting.Flag, text), text, setting.Flag, setting.Flag)));
    }

    /// <summary>Returns these values, and those of <paramref name="other"/> for settings without one.</summary>
    public ServeSettings Over(ServeSettings other) =>
        new(other._given.SetItems(_given.Where(g => g.Value.Value is not null || !other._given.ContainsKey(g.Key))));

    public object? Get(string key) => _given.GetValueOrDefault(Setting.Find(key)!).Value;

    /// <summary>
    /// Returns the source of a setting's value, such as <c>line 3</c> or <c>RAFTKV_DRAIN</c>; null if it has none.
    /// </summary>
    public string? SourceOf(Setting setting) => _given.GetValueOrDefault(setting) is { Value: not null } given ? given.Source : null;

    /// <summary>Returns a setting's name for messages: the flag, the variable, or the line and the key in the file.</summary>
    public string NameOf(Setting setting) => _given.GetValueOrDefault(setting).Name ?? setting.Flag;

    /// <summary>Returns the options of the node.</summary>
    /// <exception cref="CommandLineException">A required setting is missing, or a value is not allowed. The message names
    /// the setting.</exception>
    public RaftKvOptions ToOptions() => Apply(new RaftKvOptions { OwnsProcess = true, BackupStores = [.. BackupLocation.Stores] }, options =>
    {
        if (Get("id") is null)
            throw new ArgumentException("--id is missing: the name of this node");
        if (Get("data") is null)
            throw new ArgumentException("--data is missing: the directory for this node's data");
        if (Get("cluster") is null && !options.TryUseDefaultAddress())
            options.Members = [new RaftKvMember(options.NodeName, OwnAddress(options))];
        options.DataDirectory = ToPath("data", options.DataDirectory);
        if (options.KeyFile is { } key)
            options.KeyFile = ToPath("keyFile", key);
        MasterKeyVariable.AddTo(options);
        options.Validate();
        options.Notes.Warnings.AddRange(Setting.All.Where(_given.ContainsKey).Select(FindWarning).OfType<string>());
        IgnoredVariables.OfProcess.AddTo(options, this);
    });

    /// <summary>Returns the address of a setting; null for none.</summary>
    /// <exception cref="CommandLineException">The text is not an address, or its name is unknown.</exception>
    public IPEndPoint? ToListenAddress(string key, string text) => ListenAddress.Parse(NameOf(Setting.Find(key)!), text);

    /// <summary>Returns the settings of the host process.</summary>
    /// <exception cref="CommandLineException">A value is not allowed. The message names the setting.</exception>
    public HostSettings ToHostSettings() => Apply(new HostSettings(), host =>
    {
        RaftKvOptions.RefuseSecretAsPath(host.TlsKey, nameof(host.TlsKey));
        host.Validate();
        if (host.UsesTls)
            (host.TlsCert, host.TlsKey) = (ToPath("tlsCert", host.TlsCert), ToPath("tlsKey", host.TlsKey));
    });

    private string? FindWarning(Setting setting) => _given[setting] is { Value: { } value } given
        ? setting.FindWarning(given.Name, given.Text, value)
        : $"{NameOf(setting)} is null, which means the default: {setting.Default ?? "none"}";

    private string ToPath(string key, string text) => LocalPath.Resolve(NameOf(Setting.Find(key)!), text);

    private T Apply<T>(T target, Action<T> complete)
        where T : class
    {
        try
        {
            foreach (var setting in Setting.All.Where(s => SourceOf(s) is not null))
                setting.SetOn(target, _given[setting].Value!);
            complete(target);
            return target;
        }
        catch (ArgumentException e)
        {
            throw new CommandLineException(ExitCode.Usage, WithNames(e.Message), e);
        }
    }

    /// <summary>Returns the address of a node that joins a cluster and has no list of members.</summary>
    private static string OwnAddress(RaftKvOptions options)
    {
        if (options.Join is null)
            throw new ArgumentException("--cluster is missing: all nodes, as in n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003");
        if (options.ListenAddress is not { } listen)
            throw new ArgumentException("--listen is missing: the address at which the cluster's nodes reach this node");
        return HostPort.TryParse(listen, AddressUse.Advertise, out _, out var problem)
            ? listen : throw new ArgumentException(
                $"--listen: {problem}; or set the address at which the cluster's nodes reach this node with --cluster {options.NodeName}=HOST:PORT");
    }

    /// <summary>
    /// Returns the message of an option with the names that the user knows: "Groups is '0', ..." becomes "--groups is
    /// '0', ...".
    /// </summary>
    private string WithNames(string message)
    {
        var end = message.AsSpan().IndexOfAny(' ', ':');
        if (end > 0 && Setting.All.FirstOrDefault(s => s.Property == message[..end]) is { } setting)
            message = NameOf(setting) + message[end..];
        // A limit can end with another option: "1 ms to a third of ElectionTimeout."
        return Setting.All.FirstOrDefault(s => message.EndsWith($" {s.Property}.", StringComparison.Ordinal)) is { } limit
            ? $"{message[..^(limit.Property.Length + 1)]}{limit.Flag}." : message;
    }

    private static string Suggest(string key) =>
        NearestName.Of(key, Setting.All.Select(s => s.Key)) is { } near ? $"; the nearest one is '{near}'" : "";

    /// <summary>
    /// A value, its text, the name of its setting in messages, and its source in the table of <c>raftkv config check</c>. The value is
    /// null for a field with null, which counts as missing.
    /// </summary>
    private readonly record struct Given(object? Value, string Text, string Name, string Source);
}
