using System.Net.Sockets;
using System.Security.Authentication;
using RaftKv.Engine;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>An outage of an object store is outlasted, and wrong settings are not taken for one.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class StoreOutageTests
{
    [Theory]
    [InlineData("500 InternalError", false)]
    [InlineData("429 TooManyRequests", false)]
    [InlineData("400 RequestTimeout", false)]
    [InlineData("409 ConditionalRequestConflict", false)]
    [InlineData("no listener", false)]
    [InlineData("page of a proxy", false)]
    [InlineData("silence", false)]
    [InlineData("504 GatewayTimeout", true)]
    [InlineData("reset", true)]
    public async Task An_outage_that_begins_at_any_request_costs_nothing(string fault, bool isAnswerLost)
    {
        var content = new byte[2_500];
        new Random(1).NextBytes(content);
        // A short object, the five requests of a long one, a listing, two reads and two deletions.
        for (var failing = 1; failing <= 11; failing++)
        {
            var (objects, left, end) = (new MemoryObjects(), failing, DateTimeOffset.MinValue);
            var place = Open(objects);
            await place.ListAsync(default);
            objects.BeforeRequest = (_, token) =>
                (!isAnswerLost && Begins()) || Ambient.Time.GetUtcNow() < end ? FailAsync(fault, token) : Task.CompletedTask;
            objects.AfterRequest = () => _ = isAnswerLost && Begins() ? throw FailureOf(fault) : 0;
            foreach (var length in new[] { 100, content.Length })
                await place.CreateAsync($"{length}", stream => stream.WriteAsync(content.AsMemory(0, length)).AsTask(), default);
            var files = await place.ListAsync(default);
            Assert.Equal([100L, 2_500L], files.Select(file => file.Length!.Value));
            foreach (var file in files)
            {
                var read = new byte[file.Length!.Value];
                await using (var stream = place.OpenRead(file))
                    await stream.ReadExactlyAsync(read);
                Assert.Equal(content[..read.Length], read);
                await place.DeleteAsync(file.Name, default);
            }

            Assert.True(left <= 0 && objects.Objects.IsEmpty && place.Outage is null);

            bool Begins()
            {
                if (--left == 0)
                    end = Ambient.Time.GetUtcNow().AddSeconds(59);
                return left == 0;
            }
        }
    }

    [Theory]
    [InlineData("403 SignatureDoesNotMatch", 0)]
    [InlineData("404 NoSuchBucket", 0)]
    [InlineData("400 AuthorizationHeaderMalformed", 0)]
    [InlineData("301 PermanentRedirect", 0)]
    [InlineData("501 NotImplemented", 0)]
    [InlineData("page of a proxy", 0)]
    [InlineData("certificate", 0)]
    [InlineData("no listener", 10)]
    [InlineData("silence", 60)]
    [InlineData("reset", 60)]
    [InlineData("503 SlowDown", 60)]
    public async Task A_store_that_never_works_fails_after_the_time_for_its_fault(string fault, int seconds)
    {
        var (place, began) = (Open(new() { BeforeRequest = (_, token) => FailAsync(fault, token) }), Ambient.Time.GetTimestamp());
        await Assert.ThrowsAsync<BackupStoreException>(() => place.CreateAsync("f", stream => stream.WriteAsync(new byte[1]).AsTask(), default));
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, seconds, seconds == 0 ? 0.04 : seconds + 3.1);
    }

    [Fact]
    public async Task The_caller_ends_the_wait_at_once()
    {
        var (place, began) = (Open(new() { BeforeRequest = (_, token) => FailAsync("reset", token) }), Ambient.Time.GetTimestamp());
        using var limit = new TimeLimit(TimeSpan.FromSeconds(20));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => place.ListAsync(limit.Token));
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 20, 20.1);
    }

    private static BucketPlace Open(MemoryObjects objects) => new(new(objects.Store, Ambient.Time), new("s3", "b", "p")) { Parts = new(1_000, 3) };

    private static Task FailAsync(string fault, CancellationToken token) =>
        fault == "silence" ? new TaskCompletionSource().Task.WaitAsync(token) : Task.FromException(FailureOf(fault));

    private static Exception FailureOf(string fault) => fault switch
    {
        "no listener" => new HttpRequestException(fault, new SocketException((int)SocketError.ConnectionRefused)),
        "reset" => new IOException(fault, new SocketException((int)SocketError.ConnectionReset)),
        "certificate" => new HttpRequestException(HttpRequestError.SecureConnectionError, fault, new AuthenticationException()),
        "page of a proxy" => new InvalidDataException(fault),
        _ => MemoryObjects.Refusal(int.Parse(fault[..3], null), fault[4..]),
    };
}
