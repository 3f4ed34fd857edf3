using System.CommandLine;
using System.Text;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class KeyCommand
{
    public static Command Create() => new("key", """
        Creates a master key, and shows and rotates the keys that encrypt the data of a node.

        Examples:
          raftkv key create /etc/raftkv/key
          raftkv key status
          raftkv key rotate --endpoint 10.0.0.2:8080
          raftkv key admin-token --data /var/lib/raftkv --key-file /etc/raftkv/key
        """)
    {
        CreateCreate(), CreateStatus(), CreateRotate(), CreateAdminToken(),
    };

    private static Command CreateCreate()
    {
        var file = new Argument<string>("FILE") { Description = "The new file. Only its owner can read it" };
        var command = new Command("create", "Writes a random master key to a new file, for 'raftkv serve --key-file'. No node is asked.") { file };
        command.SetAction(parsed =>
        {
            var path = LocalPath.Resolve(file.Name, parsed.GetValue(file)!);
            try
            {
                using var stream = PrivateAccess.OpenFile(path, FileMode.CreateNew, FileAccess.Write, FileShare.None);
                var files = new RetryingFileSystem(new PhysicalFileSystem());
                if (!DiskSync.WriteNewFile(files, stream, Encoding.ASCII.GetBytes(MasterKey.CreateText() + "\n")))
                    Console.Error.WriteLine($"raftkv: the directory of {path} cannot be synced, so a power cut could lose the new file");
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                throw new CommandLineException(ExitCode.Failed, $"the key was not created: {e.Message}", e);
            }

            Console.Out.WriteLine($"created {path}. Keep a copy in another place: without the key, the data that it encrypts is lost.");
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateStatus()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("status", "Shows the data keys of the addressed node, and how much data each of them encrypts.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<EncryptionDescription>(
            parsed, endpoint, json, HttpMethod.Get, "/v1/encryption", null, Show, cancellation));
        return command;
    }

    private static Command CreateRotate()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("rotate",
            "Gives the addressed node a new data key for new files. Older files keep their keys until the node replaces them.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<EncryptionDescription>(
            parsed, endpoint, json, HttpMethod.Post, "/v1/encryption/rotate", null, Show, cancellation));
        return command;
    }

    private static Command CreateAdminToken()
    {
        var data = new Option<string>("--data") { Description = "The node's data directory", HelpName = "DIRECTORY", Required = true };
        var key = new Option<string?>("--key-file")
        {
            Description = $"File with the master key, for an encrypted directory [default: {MasterKeyVariable.FileName} or {MasterKeyVariable.Name}]",
            HelpName = "FILE",
        };
        var command = new Command("admin-token",
            "Prints the administrator's access token from a data directory, also from an encrypted one. No node is asked.") { data, key };
        command.SetAction(parsed =>
        {
            var directory = LocalPath.Resolve(data.Name, parsed.GetValue(data)!);
            var path = Path.Combine(directory, AdministratorToken.FileName);
            try
            {
                var file = new AdministratorFile(new PhysicalFileSystem(), directory, ReadMasterKey(parsed.GetValue(key)));
                Console.Out.WriteLine(file.OpenReader().Read()[0]);
                return ExitCode.Ok;
            }
            catch (InvalidDataException e)
            {
                throw new CommandLineException(ExitCode.Failed, e.InnerException is FileNotFoundException
                    ? $"{path} does not exist; a node creates it when it starts with --require-token" : $"{path} gives no token: {e.Message}", e);
            }
        });
        return command;
    }

    /// <summary>Finds the master key as <c>raftkv serve</c> does; null if there is none.</summary>
    private static MasterKey? ReadMasterKey(string? file)
    {
        var options = new RaftKvOptions();
        if ((file ?? Environment.GetEnvironmentVariable(MasterKeyVariable.FileName)) is { Length: > 0 } path)
            options.KeyFile = LocalPath.Resolve("--key-file", path);
        MasterKeyVariable.AddTo(options);
        try
        {
            return options.ReadMasterKey();
        }
        catch (MasterKeyException e)
        {
            throw CommandLineException.Usage(e.Message);
        }
    }

    private static void Show(EncryptionDescription node)
    {
        if (node.MasterKey is null)
        {
            Console.Out.WriteLine($"The data of {node.Node} is not encrypted.");
            return;
        }

        Console.Out.WriteLine($"The data of {node.Node} is encrypted. Its master key has the id {node.MasterKey}.");
        var table = new TextTable("data key", "created", "files");
        foreach (var key in node.DataKeys.Where((key, i) => i == 0 || key.Bytes > 0))
            table.Add($"{key.Number}", $"{key.Created:yyyy-MM-dd HH:mm}Z", QuantityText.OfBytes(key.Bytes));
        Terminal.Create().WriteTable(table);
    }
}
