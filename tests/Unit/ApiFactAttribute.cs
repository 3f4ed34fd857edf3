using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace RaftKv.Tests.Unit;

/// <summary>A test of the public API. It runs against an embedded node, and again in a <see cref="ClientRun"/>.</summary>
[AttributeUsage(AttributeTargets.Method)]
[XunitTestCaseDiscoverer("RaftKv.Tests.Unit.ApiTestDiscoverer", "RaftKv.Tests.Unit")]
public sealed class ApiFactAttribute : FactAttribute;

/// <inheritdoc cref="ApiFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
[XunitTestCaseDiscoverer("RaftKv.Tests.Unit.ApiTestDiscoverer", "RaftKv.Tests.Unit")]
public sealed class ApiTheoryAttribute : TheoryAttribute;

/// <summary>Adds a second case to each case of a test. It belongs to the gate, and has the trait <c>Through=Client</c>.</summary>
public sealed class ApiTestDiscoverer(IMessageSink diagnostics) : IXunitTestCaseDiscoverer
{
    public IEnumerable<IXunitTestCase> Discover(ITestFrameworkDiscoveryOptions discoveryOptions, ITestMethod testMethod, IAttributeInfo factAttribute)
    {
        IXunitTestCaseDiscoverer usual =
            testMethod.Method.GetParameters().Any() ? new TheoryDiscoverer(diagnostics) : new FactDiscoverer(diagnostics);
        return usual.Discover(discoveryOptions, testMethod, factAttribute).SelectMany(test => new[] { test, new ClientCase(diagnostics, test) });
    }

    private sealed class ClientCase : XunitTestCase
    {
        [Obsolete("Only for the deserializer of xunit.")]
        public ClientCase()
        {
        }

        public ClientCase(IMessageSink diagnostics, ITestCase test)
            : base(diagnostics, TestMethodDisplay.ClassAndMethod, TestMethodDisplayOptions.None, test.TestMethod, test.TestMethodArguments)
        {
        }

        public override async Task<RunSummary> RunAsync(
            IMessageSink diagnosticMessageSink, IMessageBus messageBus, object[] constructorArguments, ExceptionAggregator aggregator,
            CancellationTokenSource cancellationTokenSource)
        {
            await using var run = ClientRun.Begin();
            // A theory whose data cannot be serialized is a single case.
            return await (TestMethodArguments is null && Method.GetParameters().Any()
                ? new XunitTheoryTestCaseRunner(
                    this, DisplayName, SkipReason, constructorArguments, diagnosticMessageSink, messageBus, aggregator, cancellationTokenSource)
                    .RunAsync()
                : base.RunAsync(diagnosticMessageSink, messageBus, constructorArguments, aggregator, cancellationTokenSource));
        }

        protected override void Initialize()
        {
            base.Initialize();
            DisplayName += " through a client";
            Traits.TryAdd(Tier.Name, [Tier.Gate]);
            Traits["Through"] = ["Client"];
        }

        protected override string GetUniqueID() => base.GetUniqueID() + "-client";
    }
}
