using System.Globalization;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// LOCK.WITH and LEASE.SET do what the same write does without a token, in each database, inside and outside MULTI. Two
/// tenants with the same keys show it: one client uses tokens, the other does not.
/// </summary>
public sealed class FencedCommandTests
{
    /// <summary>Arguments for the writes of the command table. Other commands are refused, whatever their arguments are.</summary>
    private static readonly string[] s_writes =
    [
        "set {t}a 1", "set {t}a 1 GET KEEPTTL", "set {t}n 1 NX EX 100", "set {t}a 1 PXAT 1100000", "set {t}a 1 NX", "setnx {t}n 1",
        "setex {t}a 100 v", "psetex {t}a 100000 v", "getset {t}a v", "getdel {t}a", "getex {t}a EX 100", "mset {t}a 1 {t}n 2", "mset {t}a 1 n 2",
        "append {t}a x", "setrange {t}a 1 x", "incr {t}a",
        "decr {t}a", "incrby {t}a 2", "decrby {t}a 2", "incrbyfloat {t}a 0.5", "incr {t}text", "del {t}a {t}none", "del {t}a b", "unlink {t}a",
        "rename {t}a {t}n", "renamenx {t}a {t}text", "copy {t}a {t}n", "copy {t}a {t}text", "copy {t}a {t}text REPLACE", "expire {t}a 100",
        "pexpire {t}a 100000 GT", "expireat {t}a 99999999999", "pexpireat {t}a 99999999999999", "persist {t}text", "lease.set {t}E (E) {t}a v",
        "sadd {t}n a b", "sadd {t}a a", "srem {t}s a", "spop {t}s 5", "smove {t}s {t}n a", "sinterstore {t}a {t}s", "sunionstore {t}n {t}s {t}none",
        "sdiffstore {t}a {t}s {t}s", "pfadd {t}n a", "pfadd {t}a a", "pfmerge {t}n {t}none",
        "zadd {t}z 5 a 6 c", "zadd {t}z NX INCR 1 a", "zincrby {t}z 2 a", "zrem {t}z a", "zpopmin {t}z", "zpopmax {t}z 2", "zmpop 2 {t}n {t}z MIN",
        "zremrangebyrank {t}z 0 0", "zremrangebyscore {t}z 0 9", "zremrangebylex {t}z - (b", "zrangestore {t}a {t}z 0 0", "zunionstore {t}n 1 {t}z",
        "zinterstore {t}a 2 {t}z {t}n", "zdiffstore {t}n 2 {t}z {t}a", "zdiffstore {t}n 1 {t}z",
        "geoadd {t}z CH 13.4 52.5 a 2.3 48.9 c",
        "lpush {t}list x", "rpush {t}list x y", "lpushx {t}list x", "rpushx {t}list x", "lpop {t}list", "rpop {t}list 2", "lset {t}list 0 x",
        "ltrim {t}list 1 1", "linsert {t}list BEFORE 2 x", "lrem {t}list 0 2", "lmove {t}list {t}list LEFT RIGHT", "rpoplpush {t}list {t}n",
        "lmpop 2 {t}n {t}list LEFT",
        "hset {t}h f 2 g 3", "hset {t}a f 1", "hmset {t}n f 1", "hsetnx {t}h f 2", "hsetnx {t}h g 2", "hdel {t}h f", "hincrby {t}h f 2",
        "hincrbyfloat {t}h f 0.5",
        "xadd {t}n 1 f v", "xdel {t}n 1", "xtrim {t}n MAXLEN 0", "xsetid {t}n 1", "xack {t}n g 1", "xclaim {t}n g c 0 1", "xautoclaim {t}n g c 0 0",
        "xreadgroup GROUP g c STREAMS {t}n >",
    ];

    /// <summary>Log time and wall time, in milliseconds.</summary>
    private const long Time = 1_000_000;

    private static readonly string[] s_keys = ["{t}a", "{t}text", "{t}n", "n", "b", "first", "second", "last"];

    public static TheoryData<string> Writes => [.. CommandTable.All.Where(IsAllowed).Select(c => c.Name)];

    [Theory]
    [MemberData(nameof(Writes))]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task Each_write_of_the_command_table_does_the_same_behind_LOCK_WITH(string name)
    {
        var samples = s_writes.Where(w => w.Split(' ')[0] == name).ToList();
        Assert.NotEmpty(samples);
        foreach (var sample in samples)
            await CompareAsync($"LOCK.WITH {{t}}L (L) {sample}", sample, partitions: 1 + (samples.IndexOf(sample) & 1));
    }

