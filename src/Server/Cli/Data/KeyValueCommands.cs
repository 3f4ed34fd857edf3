using System.Buffers;
using System.CommandLine;
using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;

namespace RaftKv.Server.Cli;

/// <summary>Commands that read, write and delete one key.</summary>
internal static class KeyValueCommands
{
    public static Command CreateGet()
    {
        var (key, tenant, endpoint) = (Key(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var json = new Option<bool>("--json") { Description = "Prints a line of JSON with kind and value, or for each page of a collection" };
        var command = new Command("get", """
            Prints the value of a key. A file or pipe gets its bytes.
            A collection has a line for each element, with tabs between the parts. Hash: field, value. List: index, value. Set: member.
            Sorted set: rank, member, score. Stream: id, then each field and its value.
            Bytes that do not fit into such a line are printed as base64:...
            """)
        {
            key, tenant, json, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, name, read, isJson) = (parsed.GetValue(endpoint)!, parsed.GetValue(tenant)!, parsed.GetValue(key)!, parsed.GetValue(json));
            try
            {
                var value = await NodeClient.SendBytesAsync(at, HttpMethod.Get, PathOf(name, read), null, cancellation);
                if (isJson)
                    Console.Out.WriteLine(JsonOf(value));
                else
                    Terminal.WriteValue(value);
            }
            catch (CommandLineException e) when (e.Status == StatusCodes.Status409Conflict)
            {
                if (!await CollectionPrinter.TryPrintAsync(at, PathOf(name, read, "elements"), isJson, cancellation))
                    throw;
            }

            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreatePut()
    {
        var (key, tenant, endpoint) = (Key(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var value = new Argument<string?>("VALUE") { Description = "The value; without it, standard input", Arity = ArgumentArity.ZeroOrOne };
        var timeToLive = UnitOption.Seconds("--ttl", "Time after which the key expires, in seconds or with a unit [default: never]");
        var command = new Command("put", "Writes the value of a key.") { key, value, timeToLive, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            var path = PathOf(parsed.GetValue(tenant)!, parsed.GetValue(key)!);
            if (parsed.GetValue(timeToLive) is { } seconds)
                path += seconds > 0 ? $"?ttlMs={1000L * seconds}"
                    : throw CommandLineException.Usage($"--ttl is {seconds}; allowed: 1 second or more");
            using var content = new ByteArrayContent(
                parsed.GetValue(value) is { } text ? Encoding.UTF8.GetBytes(text) : await ReadInputAsync(cancellation));
            await NodeClient.SendBytesAsync(parsed.GetValue(endpoint)!, HttpMethod.Put, path, content, cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    public static Command CreateDelete()
    {
        var (key, tenant, endpoint) = (Key(), LockCommand.Tenant(), NodeClient.EndpointOption());
        var command = new Command("del", "Deletes a key. The exit code is 1 if it does not exist.") { key, tenant, endpoint };
        command.SetAction(async (parsed, cancellation) =>
        {
            await NodeClient.SendBytesAsync(
                parsed.GetValue(endpoint)!, HttpMethod.Delete, PathOf(parsed.GetValue(tenant)!, parsed.GetValue(key)!), null, cancellation);
            return ExitCode.Ok;
        });
        return command;
    }

    private static string JsonOf(byte[] value)
    {
        var text = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(text))
        {
            json.WriteStartObject();
            json.WriteString("kind", KeyKinds.Value);
            ChangeJson.WriteBytes(json, "value", "valueBase64", value);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(text.WrittenSpan);
    }

    /// <summary>Reads standard input to its end. It may be slow, and a node ends a request whose body arrives slowly.</summary>
    private static async Task<byte[]> ReadInputAsync(CancellationToken cancellation)
    {
        await using var input = Console.OpenStandardInput();
        var value = GC.AllocateUninitializedArray<byte>(KeyApi.MaxValue + 1);
        int length;
        try
        {
            length = await input.ReadAtLeastAsync(value, value.Length, throwOnEndOfStream: false, cancellation);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CommandLineException(ExitCode.Failed, $"standard input cannot be read: {e.Message}", e);
        }

        return length <= KeyApi.MaxValue ? value[..length]
            : throw new CommandLineException(ExitCode.Failed, $"standard input exceeds the limit of a value, {KeyApi.MaxValue} bytes");
    }

    private static Argument<string> Key() => new("KEY") { Description = "The key" };

    private static string PathOf(string tenant, string key, string segment = "keys") => key is not ("" or "." or "..")
        ? $"{LockCommand.PathOf(tenant, segment)}/{Uri.EscapeDataString(key)}"
        : throw CommandLineException.Usage($"KEY is '{key}', which the path of a request cannot contain; use a Redis client");
}
