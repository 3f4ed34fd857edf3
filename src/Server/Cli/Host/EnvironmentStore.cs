using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Azure.Core;
using Azure.Identity;
using Azure.Storage.Blobs;
using RaftKv.Backup.Azure;
using RaftKv.Backup.S3;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.Server.Cli;

/// <summary>An object store whose endpoint and credentials come from the usual variables of its maker. Its SDK is loaded at the first use.</summary>
internal sealed class EnvironmentStore(string scheme, Func<IObjectClient> connect) : BackupStore(scheme, connect)
{
    /// <summary>Returns the stores for all schemes.</summary>
    /// <param name="variables">Returns the value of a variable; null if it is not set.</param>
    public static IReadOnlyList<BackupStore> Of(Func<string, string?> variables)
    {
        return [new EnvironmentStore("s3", () => ConnectS3(Read)), new EnvironmentStore("azblob", () => ConnectAzure(Read))];

        // A secret that was made from a file often ends with a line break.
        string? Read(string name) => variables(name)?.Trim() is { Length: > 0 } value ? value : null;
    }

    private static IObjectClient ConnectS3(Func<string, string?> read)
    {
        var (endpoint, region) = (read("AWS_ENDPOINT_URL_S3") ?? read("AWS_ENDPOINT_URL"), read("AWS_REGION") ?? read("AWS_DEFAULT_REGION"));
        if (endpoint is null && region is null)
            throw new BackupStoreException("s3:// needs the variable AWS_REGION, or AWS_ENDPOINT_URL for a compatible store");
        if (endpoint is not null && !(Uri.TryCreate(endpoint, UriKind.Absolute, out var uri) && uri is { Scheme: "http" or "https", UserInfo: "" }))
            throw new BackupStoreException("AWS_ENDPOINT_URL is wrong; allowed: https://HOST:PORT or http://HOST:PORT");
        AWSCredentials? keys = (read("AWS_ACCESS_KEY_ID"), read("AWS_SECRET_ACCESS_KEY"), read("AWS_SESSION_TOKEN")) switch
        {
            ({ } id, { } secret, null) => new BasicAWSCredentials(id, secret),
            ({ } id, { } secret, { } token) => new SessionAWSCredentials(id, secret, token),
            // Only Amazon gets the credentials of the machine's role.
            (null, null, _) when endpoint is null => null,
            _ => throw new BackupStoreException("s3:// needs both variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        };
        try
        {
            var config = endpoint is null ? new AmazonS3Config { RegionEndpoint = RegionEndpoint.GetBySystemName(region) }
                : new AmazonS3Config { ServiceURL = endpoint, ForcePathStyle = true, AuthenticationRegion = region ?? "us-east-1" };
            return new S3BackupStore(keys is null ? new AmazonS3Client(config) : new AmazonS3Client(keys, config)).Client;
        }
        catch (Exception e) when (e is AmazonClientException or ArgumentException)
        {
            throw new BackupStoreException("the SDK of S3 refuses its settings: check AWS_REGION, AWS_PROFILE and the credentials");
        }
    }

    private static IObjectClient ConnectAzure(Func<string, string?> read)
    {
        // With the default of five repetitions, the deadline of a request would hide the reason of its failure.
        var options = new BlobClientOptions { Retry = { MaxRetries = 3 } };
        try
        {
            if (read("AZURE_STORAGE_CONNECTION_STRING") is { } connection)
                return new AzureBackupStore(new(connection, options)).Client;
        }
        catch (Exception e) when (e is FormatException or ArgumentException)
        {
            throw new BackupStoreException("AZURE_STORAGE_CONNECTION_STRING is no connection string of a storage account");
        }

        if (read("AZURE_STORAGE_ACCOUNT") is not { } account || !account.All(char.IsAsciiLetterOrDigit))
            throw new BackupStoreException("azblob:// needs the variable AZURE_STORAGE_CONNECTION_STRING, or a name in AZURE_STORAGE_ACCOUNT");
        TokenCredential identity = read("AZURE_FEDERATED_TOKEN_FILE") is not null ? new WorkloadIdentityCredential() : new ManagedIdentityCredential(
            read("AZURE_CLIENT_ID") is { } id ? ManagedIdentityId.FromUserAssignedClientId(id) : ManagedIdentityId.SystemAssigned);
        return new AzureBackupStore(new(new Uri($"https://{account}.blob.core.windows.net"), identity, options)).Client;
    }
}