    [Fact]
    public async Task All_other_commands_of_the_table_are_refused_behind_LOCK_WITH()
    {
        using var fixture = new RespFixture();
        fixture.Executor.Time = Time;
        var tenant = await Side.CreateAsync(fixture, "fenced", 2);
        var before = await tenant.ReadAllAsync();
        foreach (var command in CommandTable.All.Where(c => !IsAllowed(c)))
        {
            var arguments = string.Join(' ', Enumerable.Repeat("{t}a", Math.Abs(command.Arity) - 1).Prepend($"LOCK.WITH {{t}}L (L) {command.Name}"));
            Assert.StartsWith("-", await tenant.DoAsync(arguments), StringComparison.Ordinal);
            await tenant.DoAsync("MULTI");
            await tenant.DoAsync("SELECT 1");
            await tenant.DoAsync(arguments);
            Assert.StartsWith("*2\r\n+OK\r\n-", await tenant.DoAsync("EXEC"), StringComparison.Ordinal);
            await tenant.DoAsync("SELECT 0");
        }

        Assert.Equal(before, await tenant.ReadAllAsync());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task LEASE_SET_writes_like_SET(int partitions) => await CompareAsync("LEASE.SET {t}E (E) {t}a v", "SET {t}a v", partitions);

    /// <summary>No command inside MULTI can read a key of one database before it writes to another one.</summary>
    [Theory]
    [InlineData("COPY {t}a {t}n DB 2")]
    [InlineData("COPY {t}a {t}n REPLACE DB 2")]
    public async Task COPY_to_another_database_is_refused_behind_LOCK_WITH(string copy)
    {
        using var fixture = new RespFixture();
        fixture.Executor.Time = Time;
        var tenant = await Side.CreateAsync(fixture, "fenced", 1);
        var before = await tenant.ReadAllAsync();
        Assert.StartsWith("-CROSSSLOT", await tenant.DoAsync($"LOCK.WITH {{t}}L (L) {copy}"), StringComparison.Ordinal);
        await tenant.DoAsync("MULTI");
        await tenant.DoAsync("SET {t}a changed");
        Assert.Equal("-ERR Inside MULTI a key cannot be copied to another database\r\n", await tenant.DoAsync($"LOCK.WITH {{t}}L (L) {copy}"));
        Assert.StartsWith("-EXECABORT", await tenant.DoAsync("EXEC"), StringComparison.Ordinal);
        Assert.Equal(before, await tenant.ReadAllAsync());
    }

    /// <summary>The refused command is left out, and the transaction begins again with the others.</summary>
    [Fact]
    public async Task Behind_a_refused_command_each_key_is_written_to_its_database()
    {
        using var fixture = new RespFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = await Side.CreateAsync(fixture, "fenced", 2);
        const string Commands = "MULTI / SET first 0 / MSET n 1 {t}L 1 / SELECT 1 / SET second 1 / LOCK.WITH {t}L (L) SET last 1 "
            + "/ SELECT 0 / SET b 0";
        foreach (var command in Commands.Split(" / "))
            await tenant.DoAsync(command);
        var reply = await tenant.DoAsync("EXEC");
        Assert.StartsWith("*7\r\n+OK\r\n-WRONGTYPE", reply, StringComparison.Ordinal);
        Assert.EndsWith("\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n", reply, StringComparison.Ordinal);
        Assert.Equal("*4\r\n$1\r\n0\r\n$1\r\n0\r\n$-1\r\n$-1\r\n", await tenant.DoAsync("MGET first b second last"));
        await tenant.DoAsync("SELECT 1");
        Assert.Equal("*4\r\n$-1\r\n$2\r\nb1\r\n$1\r\n1\r\n$1\r\n1\r\n", await tenant.DoAsync("MGET first b second last"));
    }

    /// <summary>The token of LOCK.WITH stands before all commands in the list of databases, although its command comes later.</summary>
    [Fact]
    public async Task Before_a_refused_command_of_another_database_each_key_is_written_to_its_own()
    {
        using var fixture = new RespFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = await Side.CreateAsync(fixture, "fenced", 2);
        foreach (var command in "MULTI / SET first 0 / SELECT 1 / MSET n 1 {t}L 1 / LOCK.WITH {t}L (L) SET last 1".Split(" / "))
            await tenant.DoAsync(command);
        Assert.StartsWith("*4\r\n+OK\r\n+OK\r\n-WRONGTYPE", await tenant.DoAsync("EXEC"), StringComparison.Ordinal);
        Assert.Equal("*3\r\n$-1\r\n$-1\r\n$1\r\n1\r\n", await tenant.DoAsync("MGET first n last"));
        await tenant.DoAsync("SELECT 0");
        Assert.Equal("*3\r\n$1\r\n0\r\n$-1\r\n$-1\r\n", await tenant.DoAsync("MGET first n last"));
    }

    [Fact]
    public async Task A_transaction_of_refused_commands_only_returns_their_refusals()
    {
        using var fixture = new RespFixture();
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var tenant = await Side.CreateAsync(fixture, "fenced", 2);
        // Some of these keys are in the partition of the lock, and some in the other one.
        for (var i = 0; i < 8; i++)
        {
            await tenant.DoAsync("MULTI");
            await tenant.DoAsync($"MSET n{i} 1 {{t}}L 2");
            Assert.StartsWith("*1\r\n-WRONGTYPE", await tenant.DoAsync("EXEC"), StringComparison.Ordinal);
            Assert.Equal("$-1\r\n", await tenant.DoAsync($"GET n{i}"));
        }
    }

    private static bool IsAllowed(RespCommand command) =>
        command is { IsWrite: true, ReadsBeforeWriting: false, FindInnerCommand: null } and ({ Keys.First: > 0 } or { FindKeys: not null })
        && ((command.Flags & (CommandFlags.NoMulti | CommandFlags.Blocking)) == 0 || command.WaitsWhen is not null);

    /// <summary>Runs a command with a token at one tenant, and its equivalent at the other.</summary>
    private static async Task CompareAsync(string fenced, string plain, int partitions)
    {
        // Outside MULTI, then between writes to both databases: in the first, in the second, and back in the first.
        foreach (var way in new[] { "*", "SELECT 1 / *", "MULTI / * / EXEC", "MULTI / SET first 1 / SELECT 1 / SET second 2 / * / INCR last / EXEC",
            "MULTI / SET first 1 / SELECT 1 / SET second 2 / SELECT 0 / * / INCR last / EXEC" })
        {
            using var fixture = new RespFixture();
            fixture.Executor.Time = Time;
            var needsCollections = CommandTable.Index.Find(Encoding.ASCII.GetBytes(plain.Split(' ')[0]))!.Group is not ("string" or "generic");
            fixture.Executor.FeatureLevel = needsCollections ? FeatureLevel.Current : FeatureLevel.First;
            var (one, other) = (await Side.CreateAsync(fixture, "fenced", partitions), await Side.CreateAsync(fixture, "plain", partitions));
            var (replies, expected) = ("", "");
            foreach (var step in way.Split(" / "))
            {
                replies += await one.DoAsync(step == "*" ? fenced : step);
                expected += await other.DoAsync(step == "*" ? plain : step);
            }

            Assert.Equal($"{way}: {expected}", $"{way}: {replies}");
            Assert.Equal($"{way}: {await other.ReadAllAsync()}", $"{way}: {await one.ReadAllAsync()}");
        }
    }

    /// <summary>A client of a tenant with keys, a lock and a lease in the databases 0 and 1.</summary>
    private sealed class Side(RespFixture.Client client)
    {
        private readonly Dictionary<(string, int), string> _tokens = [];
        private int _database;

        public static async Task<Side> CreateAsync(RespFixture fixture, string name, int partitions)
        {
            var side = new Side(fixture.Connect());
            await side.DoAsync($"AUTH {name} {await fixture.CreateTenantAsync(name, new TenantSettings { Partitions = partitions })}");
            for (var database = 1; database >= 0; database--)
            {
                await side.DoAsync($"SELECT {database}");
                await side.DoAsync($"MSET {{t}}a {database + 5} {{t}}text text{database} b b{database}");
                await side.DoAsync("EXPIRE {t}text 1000");
                await side.DoAsync($"HSET {{t}}h f {database}");
                await side.DoAsync($"SADD {{t}}s a {database}");
                await side.DoAsync($"ZADD {{t}}z {database} a 7 b");
                await side.DoAsync($"RPUSH {{t}}list {database} 2 3");
                side._tokens[("(L)", database)] = (await side.DoAsync("LOCK.ACQUIRE {t}L me 60000"))[1..^2];
                side._tokens[("(E)", database)] = (await side.DoAsync("LEASE.GRANT {t}E 60000"))[1..^2];
            }

            return side;
        }

        /// <summary>Sends a command. Tokens are those of the selected database.</summary>
        public async Task<string> DoAsync(string command)
        {
            var arguments = command.Split(' ').Select(a => _tokens.GetValueOrDefault((a, _database), a)).ToArray();
            if (arguments[0] == "SELECT")
                _database = int.Parse(arguments[1], CultureInfo.InvariantCulture);
            return await client.DoAsync(arguments);
        }

        public async Task<string> ReadAllAsync()
        {
            var all = "";
            for (var database = 0; database < 2; database++)
            {
                await DoAsync($"SELECT {database}");
                foreach (var key in s_keys)
                    all += $"{database} {key} {await DoAsync($"GET {key}")} {await DoAsync($"PTTL {key}")}";
                all += await DoAsync("SMEMBERS {t}s") + await DoAsync("SMEMBERS {t}n") + await DoAsync("SMEMBERS {t}a");
                all += await DoAsync("LRANGE {t}list 0 -1");
                all += await DoAsync("HGETALL {t}h") + await DoAsync("HGETALL {t}n");
                foreach (var key in "zna")
                    all += await DoAsync($"ZRANGE {{t}}{key} 0 -1 WITHSCORES");
            }

            return all;
        }
    }
}
