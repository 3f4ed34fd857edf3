using RaftKv.Hosting;
using RaftKv.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A variable that was meant to give the key must not lead to a plain data directory.</summary>
public sealed class MasterKeyVariableTests
{
    [Theory]
    [InlineData(null, null, "")]
    [InlineData("", null, "the variable RAFTKV_KEY")]
    [InlineData(null, "", "the variable RAFTKV_KEY_FILE")]
    [InlineData("key", "", "")]
    public void An_empty_variable_is_noted_unless_the_other_one_gives_the_key(string? key, string? file, string noted)
    {
        var options = new RaftKvOptions();
        MasterKeyVariable.AddTo(options, name => name switch { "RAFTKV_KEY" => key, "RAFTKV_KEY_FILE" => file, _ => null });
        Assert.Equal(noted, string.Join(", ", options.WithoutValue));
    }
}
