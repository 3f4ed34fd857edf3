using System.Globalization;
using System.Reflection;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

[assembly: TestFramework("RaftKv.Tests.Unit.SimulatingFramework", "RaftKv.Tests.Unit")]

namespace RaftKv.Tests.Unit;

/// <summary>Runs each case with the trait <see cref="Timing.Simulated"/> in a simulation of its own. RAFTKV_SEED replaces the seed.</summary>
public sealed class SimulatingFramework(IMessageSink diagnostics) : XunitTestFramework(diagnostics)
{
    private static readonly ulong Seed = ulong.Parse(Environment.GetEnvironmentVariable("RAFTKV_SEED") ?? "1", CultureInfo.InvariantCulture);

    protected override ITestFrameworkExecutor CreateExecutor(AssemblyName assemblyName) =>
        new Executor(assemblyName, SourceInformationProvider, DiagnosticMessageSink);

    private sealed class Executor(AssemblyName name, ISourceInformationProvider sources, IMessageSink diagnostics)
        : XunitTestFrameworkExecutor(name, sources, diagnostics)
    {
        protected override void RunTestCases(
            IEnumerable<IXunitTestCase> testCases, IMessageSink executionMessageSink, ITestFrameworkExecutionOptions executionOptions) =>
            base.RunTestCases([.. testCases.Select(Wrap)], executionMessageSink, executionOptions);

        private IXunitTestCase Wrap(IXunitTestCase test) => test.Traits.TryGetValue(Timing.Name, out var times) && !times.Contains(Timing.Real)
            ? new SimulatedCase(DiagnosticMessageSink, test)
            : test;
    }

    private sealed class SimulatedCase : XunitTestCase
    {
        private readonly IXunitTestCase _inner = null!;

        [Obsolete("Only for the deserializer of xunit.")]
        public SimulatedCase()
        {
        }

        public SimulatedCase(IMessageSink diagnostics, IXunitTestCase inner)
            : base(diagnostics, TestMethodDisplay.ClassAndMethod, TestMethodDisplayOptions.None, inner.TestMethod) => _inner = inner;

        public override async Task<RunSummary> RunAsync(
            IMessageSink diagnosticMessageSink, IMessageBus messageBus, object[] constructorArguments, ExceptionAggregator aggregator,
            CancellationTokenSource cancellationTokenSource)
        {
            // The simulation can fail a test that has passed, or that never ends. So the results wait for its verdict.
            using var held = new HeldMessages();
            RunSummary summary = null!;
            var failure = await Record.ExceptionAsync(() => new Simulator(Seed).RunAsync(() => EventContext.RunAsync(async () =>
                summary = await _inner.RunAsync(diagnosticMessageSink, held, constructorArguments, aggregator, cancellationTokenSource))));
            var test = new XunitTest(_inner, _inner.DisplayName);
            List<IMessageSinkMessage> messages = failure is null ? held.Messages :
            [
                new TestCaseStarting(_inner), new TestStarting(test), new TestFailed(test, 0, "", failure), new TestFinished(test, 0, ""),
                new TestCaseFinished(_inner, 0, testsRun: 1, testsFailed: 1, testsSkipped: 0),
            ];
            messages.ForEach(message => messageBus.QueueMessage(message));
            return failure is null ? summary : new RunSummary { Total = 1, Failed = 1 };
        }

        protected override string GetUniqueID() => _inner.UniqueID;
    }

    private sealed class HeldMessages : IMessageBus
    {
        public List<IMessageSinkMessage> Messages { get; } = [];

        public bool QueueMessage(IMessageSinkMessage message)
        {
            Messages.Add(message);
            return true;
        }

        public void Dispose()
        {
            // The messages need no release.
        }
    }
}
