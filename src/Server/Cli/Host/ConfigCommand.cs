using System.CommandLine;
using System.Net;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Tables;
using RaftKv.Server.Listeners;

namespace RaftKv.Server.Cli;

internal static class ConfigCommand
{
    public static Command Create() => new("config", """
        Checks configuration files of raftkv serve. No node is asked or started.

        Example:
          raftkv config check n1.json
        """)
    {
        CreateCheck(),
    };

    private static Command CreateCheck()
    {
        var file = new Argument<string>("FILE") { Description = "The file, or - for standard input" };
        var command = new Command(
            "check",
            "Shows all settings with which a node would start, and where each comes from. The exit code is 2 if the file is wrong.") { file };
        command.SetAction(parsed =>
        {
            Show(ServeSettings.FromEnvironment().Over(ServeSettings.FromFile(parsed.GetValue(file)!)));
            return ExitCode.Ok;
        });
        return command;
    }

    private static void Show(ServeSettings settings)
    {
        // Flags can add these settings. Placeholders allow the other settings to be checked without them.
        var id = (string?)settings.Get("id") ?? ((string?)settings.Get("cluster"))?.Split('=')[0].Trim() ?? "n1";
        var placeholders = ServeSettings.None.With("id", id).With("data", "data");
        if (settings.Get("join") is null)
            placeholders = placeholders.With("cluster", $"{id}=localhost:7001");
        var whole = settings.Over(placeholders);
        var options = whole.ToOptions();
        var host = whole.ToHostSettings();
        var (resp, http, respTls, httpTls) = (ReadAddress("resp", host.Resp), ReadAddress("http", host.Http),
            ReadAddress("respTls", host.RespTls), ReadAddress("httpTls", host.HttpTls));
        HostRun.RefuseSharedPorts(new ClientEndpoints(ToEndPoint(resp), ToEndPoint(http), ToEndPoint(respTls), ToEndPoint(httpTls)), [options]);
        var table = new TextTable("setting", "value", "from");
        foreach (var setting in Setting.All)
        {
            var isMissing = settings.SourceOf(setting) is null && whole.SourceOf(setting) is not null;
            table.Add(Cell.State(setting.Key), new(isMissing ? "missing" : setting.Describe(options, host), Fit.Wrap),
                new(isMissing ? $"to be given by {setting.Flag}" : settings.SourceOf(setting) ?? "default", Fit.Wrap));
        }

        foreach (var name in options.Notes.UnusedVariables)
            table.Add(new Cell(name, Fit.Wrap), new("ignored: no setting", Fit.Wrap), new("variable", Fit.Wrap));
        Terminal.Create().WriteTable(table);
        CommandWarnings.Print([.. options.Notes.Warnings, .. host.FindOpenPorts(resp, http, respTls, httpTls).Select(p => $"{p}")], Console.Error);

        HostPort? ReadAddress(string name, string text) => ListenAddress.Read(settings.NameOf(Setting.Find(name)!), text);

        // Host names are not resolved: they may be known only on the node's machine.
        static IPEndPoint? ToEndPoint(HostPort? known) => known is { Address: { } address, Port: var port } ? new(address, port) : null;
    }
}
