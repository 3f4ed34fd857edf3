using System.Text.Json;
using Microsoft.AspNetCore.Http.Features;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>Reads request bodies and writes responses of the API: JSON, or a status with one sentence about the error.</summary>
internal static class ApiResponse
{
    /// <summary>Maximum body of most requests, bytes. Longer bodies need an allotment.</summary>
    public const int MaxBody = 64 << 10;

    /// <summary>Time for work that depends on other nodes, such as emptying a group.</summary>
    private static readonly TimeSpan WorkTime = TimeSpan.FromSeconds(20);

    /// <summary>A hundred years in milliseconds.</summary>
    private const long MaxMilliseconds = 36_500L * 86_400_000;

    public static (int Status, byte[] Body) NoContent => (StatusCodes.Status204NoContent, []);

    public static (int Status, byte[] Body) Ok<T>(T value) => (StatusCodes.Status200OK, ClusterJson.Serialize(value));

    public static (int Status, byte[] Body) Created<T>(T value) => (StatusCodes.Status201Created, ClusterJson.Serialize(value));

    /// <summary>Returns the JSON in the body of a request; null if it has no body.</summary>
    public static async Task<T?> ReadJsonAsync<T>(HttpContext context)
        where T : class =>
        await ReadAsync(context) is { } body ? ParseJson<T>(context, body) : null;

    /// <summary>Returns the JSON in a body. The response gets the warnings about it.</summary>
    public static T ParseJson<T>(HttpContext context, ReadOnlySpan<byte> body) =>
        RequestJson.Read<T>(body, warning => IgnoredInput.Warn(context, warning));

    /// <summary>Returns the body of a request; null if it has none.</summary>
    /// <exception cref="BadHttpRequestException">The body is longer.</exception>
    public static async Task<byte[]?> ReadAsync(HttpContext context)
    {
        using var buffer = new PooledBuffer();
        if (!await TryReadAsync(context, buffer, MaxBody, memory: null, grow: null))
            return null;
        var body = buffer.Span.ToArray();
        RequestNotes.SetBody(context, body);
        return body;
    }

    /// <summary>Reads the body of a request into an empty buffer. False if it has none.</summary>
    /// <param name="grow">
    /// Called with the new total before the body takes more memory than <see cref="MaxBody"/>. It can wait or throw.
    /// </param>
    /// <exception cref="BadHttpRequestException">The body is longer.</exception>
    public static async Task<bool> TryReadAsync(
        HttpContext context, PooledBuffer body, int maxBytes, MemoryAccount.Allotment? memory, Func<long, ValueTask>? grow)
    {
        if (!HasBody(context))
            return false;
        if (context.Request.ContentLength > maxBytes)
            throw new BadHttpRequestException(TooLong(maxBytes), StatusCodes.Status413PayloadTooLarge);
        // Kestrel's own limit applies to all other requests. It counts the framing of chunks too: six bytes for a byte.
        if (context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
            limit.MaxRequestBodySize = 6 * (maxBytes + 1L);
        // Memory grows with received bytes, not with the announced length.
        var announced = context.Request.ContentLength ?? maxBytes;
        for (var size = (int)Math.Min(announced, MaxBody - 1); ;)
        {
            // One byte more shows whether the body ends here.
            var wanted = size + 1 - body.Length;
            var into = body.GetMemory(wanted)[..wanted];
            body.Advance(memory is { Bytes: > 0 } ? await ReadReservedAsync(context, into, memory) : await ReadAsync(context, into));
            var length = body.Length;
            // An empty value must not be stored in place of the one that was sent.
            if (length == 0 && context.Request.ContentLength > 0)
                throw new BadHttpRequestException($"A middleware of the application has consumed the body; try the content type {HttpBody.Bytes}.");
            if (length <= size)
                return true;
            if (length > maxBytes)
                throw new BadHttpRequestException(TooLong(maxBytes), StatusCodes.Status413PayloadTooLarge);
            // A body that a middleware decompresses is longer than announced.
            size = (int)Math.Min((4L * length) - 1, length <= announced ? announced : maxBytes);
            if (grow is not null)
                await grow(size);
        }
    }

    /// <summary>True if a request has a body. In HTTP/2, no header needs to announce it.</summary>
    private static bool HasBody(HttpContext context) => context.Request.ContentLength is { } length ? length > 0
        : context.Request.Headers.ContainsKey("Transfer-Encoding")
            || context.Features.Get<IHttpRequestBodyDetectionFeature>() is { CanHaveBody: true };

    /// <summary>Aborts a request that stalls while others wait. Kestrel's minimum rate is an average, which allows a pause of hours.</summary>
    private static async Task<int> ReadReservedAsync(HttpContext context, Memory<byte> into, MemoryAccount.Allotment memory)
    {
        SlowClientGuard.Begin(context, memory);
        var read = ReadAsync(context, into).AsTask();
        await SlowClientGuard.WaitAsync(context, read);
        return await read;
    }

    private static async ValueTask<int> ReadAsync(HttpContext context, Memory<byte> into)
    {
        ConnectionWait.SetWaitsForClient(context);
        try
        {
            return await context.Request.Body.ReadAtLeastAsync(into, into.Length, throwOnEndOfStream: false, context.RequestAborted);
        }
        catch (IOException e) when (e.InnerException is OverflowException)
        {
            // Kestrel reports this malformed chunk as an internal error.
            throw new BadHttpRequestException("A chunk of the request has an invalid length.", e);
        }
        catch (Exception e) when (e is OperationCanceledException or IOException and not BadHttpRequestException)
        {
            // The connection ended. Without Abort Kestrel would try to read the rest of the body and log an error.
            context.Abort();
            // Kestrel cancels its own token later, on another thread.
            context.RequestAborted = new CancellationToken(canceled: true);
            throw;
        }
        finally
        {
            ConnectionWait.SetWaitsForNode(context);
        }
    }

    /// <summary>Runs work that may wait for other clients or nodes. The wait ends when this node stops.</summary>
    /// <param name="wait">The work. It must leave no state behind when it is cancelled.</param>
    /// <exception cref="UnavailableException">The node is stopping.</exception>
    public static async Task<T> WaitAsync<T>(HttpContext context, Func<CancellationToken, Task<T>> wait)
    {
        var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, stopping);
        try
        {
            return await wait(either.Token);
        }
        catch (OperationCanceledException e) when (stopping.IsCancellationRequested && !context.RequestAborted.IsCancellationRequested)
        {
            var failure = new UnavailableException(UnavailableCause.Stopping, "This node is stopping. Repeat the request at another node.");
            if (PartialEffect.IsMarked(e))
                PartialEffect.Mark(failure);
            throw failure;
        }
    }

