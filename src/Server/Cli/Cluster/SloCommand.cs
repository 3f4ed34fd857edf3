using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class SloCommand
{
    public static Command Create()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var target = new Option<double>("--target")
        {
            Description = "Part of a year in which each key must be writable, in percent",
            HelpName = "PERCENT",
            DefaultValueFactory = _ => FailoverApi.DefaultTarget,
            CustomParser = ReadTarget,
        };
        var command = new Command("slo", """
            Shows how long changes of leaders have stopped writes, and the used part of a year's budget.

            Examples:
              raftkv slo
              raftkv slo --target 99.99
              raftkv slo --json | jq .cluster.usedPercent
            """)
        {
            target, endpoint, json,
        };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<AvailabilityReport>(
            parsed, endpoint, json, HttpMethod.Get, string.Create(CultureInfo.InvariantCulture, $"/v1/availability?target={parsed.GetValue(target)}"),
            null, Show, cancellation));
        return command;
    }

    /// <summary>Describes a time with its two largest units.</summary>
    internal static string Describe(TimeSpan time) =>
        time.TotalDays >= 1 ? $"{Terminal.Number(time.Days)} d {Terminal.Number(time.Hours)} h"
        : time.TotalHours >= 1 ? $"{Terminal.Number(time.Hours)} h {Terminal.Number(time.Minutes)} min"
        : time.TotalMinutes >= 1 ? $"{Terminal.Number(time.Minutes)} min {Terminal.Number(time.Seconds)} s"
        : $"{time.TotalSeconds.ToString("0.###", CultureInfo.InvariantCulture)} s";

    private static double ReadTarget(ArgumentResult result)
    {
        var text = result.Tokens is [var token] ? token.Value : "";
        if (FailoverApi.TryReadTarget(text, out var target))
            return target;
        result.AddError($"--target is '{Terminal.Printable(text)}'; allowed: {FailoverApi.AllowedTargets}");
        return 0;
    }

    private static void Show(AvailabilityReport report)
    {
        var table = new TextTable("tenant", "failovers", "p50 ms", "p99 ms", "planned", "used ms", "budget %");
        foreach (var row in report.Tenants.Prepend(report.Cluster))
            table.Add(
                row.Tenant ?? "(all groups)", Cell.Number(row.Failovers), Decimal(row.P50Ms), Decimal(row.P99Ms), Cell.Number(row.Planned),
                Decimal(row.UsedMs), Decimal(row.UsedPercent));
        var console = Terminal.Create();
        console.WriteTable(table);
        console.Profile.Out.Writer.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{report.Target} % allows {Describe(TimeSpan.FromMilliseconds(report.BudgetMs))} a year; "
            + $"period: the 12 months from {report.Since:yyyy-MM-dd}"));
    }

    private static Cell Decimal(double? number) => new(number?.ToString("0.###", CultureInfo.InvariantCulture) ?? "-", Fit.Number)
    {
        Shown = number?.ToString("#,0.0", CultureInfo.InvariantCulture) ?? "-",
    };
}
