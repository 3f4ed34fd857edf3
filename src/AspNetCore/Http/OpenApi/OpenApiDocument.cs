using System.Reflection;
using System.Text;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Routing.Patterns;
using Microsoft.AspNetCore.WebUtilities;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/openapi.json: describes all routes (OpenAPI 3.1), for generators of clients. The document follows from the mapped
/// endpoints with their <see cref="RouteDescription"/>, and from the types in <see cref="ClusterJson"/>.
/// </summary>
internal sealed class OpenApiDocument
{
    private const string AdministratorsToken = "administratorToken", TenantsToken = "tenantToken", MetricsToken = "metricsToken",
        RefusalName = "Problem";

    private static readonly string Version =
        typeof(OpenApiDocument).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion.Split('+')[0];

    private readonly JsonSchemas _schemas = new();

    public static void Map(IEndpointRouteBuilder app)
    {
        var text = new Lazy<string>(
            () => new OpenApiDocument().Describe(app.DataSources.SelectMany(d => d.Endpoints).OfType<RouteEndpoint>()).ToJsonString());
        app.MapGet("/v1/openapi.json", (HttpContext context) => HttpBody.WriteAsync(context, StatusCodes.Status200OK, HttpBody.Json,
                Encoding.UTF8.GetBytes(WithServer(text.Value, context.Request.PathBase))))
            // The document has no data of the cluster.
            .WithMetadata(new RouteRights(RouteAccess.None), new RouteDescription("getOpenApi", "Returns this document.")
            {
                Answers = [new(StatusCodes.Status200OK, MediaType: HttpBody.Json)],
            });
    }

    /// <summary>Names the path at which an application has the routes. It can differ from request to request.</summary>
    private static string WithServer(string document, PathString path) =>
        path.HasValue ? document.Replace(ServerAt("/").ToJsonString(), ServerAt(path).ToJsonString(), StringComparison.Ordinal) : document;

    private static JsonObject ServerAt(PathString path) => new() { ["url"] = path.ToUriComponent() };

    /// <summary>Describes all endpoints that have a <see cref="RouteDescription"/>.</summary>
    private JsonObject Describe(IEnumerable<RouteEndpoint> endpoints)
    {
        var paths = new JsonObject();
        foreach (var endpoint in endpoints)
        {
            if (endpoint.Metadata.GetMetadata<RouteDescription>() is not { } route)
                continue;
            var path = PathOf(endpoint.RoutePattern);
            if (paths[path] is null)
                paths[path] = new JsonObject();
            // Some routes for GET also answer HEAD.
            paths[path]![endpoint.Metadata.GetRequiredMetadata<IHttpMethodMetadata>().HttpMethods[0].ToLowerInvariant()] = Describe(endpoint, route);
        }

        var refusal = new JsonObject
        {
            ["description"] = $"The request was refused or failed. The reason is {Problem.ContentType} for clients that accept it, otherwise text.",
            ["content"] = new JsonObject { [Problem.ContentType] = Schema(_schemas.Of(typeof(Problem))), ["text/plain"] = Schema(TypeOf("string")) },
        };
        return new JsonObject
        {
            ["openapi"] = "3.1.0",
            ["info"] = new JsonObject { ["title"] = "RaftKv", ["version"] = Version },
            ["servers"] = new JsonArray(ServerAt("/")),
            ["paths"] = paths,
            ["components"] = new JsonObject
            {
                ["schemas"] = _schemas.Objects,
                ["responses"] = new JsonObject { [RefusalName] = refusal },
                ["securitySchemes"] = new JsonObject
                {
                    [AdministratorsToken] = SchemeOf("The administrator's token. Only nodes with --require-token need a token."),
                    [TenantsToken] = SchemeOf("A token of the tenant in the path. With the role read-only, only GET."),
                    [MetricsToken] = SchemeOf("A token with the role metrics."),
                },
            },
        };
    }

