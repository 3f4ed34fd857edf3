using System.Globalization;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Compares random calls on hashes and plain values with a model, alone and in transactions over several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class HashModelTests
{
    private const string Refused = "wrong value";

    private static readonly string[] Keys = ["a", "b", "c"], Fields = ["", "f", "f1", "f2", "g"];

    // The long value makes a hash large.
    private static readonly string[] Values = ["", "1", "-7", "07", "text", $"{long.MaxValue}", new('x', 1_100)];

    private enum Call { Get, Put, PutIfAbsent, PutIfPresent, Update, Increment, Remove, Count, Scan, Expire, Persist, Clear, GetKey, PutKey, Delete }

    [ApiTheory]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public async Task Random_calls_have_the_results_of_the_model(int seed, bool inTransactions)
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenant = await cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4 });
        var random = new Random(seed);
        var model = Keys.ToDictionary(key => key, _ => new ModelKey());
        for (var round = 0; round < (inTransactions ? 200 : 60); round++)
        {
            var trace = $"seed {seed}, round {round}:";
            await (inTransactions ? tenant.TransactAsync(RunAsync, new RequestOptions { Timeout = TimeSpan.FromMinutes(1) }) : RunAsync(null));
            var listed = await tenant.ScanAsync("", new ScanOptions { IncludeCollections = true }).ToListAsync();
            Assert.Equal(
                $"{trace} {string.Join(' ', model.Where(m => m.Value.Exists).Select(m => (m.Key, m.Value.Text is null, m.Value.Expires)))}",
                $"{trace} {string.Join(' ', listed.Select(e => (e.Name, e.Entry.Kind == KeyKind.Hash, e.Entry.ExpiresAt is not null)))}");
            foreach (var (key, expected) in model.Where(m => m.Value.Fields.Count > 0))
                Assert.Equal($"{trace} {Join(expected.Fields)}", $"{trace} {Join(await tenant.Hash(key).ScanAsync().ToListAsync())}");

            async Task RunAsync(TenantTransaction? tx)
            {
                for (var left = random.Next(1, 14); left > 0; left--)
                {
                    var step = new Step(
                        random.Next(4) == 0 ? Call.Put : Pick(Enum.GetValues<Call>()), Pick(Keys), Pick(Fields), Pick(Values));
                    // A transaction fails as a whole if a handle finds another kind.
                    if (tx is not null && step.Call < Call.GetKey && model[step.Key].Text is not null)
                        step = step with { Call = Call.GetKey };
                    trace += $" {step.Call}({step.Key}, {step.Field}, {step.Value.Length})";
                    Assert.Equal($"{trace} {model[step.Key].Apply(step)}", $"{trace} {await TryCallAsync(tenant, tx, step)}");
                }
            }
        }

        T Pick<T>(T[] choices) => choices[random.Next(choices.Length)];
    }

    private static string Join(IEnumerable<KeyValuePair<string, string>> fields) => string.Join(',', fields);

    private static async Task<object?> TryCallAsync(Tenant tenant, TenantTransaction? tx, Step step)
    {
        try
        {
            return await CallAsync(tenant, tx, step);
        }
        catch (WrongValueException)
        {
            return Refused;
        }
    }

    private static async Task<object?> CallAsync(Tenant tenant, TenantTransaction? tx, Step step)
    {
        var (call, key, field, value) = step;
        var hash = tx is null ? tenant.Hash(key) : tenant.Hash(key).In(tx);
        var keepsExpiry = new WriteOptions { KeepExpiry = true };
        switch (call)
        {
            case Call.Get:
                return (await hash.GetAsync(field))?.Value ?? "absent";
            case Call.Put or Call.PutIfAbsent or Call.PutIfPresent:
                return (await hash.PutAsync(field, value, new WriteOptions { Condition = (WriteCondition)(call - Call.Put) })).Written;
            case Call.Update:
                return await hash.UpdateAsync(field, old => $"{old?.Value}1");
            case Call.Increment:
                return await hash.IncrementAsync(field, 3);
            case Call.Remove:
                return await hash.RemoveAsync(field);
            case Call.Count:
                return await hash.CountAsync();
            case Call.Scan:
                return Join(await hash.ScanAsync(field).ToListAsync());
            case Call.GetKey:
                return (await (tx is null ? tenant.GetAsync(key) : tx.GetAsync(key)))?.Text ?? "absent";
            case Call.Expire or Call.Persist:
                await hash.ExpireAsync(call == Call.Expire ? TimeSpan.FromDays(1) : null);
                break;
            case Call.Clear:
                await hash.ClearAsync();
                break;
            case Call.PutKey when tx is null:
                await tenant.PutAsync(key, value, keepsExpiry);
                break;
            case Call.PutKey:
                tx.Put(key, value, keepsExpiry);
                break;
            case Call.Delete when tx is null:
                await tenant.DeleteAsync(key);
                break;
            default:
                tx!.Delete(key);
                break;
        }

        return null;
    }

    private sealed record Step(Call Call, string Key, string Field, string Value);

    private sealed class ModelKey
    {
        public SortedDictionary<string, string> Fields { get; } = new(StringComparer.Ordinal);

        /// <summary>The plain value; null for a hash or an absent key.</summary>
        public string? Text { get; private set; }

        public bool Expires { get; private set; }

        public bool Exists => Text is not null || Fields.Count > 0;

        public object? Apply(Step step)
        {
            var result = step.Call < Call.GetKey && Text is not null ? Refused : Run(step);
            Expires &= Exists;
            return result;
        }

        private object? Run(Step step)
        {
            var (call, _, name, value) = step;
            var old = Fields.GetValueOrDefault(name);
            switch (call)
            {
                case Call.Get:
                    return old ?? "absent";
                case Call.PutIfAbsent when old is not null:
                case Call.PutIfPresent when old is null:
                    return false;
                case Call.Put or Call.PutIfAbsent or Call.PutIfPresent:
                    Fields[name] = value;
                    return true;
                case Call.Update:
                    return Fields[name] = $"{old}1";
                case Call.Increment:
                    return long.TryParse(old ?? "0", CultureInfo.InvariantCulture, out var number) && $"{number}" == (old ?? "0")
                        && number <= long.MaxValue - 3 ? Fields[name] = $"{number + 3}" : Refused;
                case Call.Remove:
                    return Fields.Remove(name);
                case Call.Count:
                    return Fields.Count;
                case Call.Scan:
                    return Join(Fields.Where(f => f.Key.StartsWith(name, StringComparison.Ordinal)));
                case Call.GetKey:
                    return Fields.Count > 0 ? Refused : Text ?? "absent";
                case Call.Expire or Call.Persist:
                    Expires = call == Call.Expire;
                    return null;
                default:
                    Fields.Clear();
                    Text = call == Call.PutKey ? value : null;
                    return null;
            }
        }
    }
}