    /// <summary>Runs a creation whose repetition would create a second thing. After its first step, no failure gets status 503.</summary>
    public static async Task<(int Status, byte[] Body)> CreateOnceAsync(Func<Task<(int Status, byte[] Body)>> create)
    {
        try
        {
            return await create();
        }
        catch (UnavailableException e) when (PartialEffect.IsMarked(e))
        {
            throw new ProblemException(ProblemCode.OutcomeUnknown, Problem.Of(e).Detail);
        }
    }

    /// <summary>Runs work for at most <see cref="WorkTime"/>.</summary>
    /// <param name="reason">The reason for a delay, which the message of the exception contains.</param>
    /// <exception cref="ProblemException">The time is over.</exception>
    public static async Task<T> LimitTimeAsync<T>(Func<CancellationToken, Task<T>> work, string reason, CancellationToken cancellation)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        late.CancelAfter(WorkTime);
        try
        {
            return await work(late.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new ProblemException(ProblemCode.NotFinished,
                $"The request is not complete after {WorkTime.TotalSeconds} s: {reason}. Repeat the request.");
        }
    }

    /// <summary>Writes the result of a handler, or the message of its exception.</summary>
    /// <param name="begins">True if the handler writes a successful response itself.</param>
    public static async Task WriteAsync(HttpContext context, Func<Task<(int Status, byte[] Body)>> answer, bool begins = false)
    {
        try
        {
            var (status, body) = await answer();
            if (begins)
                return;
            if (status == StatusCodes.Status204NoContent)
                context.Response.StatusCode = status;
            else
                await HttpBody.WriteAsync(context, status, HttpBody.Json, body);
        }
        catch (Exception e) when (context.RequestAborted.IsCancellationRequested
            && e is OperationCanceledException or IOException and not BadHttpRequestException)
        {
            // The client is gone.
        }
        catch (Exception e) when (e is RaftKvException or ArgumentException or JsonException or BadHttpRequestException)
        {
            if (e is OutcomeUnknownException { Request.Session: not 0 } unknown)
                RequestNotes.ReportUnknownWrite(context, unknown);
            await Problem.Of(e).WriteAsync(context);
        }
    }

    /// <summary>True if the same request may succeed later.</summary>
    public static bool IsTransient(Exception failure) =>
        Problem.Of(failure).Status is StatusCodes.Status429TooManyRequests or >= StatusCodes.Status500InternalServerError;

    /// <summary>True if a parameter of the query is <c>true</c>, false if it is <c>false</c> or missing.</summary>
    /// <exception cref="ArgumentException">The value is not possible.</exception>
    public static bool IsTrue(HttpContext context, string name) => context.Request.Query[name].ToString() switch
    {
        "" or "false" => false,
        "true" => true,
        var other => throw new ArgumentException($"The parameter '{name}' is '{other}'; it must be true or false."),
    };

    /// <summary>
    /// Converts a time of a request. Times beyond a hundred years are clamped, and then refused by the limit of the
    /// parameter.
    /// </summary>
    public static TimeSpan Milliseconds(long milliseconds) => TimeSpan.FromMilliseconds(Math.Clamp(milliseconds, -MaxMilliseconds, MaxMilliseconds));

    private static string TooLong(int maxBytes) => $"The body of the request exceeds the limit of {maxBytes} bytes.";
}