    private JsonObject Describe(RouteEndpoint endpoint, RouteDescription route)
    {
        var responses = new JsonObject();
        foreach (var answers in route.Answers.GroupBy(a => a.Status))
            responses[$"{answers.Key}"] = Describe([.. answers]);
        responses["default"] = new JsonObject { ["$ref"] = $"#/components/responses/{RefusalName}" };
        var operation = new JsonObject
        {
            ["operationId"] = route.Name,
            ["summary"] = route.Summary,
            ["parameters"] = new JsonArray(
                [.. endpoint.RoutePattern.Parameters.Select(p => Describe(p, endpoint.RoutePattern)), .. route.Parameters.Select(Describe)]),
            ["responses"] = responses,
            ["security"] = SecurityOf(endpoint),
        };
        if (route.Body is { } body)
            operation["requestBody"] = new JsonObject
            {
                ["content"] = body == typeof(byte[]) ? new JsonObject { [HttpBody.Bytes] = Schema(Bytes()) }
                    : new JsonObject { ["application/json"] = Schema(_schemas.Of(body)) },
            };
        return operation;
    }

    /// <summary>Describes the response with a status. It can have several formats, and different JSON.</summary>
    private JsonObject Describe(IReadOnlyList<RouteAnswer> answers)
    {
        var response = new JsonObject { ["description"] = ReasonPhrases.GetReasonPhrase(answers[0].Status) };
        if (answers[0].Headers.Count > 0)
            response["headers"] = new JsonObject(answers[0].Headers.Select(h => KeyValuePair.Create<string, JsonNode?>(h, Schema(TypeOf("string")))));
        var content = new JsonObject();
        foreach (var format in answers.Where(a => a.Type is not null || a.MediaType is not null).GroupBy(a => a.MediaType ?? HttpBody.Json))
        {
            var schemas = format.Select(a =>
                a.Type is not null ? _schemas.Of(a.Type) : format.Key == HttpBody.Bytes ? Bytes() : TypeOf("string")).ToArray();
            content[format.Key.Split(';')[0]] = Schema(schemas.Length == 1 ? schemas[0] : new JsonObject { ["oneOf"] = new JsonArray(schemas) });
        }

        if (content.Count > 0)
            response["content"] = content;
        return response;
    }

    private static JsonObject Describe(RoutePatternParameterPart parameter, RoutePattern route) => new()
    {
        ["name"] = parameter.Name,
        ["in"] = "path",
        ["description"] = NameInQuery.FindForm(PathOf(route), parameter.Name) is { } form
            ? $"Any name, escaped. A proxy can change it in the path, but not in this form of the route: {form}"
            : "A name or number that needs no escaping.",
        ["required"] = true,
        ["schema"] = TypeOf(parameter.ParameterPolicies.Count > 0 ? "integer" : "string"),
    };

    private JsonObject Describe(RouteParameter parameter) => new()
    {
        ["name"] = parameter.Name,
        ["in"] = parameter.IsHeader ? "header" : "query",
        ["description"] = parameter.Summary,
        ["required"] = parameter.IsRequired,
        ["schema"] = _schemas.Of(parameter.Type),
    };

    /// <summary>Returns the tokens that are valid for a route. The first item, without a token, is for nodes that require none.</summary>
    private static JsonArray SecurityOf(RouteEndpoint endpoint) => RouteRights.IsPublic(PathOf(endpoint.RoutePattern)) ? []
        : RouteRights.Of(endpoint, endpoint.Metadata.GetRequiredMetadata<IHttpMethodMetadata>().HttpMethods[0]) switch
        {
            RouteAccess.None => [],
            RouteAccess.Administrator => new(new JsonObject(), Requirement(AdministratorsToken)),
            RouteAccess.Metrics => new(new JsonObject(), Requirement(MetricsToken), Requirement(AdministratorsToken)),
            _ => new(new JsonObject(), Requirement(TenantsToken), Requirement(AdministratorsToken)),
        };

    /// <summary>Returns the path without the constraints of its parameters.</summary>
    private static string PathOf(RoutePattern pattern) => "/" + string.Join('/', pattern.PathSegments.Select(s =>
        s.Parts[0] is RoutePatternParameterPart parameter ? $"{{{parameter.Name}}}" : ((RoutePatternLiteralPart)s.Parts[0]).Content));

    private static JsonObject Requirement(string scheme) => new() { [scheme] = new JsonArray() };

    private static JsonObject SchemeOf(string description) => new()
    {
        ["type"] = "http",
        ["scheme"] = "bearer",
        ["description"] = $"{description} If a proxy needs the header Authorization, use RaftKv-Authorization.",
    };

    private static JsonObject Schema(JsonNode schema) => new() { ["schema"] = schema };

    private static JsonObject TypeOf(string name) => new() { ["type"] = name };

    private static JsonObject Bytes() => new() { ["type"] = "string", ["format"] = "binary" };
}
