using System.CommandLine;
using System.Globalization;
using RaftKv.AspNetCore.Http;

namespace RaftKv.Server.Cli;

internal static class ClusterCommand
{
    public static Command Create() => new("cluster", """
        Changes a running cluster as a whole.

        Example:
          raftkv cluster upgrade
        """)
    {
        CreateUpgrade(),
    };

    private static Command CreateUpgrade()
    {
        var (endpoint, yes) = (NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("upgrade",
            "Raises the feature level to that of the version that all nodes run. Earlier versions can then no longer open the data "
                + "directories. Needed only for nodes with --manual-upgrade.")
        {
            yes, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var at = parsed.GetValue(endpoint)!;
            Confirmation.Require(parsed, yes, "After this, no node can return to the earlier version.");
            var level = NodeClient.Read<UpgradeResponse>(at,
                await NodeClient.SendAsync(at, HttpMethod.Post, "/v1/cluster/upgrade", null, cancellation));
            Console.Out.WriteLine(string.Create(CultureInfo.InvariantCulture, $"the cluster has feature level {level.FeatureLevel}"));
            return ExitCode.Ok;
        });
        return command;
    }
}
