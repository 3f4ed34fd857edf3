namespace RaftKv.AspNetCore.Http;

/// <summary>Describes a route in the <see cref="OpenApiDocument"/>, as metadata of its endpoint.</summary>
/// <remarks>
/// Do not describe a route with <c>Accepts</c> of ASP.NET Core: it refuses the content type that <c>curl -d</c> sends.
/// </remarks>
/// <param name="Name">Name of the operation. Generated clients use it for their methods, so released names never change.</param>
/// <param name="Summary">Effect of the route.</param>
internal sealed record RouteDescription(string Name, string Summary)
{
    /// <summary>Describes a route with one response.</summary>
    /// <param name="answer">Type of the JSON in the response with status 200.</param>
    public RouteDescription(string name, string summary, Type answer)
        : this(name, summary) => Answers = [new(StatusCodes.Status200OK, answer)];

    /// <summary>Successful responses, the most frequent one first, and refusals with their own JSON.</summary>
    public IReadOnlyList<RouteAnswer> Answers { get; init; } = [new(StatusCodes.Status204NoContent)];

    /// <summary>Type of the JSON in the request; <c>byte[]</c> for any bytes; null if the request has no body.</summary>
    public Type? Body { get; init; }

    /// <summary>Parameters in the query and in headers. Parameters in the path follow from the route.</summary>
    public IReadOnlyList<RouteParameter> Parameters { get; init; } = [];
}

/// <summary>A response of a route.</summary>
/// <param name="Type">Type of its JSON; null if it has no JSON.</param>
/// <param name="MediaType">Format of its body; null for plain JSON, or no body.</param>
internal sealed record RouteAnswer(int Status, Type? Type = null, string? MediaType = null)
{
    /// <summary>Names of its headers.</summary>
    public IReadOnlyList<string> Headers { get; init; } = [];
}

/// <summary>A parameter of a route.</summary>
/// <param name="Type">Type of its value: string, long or bool.</param>
/// <param name="Summary">Its meaning.</param>
internal sealed record RouteParameter(string Name, Type Type, string Summary)
{
    public static readonly RouteParameter DryRun = new("dryRun", typeof(bool), "True to return only the partitions that would move.");

    public bool IsHeader { get; init; }

    public bool IsRequired { get; init; }
}
