using System.Reflection;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore.Http;
using RaftKv.Caching;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Redis.Connections;
using RaftKv.Server.Listeners;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Numbers of log events: unique within the sources that a section of the manual names, which lists the warnings and errors. Numbers of
/// released events never change.
/// </summary>
public sealed partial class LogEventTests
{
    private const string Page = "docs/guide/logs.md";

    /// <summary>Sections of the manual, each with the namespaces whose events it lists. The first match counts.</summary>
    private static readonly (string Namespace, string Section)[] Sections =
    [
        ("RaftKv.Consensus.Transport", "Connections between nodes"), ("RaftKv.Consensus", "Groups"),
        ("RaftKv.Hosting.Remote", "Clients"), ("RaftKv.Hosting.Ports", "Clients"),
        ("RaftKv.Hosting.Backup", "Archive"), ("RaftKv.Hosting", "Node"), ("RaftKv.Caching", "Cache"),
        ("RaftKv.Redis.Audit", "Administration"), ("RaftKv.Redis", "Clients"), ("RaftKv.AspNetCore", "Clients"), ("RaftKv.Server", "Clients"),
    ];

    /// <summary>Numbers of the events below a warning, which the manual does not list.</summary>
    private static readonly (string Section, string Level, int[] Numbers)[] Unlisted =
    [
        ("Cache", "info", [91]), ("Node", "info", [566]),
        ("Clients", "debug", [91]),
        ("Node", "info", [1, 2, 3, 5, 6, 7, 8, 9, 10, 11, 16, 17, 18, 21, 37, 48, 344, 400]), ("Node", "debug", [19, 585]),
        ("Groups", "info", [10, 31, 42, 58, 72]),
        ("Connections between nodes", "info", [1, 2, 9, 11, 12, 15, 17, 21]), ("Connections between nodes", "debug", [7, 14]),
        ("Clients", "info", [61, 64, 81, 520, 530]), ("Clients", "debug", [22, 24, 63, 521]),
        ("Node", "info", [361, 362]), ("Archive", "info", [2, 381, 382, 386, 387, 388]), ("Administration", "info", [1]),
    ];

    private static readonly List<(string Section, LoggerMessageAttribute Event)> Events =
    [
        .. from assembly in new[]
            { typeof(Invariant), typeof(Operation), typeof(RaftKvNode), typeof(RespServer), typeof(ServerHost), typeof(CacheWatch), typeof(HttpApi) }
               .Select(t => t.Assembly)
           from type in assembly.GetTypes()
           from method in type.GetMethods(
               BindingFlags.Instance | BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly)
           from declared in method.GetCustomAttributes<LoggerMessageAttribute>()
           select (Sections.First(s => type.Namespace!.StartsWith(s.Namespace, StringComparison.Ordinal)).Section, declared),
    ];

    [Fact]
    public void Every_event_has_a_number_of_its_own()
    {
        Assert.All(Events, e => Assert.InRange(e.Event.EventId, 1, 999));
        Assert.Empty(Events.GroupBy(e => (e.Section, e.Event.EventId)).Where(g => g.Count() > 1).Select(g => g.Key));
        var anonymous = SourceTree.Files("src").Where(f => CallWithoutNumber().IsMatch(f.Code)).Select(f => f.Path);
        Assert.Empty(anonymous);
    }

    [Fact]
    public void The_manual_lists_every_warning_and_error_with_its_level()
    {
        var listed = SourceTree.Read(Page).Split("\n## ")[1..]
            .SelectMany(section => Row().Matches(section).Select(row => (Section: section.Split('\n')[0], Row: row))).ToList();
        Assert.Equal(
            Events.Select(e => $"{e.Section} {e.Event.EventId} {NameOf(e.Event)}").Order(StringComparer.Ordinal),
            listed.Select(l => $"{l.Section} {l.Row.Groups["number"]} {l.Row.Groups["level"]}")
                .Concat(Unlisted.SelectMany(u => u.Numbers.Select(number => $"{u.Section} {number} {u.Level}"))).Order(StringComparer.Ordinal));
        Assert.All(Unlisted, u => Assert.True(u.Level is "info" or "debug"));
        Assert.All(listed, l => Assert.False(string.IsNullOrWhiteSpace(l.Row.Groups["action"].Value), $"{l.Row}: what to do?"));
    }

    private static string NameOf(LoggerMessageAttribute declared) => declared.Level switch
    {
        // The first one of a refused node is a warning, and its repetitions are for debugging.
        LogLevel.None => "warning",
        LogLevel.Information => "info",
        var level => level.ToString().ToLowerInvariant(),
    };

    [GeneratedRegex(@"^\| (?<number>\d+) \| (?<level>[a-z]+) \| [^|]+ \|(?<action>[^|]*)\|$", RegexOptions.Multiline)]
    private static partial Regex Row();

    [GeneratedRegex(@"\.Log(Trace|Debug|Information|Warning|Error|Critical)\(")]
    private static partial Regex CallWithoutNumber();
}
