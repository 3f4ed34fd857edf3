using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Three groups whose log times differ by hours, after the wall clocks were set. Databases of the default tenant lie in all
/// of them. A date means the same everywhere, also in the first request of a connection, which does not know the group yet.
/// </summary>
public sealed class GroupTimeTests : IDisposable
{
    private const long Wall = 1_795_248_000_000, Date = Wall + 90_000;

    private readonly SeparateGroups _groups = new(3);
    private readonly TenantDirectory _tenants;

    public GroupTimeTests()
    {
        for (var group = 0u; group <= 3; group++)
        {
            var error = (group - 2L) * 3_600_000;
            (_groups[group].Time, _groups[group].WallLead) = (Wall + error, -error);
            _groups[group].Expire(Wall + error);
        }

        _tenants = new TenantDirectory(_groups, () => RespFixture.Ring, new(), TimeSpan.FromSeconds(5));
    }

    public void Dispose() => _groups.Dispose();

    [Theory]
    [InlineData("SET k v PXAT {0}")]
    [InlineData("PEXPIREAT old {0} / RENAME old k")]
    [InlineData("GETEX old PXAT {0} / RENAME old k")]
    [InlineData("MULTI / SET k v PXAT {0} / EXEC")]
    public async Task The_first_request_of_a_connection_can_contain_a_date(string commands)
    {
        var groups = new HashSet<uint>();
        for (var database = 1; database < 16; database++)
        {
            await RunAsync(new FixedRoute(PartitionRoute.Default), $"SELECT {database} / SET old v");
            var reply = await RunAsync(new FixedRoute(PartitionRoute.Default), $"SELECT {database} / {commands} / PTTL k / PEXPIRETIME k");
            Assert.EndsWith($":90000 :{Date}", reply, StringComparison.Ordinal);
            groups.Add((await _tenants.ReadLocalRecordAsync(TenantDatabase.NameOf("default", 0, database), default))!.Partitions[0].Group);
        }

        Assert.Equal(3, groups.Count);
    }

    /// <summary>The groups of a transaction convert the dates, and their own log times apply to the results.</summary>
    [Fact]
    public async Task A_transaction_over_groups_has_the_right_dates_and_times_to_live()
    {
        for (var database = 1; database < 16; database++)
        {
            var reply = await RunAsync(new FixedRoute(PartitionRoute.Default),
                $"MULTI / SET k v PXAT {Date} / SELECT {database} / SET k v PXAT {Date} / PTTL k / PEXPIRETIME k / SELECT 0 / PTTL k / EXEC");
            Assert.EndsWith($"*7 +OK +OK +OK :90000 :{Date} +OK :90000", reply, StringComparison.Ordinal);
            // The source and the target can be in different groups.
            reply = await RunAsync(new FixedRoute(PartitionRoute.Default),
                $"COPY k moved DB {database} / SELECT {database} / PTTL moved / PEXPIRETIME moved");
            Assert.Equal($":1 +OK :90000 :{Date}", reply);
        }
    }

    /// <summary>The node converts the date for the group that had the partition before a move.</summary>
    [Fact]
    public async Task A_date_is_converted_again_when_the_partition_has_moved()
    {
        await _tenants.CreateAsync("orders");
        var record = (await _tenants.ReadLocalRecordAsync("orders", default))!;
        var group = record.Partitions[0].Group;
        foreach (var former in new uint[] { 1, 2, 3 }.Where(g => g != group))
        {
            var stale = new TenantRouters(_groups, TimeProvider.System)
                .Admit("orders", record.With(0, record.Partitions[0] with { Group = former }), revision: 1);
            Assert.Equal($"+OK :90000 :{Date}", await RunAsync(stale, $"SET k v PXAT {Date} / PTTL k / PEXPIRETIME k"));
        }
    }

    /// <summary>Sends commands over a new connection, one by one. {0} is the date.</summary>
    private async Task<string> RunAsync(IKeyRouter keys, string commands)
    {
        var context = new ServerContext(_groups, keys, static () => throw new InvalidOperationException("unused"), NullLogger.Instance)
        {
            RoutesOfDatabase = _tenants.RoutesOfDatabase,
        };
        using var client = new RespFixture.Client(new RespServer(context), 64 << 10);
        var replies = new List<string>();
        foreach (var command in string.Format(CultureInfo.InvariantCulture, commands, Date).Split(" / "))
        {
            var reply = await client.DoAsync(command.Split(' '));
            replies.Add(reply.TrimEnd().Replace("\r\n", " ", StringComparison.Ordinal));
        }

        return string.Join(' ', replies);
    }
}
