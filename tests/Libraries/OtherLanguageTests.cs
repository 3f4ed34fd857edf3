using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Libraries;

[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class OtherLanguageTests(Servers servers, ITestOutputHelper output)
{
    [SkippableTheory]
    [InlineData("bullmq", "life")]
    [InlineData("bullmq", "backlog")]
    [InlineData("bullmq", "history")]
    [InlineData("rate-limiter-flexible", "life")]
    public async Task A_library_of_Node_works(string package, string scenario) =>
        output.WriteLine(await (await ClientProgram.ForNodeAsync(servers, package)).RunAsync(scenario));

    [SkippableTheory]
    [InlineData("redis", "life")]
    [InlineData("rq", "life")]
    [InlineData("rq", "backlog")]
    [InlineData("celery", "life")]
    [InlineData("celery", "backlog")]
    public async Task A_library_of_Python_works(string module, string scenario) =>
        output.WriteLine(await (await ClientProgram.ForPythonAsync(servers, module)).RunAsync(scenario));
}
