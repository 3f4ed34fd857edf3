using RaftKv.Hosting;
using RaftKv.Hosting.Locks;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>An outside system that remembers the fencing tokens and revisions of a tenant. No disaster makes it forget one.</summary>
internal sealed class TenantFences(string name, Findings findings)
{
    /// <summary>Number of keys and of locks whose numbers are compared.</summary>
    public const int Slots = 3;

    private readonly Dictionary<string, ulong> _highest = [];
    private readonly HashSet<(string Key, ulong Number)> _given = [];
    private readonly List<LockToken> _granted = [];
    private int _owners;

    /// <summary>The locks of <see cref="HoldAsync"/> that must still be held. All others must have ended.</summary>
    public List<LockToken> Holders { get; } = [];

    /// <summary>The highest token or revision so far.</summary>
    public ulong Highest => _given.Select(given => given.Number).Concat(_granted.Select(token => token.FencingToken)).DefaultIfEmpty().Max();

    public async Task TakeRevisionAsync(Tenant tenant, int slot)
    {
        var key = $"key{slot}";
        var before = _highest.GetValueOrDefault(key);
        Compare("revision", key, before, (await tenant.PutAsync(key, "")).Revision);
    }

    /// <summary>Takes a lock if it is free, and releases it.</summary>
    public async Task TakeTokenAsync(Tenant tenant, int slot)
    {
        var (key, owner) = ($"lock{slot}", $"owner{++_owners}");
        var before = _highest.GetValueOrDefault(key);
        var state = await tenant.AcquireLockAsync(key, owner, new() { TimeToLive = TimeSpan.FromSeconds(1), Wait = TimeSpan.Zero });
        if (!state.IsHeld)
            return;
        Compare("token", key, before, state.FencingToken);
        await tenant.ReleaseLockAsync(key, owner);
    }

    /// <summary>Takes a new lock for the rest of the run.</summary>
    public async Task HoldAsync(Tenant tenant)
    {
        var key = $"{{held{++_owners}}}";
        _granted.Add(new(key, (await tenant.AcquireLockAsync(key, "holder", TimeSpan.FromHours(1))).FencingToken));
        Holders.Add(_granted[^1]);
    }

    /// <summary>Lets each present and former holder write with its token.</summary>
    public async Task CheckHoldersAsync(Tenant tenant)
    {
        foreach (var token in _granted.ToList())
        {
            try
            {
                await tenant.PutAsync($"{token.Lock}/fenced", "", new() { Lock = token });
                if (!Holders.Contains(token) && _granted.Remove(token))
                    findings.Add("former holder", $"{name}: a write with token {token.FencingToken} of {token.Lock} is accepted");
            }
            catch (StaleFencingTokenException e)
            {
                if (Holders.Remove(token))
                    findings.Add("lost lock", $"{name}: {e.Message}");
            }
        }
    }

    /// <summary>Compares a number with the highest one from before its request. Concurrent requests can be answered in any order.</summary>
    private void Compare(string kind, string key, ulong before, ulong number)
    {
        if (!_given.Add((key, number)))
            findings.Add($"repeated {kind}", $"{name}: {key} has got {number} twice");
        else if (number < before)
            findings.Add($"lowered {kind}", $"{name}: {key} has got {before}, and then {number}");
        if (number >= 1UL << 53)
            findings.Add($"long {kind}", $"{name}: {key} has got {number}, which JavaScript cannot read");
        // A fall is reported in its own step only.
        _highest[key] = number < before ? number : Math.Max(number, _highest.GetValueOrDefault(key));
    }
}
