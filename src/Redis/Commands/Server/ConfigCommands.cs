using System.Globalization;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Sockets;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// CONFIG GET and SET, for monitors, test suites and libraries that read or change settings of Redis. Settings of a
/// node come from its command line and concern all tenants, so a client cannot change them. SET accepts the value that
/// a setting already has and refuses all others, so the reply OK is always true. The exception is <c>notify-keyspace-events</c>:
/// if the node has <see cref="ChannelHub.InitialSetting"/>, each tenant can change it for itself.
/// </summary>
internal static class ConfigCommands
{
    /// <summary>Maximum number of patterns of CONFIG GET. Compiling each of them takes time on a shared thread.</summary>
    private const int MaxPatterns = 64;

    private const string Notifications = "notify-keyspace-events";

    /// <summary>Settings that only tune Redis itself. No data depends on them, so SET accepts any number from the minimum on.</summary>
    private static readonly (string Name, int Value, int Minimum)[] Tunings =
    [
        ("hash-max-listpack-entries", 64, 0),
        ("hash-max-listpack-value", 1024, 0),
        ("hash-max-ziplist-entries", 64, 0),
        ("hash-max-ziplist-value", 1024, 0),
        ("list-max-listpack-size", -2, int.MinValue),
        ("list-max-ziplist-size", -2, int.MinValue),
        ("list-compress-depth", 0, 0),
        ("set-max-intset-entries", 512, 0),
        ("zset-max-listpack-entries", 128, 0),
        ("zset-max-listpack-value", 64, 0),
        ("zset-max-ziplist-entries", 128, 0),
        ("zset-max-ziplist-value", 64, 0),
        ("stream-node-max-bytes", 4096, 0),
        ("stream-node-max-entries", 100, 0),
        ("hll-sparse-max-bytes", 3000, 0),
        ("lua-time-limit", 5000, 0),
    ];

    private static readonly (string Name, Func<RespSession, string> Value)[] Settings =
    [
        ("save", static _ => ""),
        ("appendonly", static _ => "yes"),
        ("appendfsync", static _ => "always"),
        ("databases", static _ => Text(TenantDatabase.Count)),
        ("maxmemory", static _ => "0"),
        ("maxmemory-policy", static _ => "noeviction"),
        ("timeout", static _ => "0"),
        ("tcp-keepalive", static _ => $"{ClientKeepAlive.IdleSeconds}"),
        ("maxclients", static s => Text(s.Clients.MaxClients)),
        ("maxmemory-clients", static s => Text(s.Clients.MaxHeldBytes)),
        ("io-threads", static _ => "1"),
        ("cluster-enabled", static _ => "no"),
        ("requirepass", static _ => ""),
        ("slowlog-log-slower-than", static _ => "-1"),
        ("latency-monitor-threshold", static _ => "0"),
        ("latency-tracking", static _ => "no"),
        (Notifications, static s => (s.Server.Channels.FindSetting(s.ChannelScope) ?? KeyEventSetting.Default).ToString()),
        .. Tunings.Select(static t => (t.Name, (Func<RespSession, string>)(_ => Text(t.Value)))),
        ("proto-max-bulk-len", static s => Text(s.Server.Limits.MaxValueBytes)),
        ("client-query-buffer-limit", static s => Text(s.Server.Limits.MaxCommandBytes)),
    ];

    /// <summary>CONFIG GET pattern ...</summary>
    public static void Get(RespSession session, RespArguments a)
    {
        if (a.Count > 2 + MaxPatterns)
        {
            session.Writer.Error($"ERR CONFIG GET takes at most {MaxPatterns} patterns");
            return;
        }

        var isFound = new bool[Settings.Length];
        for (var i = 2; i < a.Count; i++)
        {
            // No setting has such a long name.
            if (a[i].Length > GlobPattern.MaxBytes)
                continue;
            var pattern = new GlobPattern(Encoding.Latin1.GetBytes(Encoding.Latin1.GetString(a[i]).ToLowerInvariant()));
            for (var k = 0; k < Settings.Length; k++)
                isFound[k] |= pattern.Matches(Encoding.ASCII.GetBytes(Settings[k].Name));
        }

        var found = Settings.Where((_, k) => isFound[k]).ToList();
        session.Writer.Map(found.Count);
        foreach (var (name, value) in found)
        {
            session.Writer.Bulk(name);
            session.Writer.Bulk(value(session));
        }
    }

