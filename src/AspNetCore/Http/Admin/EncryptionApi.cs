using RaftKv.Hosting.Cluster;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Encryption of this node's data: GET /v1/encryption returns its keys, and POST /v1/encryption/rotate adds a data key. Errors: 409 if
/// the data is not encrypted, 503 if the disk has no space or does not work.
/// </summary>
internal static class EncryptionApi
{
    public static void Map(IEndpointRouteBuilder app, NodeEncryption encryption)
    {
        app.MapGet("/v1/encryption", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await RunAsync(encryption.Describe)))
            .WithMetadata(new RouteRights(RouteAccess.Administrator) { IsForDiagnosis = true })
            .WithMetadata(new RouteDescription("getEncryption", "Returns the keys that encrypt this node's data.", typeof(EncryptionDescription)));
        app.MapPost("/v1/encryption/rotate", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await RunAsync(() =>
            encryption.Rotate() ? encryption.Describe()
                : throw new ProblemException(ProblemCode.ChangeNotPossible, "The data of this node is not encrypted."))))
            .WithMetadata(new RouteDescription("rotateDataKey", "Adds a data key, with which this node encrypts new files.",
                typeof(EncryptionDescription)));
    }

    /// <summary>Runs work that waits for the disk on another thread.</summary>
    private static Task<(int Status, byte[] Body)> RunAsync(Func<EncryptionDescription> work) => Task.Run(() =>
    {
        try
        {
            return ApiResponse.Ok(work());
        }
        catch (IOException e)
        {
            throw new ProblemException(ProblemCode.Unavailable, $"The data directory cannot be used: {e.Message}");
        }
    });
}
