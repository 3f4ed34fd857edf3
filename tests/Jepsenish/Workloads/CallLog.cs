using System.Collections.Concurrent;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>How a call of the .NET API has ended. The outcome of a resolved one was unknown at first.</summary>
internal enum CallEnd
{
    Answered,
    Failed,
    ResolvedWithEffect,
    ResolvedWithoutEffect,
}

/// <summary>Counts the calls of the .NET API for the report of a run, and finds the longest one during each fault. Thread-safe.</summary>
internal sealed class CallLog
{
    private readonly ConcurrentQueue<(string Workload, CallEnd Kind, long Begin, long End)> _calls = [];
    private readonly ConcurrentQueue<(Fault Kind, long Begin, long End)> _faults = [];

    public int Resolved => _calls.Count(call => call.Kind is CallEnd.ResolvedWithEffect or CallEnd.ResolvedWithoutEffect);

    /// <summary>Records a call that ends now.</summary>
    public void Add(string workload, CallEnd kind, long begin) => _calls.Enqueue((workload, kind, begin, RealTime.Now));

    /// <summary>Records a fault that ends now.</summary>
    public void AddFault(Fault kind, long begin) => _faults.Enqueue((kind, begin, RealTime.Now));

    public override string ToString() => $"calls: {Describe(0, long.MaxValue)}\n"
        + string.Concat(_faults.Select(fault => $"calls during {fault.Kind}: {Describe(fault.Begin, fault.End)}\n"));

    private string Describe(long begin, long end)
    {
        var calls = _calls.Where(call => call.End > begin && call.Begin < end).ToList();
        var longest = calls.GroupBy(call => call.Workload).Select(all => $"{all.Key} {all.Max(call => call.End - call.Begin) / 1_000_000} ms");
        return $"{string.Join(", ", calls.CountBy(call => call.Kind).Select(c => $"{c.Key} {c.Value}"))}; longest: {string.Join(", ", longest)}";
    }
}