    /// <summary>CONFIG SET name value [name value ...]</summary>
    public static void Set(RespSession session, RespArguments a)
    {
        if (a.Count % 2 != 0)
        {
            session.Writer.Error(Replies.Syntax);
            return;
        }

        var (names, refusal, events) = (new HashSet<int>(), (string?)null, (KeyEventSetting?)null);
        for (var i = 2; i < a.Count; i += 2)
        {
            var name = Encoding.Latin1.GetString(a[i][..Math.Min(a[i].Length, GlobPattern.MaxBytes)]);
            var setting = Array.FindIndex(Settings, s => s.Name.Equals(name, StringComparison.OrdinalIgnoreCase));
            if (setting < 0)
            {
                session.Writer.Error($"ERR Unknown option or number of arguments for CONFIG SET - '{CommandIndex.Quote(a[i])}'");
                return;
            }

            var value = Encoding.Latin1.GetString(a[i + 1][..Math.Min(a[i + 1].Length, GlobPattern.MaxBytes)]);
            refusal ??= !names.Add(setting) ? Refuse(Settings[setting].Name, "duplicate parameter")
                : Settings[setting].Name == Notifications ? ReadEvents(session, value, out events)
                : RefusalOf(Settings[setting].Name, Settings[setting].Value(session), value);
        }

        // Without the values: one of them can be a password.
        session.BeginAudit($"CONFIG SET {string.Join(' ', names.Select(n => Settings[n].Name))}")?.End(refusal ?? "OK");
        if (refusal is null && events is not null)
            session.Server.Channels.ChangeSetting(session.ChannelScope, events);
        if (refusal is null)
            session.Writer.Ok();
        else
            session.Writer.Error(refusal);
    }

    /// <summary>CONFIG RESETSTAT has no effect: the counters belong to all tenants.</summary>
    public static void ResetStat(RespSession session, RespArguments a) => session.Writer.Ok();

    /// <summary>Returns a refusal or null. A token that can only read changes nothing, and may ask for flags that are set already.</summary>
    /// <param name="events">The tenant's new setting; null if it stays.</param>
    private static string? ReadEvents(RespSession session, string value, out KeyEventSetting? events)
    {
        events = null;
        var current = session.Server.Channels.FindSetting(session.ChannelScope);
        var allowed = current is null ? KeyEventSetting.DefaultFlags : KeyEventSetting.Flags;
        if (!value.All(allowed.Contains))
            return Refuse(Notifications, $"allowed event classes are {allowed}");
        if (current is null)
            return null;
        var wanted = KeyEventSetting.Parse(value)!;
        if (session.Grant is { Role: TokenRole.ReadOnly } grant)
            return current.Includes(wanted) ? null : $"NOPERM The token '{grant.Name}' can only read, and cannot change {Notifications}";
        events = wanted;
        return null;
    }

    private static string? RefusalOf(string name, string current, string value)
    {
        if (Array.FindIndex(Tunings, t => t.Name == name) is var tuning and >= 0)
            return BytesOf(value) >= Tunings[tuning].Minimum ? null : Refuse(name, "argument couldn't be parsed into an integer");
        // Versions up to 0.3 had this value. A client that is alive does not notice the probes.
        if (name == "tcp-keepalive" && BytesOf(value) == 0)
            return null;
        var isTrue = value.Equals(current, StringComparison.OrdinalIgnoreCase) || (BytesOf(value) is { } bytes && bytes == BytesOf(current));
        return isTrue ? null : Refuse(name, $"the value is '{current}', and clients cannot change it");
    }

    private static string Refuse(string name, string reason) => $"ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}";

    /// <summary>Reads a number with a unit of Redis, such as 100mb; null if the text is malformed.</summary>
    private static long? BytesOf(string value)
    {
        var digits = value.TrimEnd([.. "kmgbKMGB"]);
        long? unit = value[digits.Length..].ToUpperInvariant() switch
        {
            "" or "B" => 1,
            "K" => 1_000,
            "KB" => 1 << 10,
            "M" => 1_000_000,
            "MB" => 1 << 20,
            "G" => 1_000_000_000,
            "GB" => 1 << 30,
            _ => null,
        };
        return long.TryParse(digits, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number)
            && number is > -(1L << 32) and < 1L << 32 ? number * unit : null;
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}
