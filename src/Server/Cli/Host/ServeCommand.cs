using System.CommandLine;
using RaftKv.Server.Listeners;

namespace RaftKv.Server.Cli;

internal static class ServeCommand
{
    public static Command Create()
    {
        var config = new Option<string>("--config")
        {
            Description = "JSON file with these settings: \"id\", \"data\", ... Flags override it. 'raftkv config check FILE' shows the result",
            HelpName = "FILE",
        };
        var flags = Setting.All.Select(s => (Setting: s, Flag: s.CreateFlag())).ToList();
        var command = new Command("serve", """
            Runs one node of a cluster.

            Prints one line to standard output when GET /readyz answers 200. Logs go to standard error.
            SIGTERM, SIGINT and SIGHUP stop the node after it has transferred its leaderships.
            Exit codes: 0 stopped by a signal, 1 failed while it ran, 2 wrong usage, 3 could not start.

            Examples:
              raftkv serve --id n1 --data data/n1 --cluster n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003
              raftkv serve --config n1.json --resp 0.0.0.0:6379
              raftkv serve --config n1.json --listen 0.0.0.0:7001
              raftkv serve --config n1.json --resp-tls 0.0.0.0:6380 --http-tls 0.0.0.0:8443 --tls-cert n1.crt --tls-key n1.key
              raftkv serve --id n4 --data data/n4 --listen 127.0.0.1:7004 --join 127.0.0.1:7001
              raftkv serve --id raftkv-0 --data data --join dns:raftkv-nodes:7001 --cluster-secret cluster.secret
            """)
        {
            config,
        };
        flags.ForEach(f => command.Options.Add(f.Flag));
        command.SetAction((parsed, _) =>
        {
            var exit = new ExitLog();
            // First of all, because each other setting can be wrong.
            exit.Format = parsed.GetValue((Option<string?>)flags.Single(f => f.Setting.Key == "logFormat").Flag) ?? exit.Format;
            return exit.RunAsync(() =>
            {
                var given = ServeSettings.None;
                foreach (var (setting, flag) in flags.Where(f => parsed.GetResult(f.Flag) is not null))
                    given = given.With(setting.Key, flag is Option<string?> text ? parsed.GetValue(text)! : "true");
                var settings = given.Over(ServeSettings.FromEnvironment());
                if (parsed.GetValue(config) is { } file)
                    settings = settings.Over(ServeSettings.FromFile(file));
                exit.Format = (string?)settings.Get("logFormat");
                return RunAsync(settings);
            });
        });
        return command;
    }

    private static Task<int> RunAsync(ServeSettings settings)
    {
        var options = settings.ToOptions();
        var host = settings.ToHostSettings();
        var asked = new ClientEndpoints(settings.ToListenAddress("resp", host.Resp), settings.ToListenAddress("http", host.Http),
            settings.ToListenAddress("respTls", host.RespTls), settings.ToListenAddress("httpTls", host.HttpTls));
        return new HostRun(asked, [options], host).RunAsync(async (node, endpoints, cancellation) =>
        {
            // Printed when GET /readyz answers 200. Until then the node already runs and answers, because it may have
            // to wait for other nodes.
            if (await Task.WhenAny(node.FirstReady, node.Failure).WaitAsync(cancellation) != node.FirstReady)
                return;
            var served = endpoints.All.Select(e => $"{e.Protocol} on {e.Address}").ToList();
            var serves = served.Count > 0 ? $" serves {string.Join(", ", served)}" : " runs";
            Terminal.RequireWritable();
            Console.Out.WriteLine(
                $"ready: node {node.Name}{serves}, {Terminal.Count(node.Describe().Nodes.Count, "member")}, "
                + $"{Terminal.Count(node.Describe().Groups.Count, "group")}");
        });
    }
}
