using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class PatientStreamTests
{
    [Fact]
    public async Task A_silent_upload_ends_a_minute_after_the_last_sign_of_its_client()
    {
        var began = Ambient.Time.GetTimestamp();
        await BackupPipe.RunAsync((_, token) => Wait.SimulatedAsync(TimeSpan.FromMinutes(30), token), async body =>
        {
            using var stream = new PatientStream(body, Ambient.Time);
            var reading = stream.ReadAsync(new byte[1]).AsTask();
            for (var i = 0; i < 4; i++)
            {
                await Wait.SimulatedAsync(TimeSpan.FromSeconds(50), default);
                stream.Prolong();
            }

            return await Assert.ThrowsAsync<RestoreException>(() => reading);
        });
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 260, 261);
    }
}
