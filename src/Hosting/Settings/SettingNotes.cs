using Microsoft.Extensions.Logging;

namespace RaftKv.Hosting.Settings;

/// <summary>Findings about the settings of a node. Settings are read before there is a log, so the node logs them when it starts.</summary>
internal sealed partial class SettingNotes
{
    private static readonly string[] KeyVariables = ["RAFTKV_KEY", "RAFTKV_KEY_FILE"];

    /// <summary>Sentences about settings that are ignored, or were probably meant in another way.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>Names of variables with the product's prefix that resemble no setting. They may belong to a script.</summary>
    public List<string> UnusedVariables { get; } = [];

    /// <summary>The reason not to create a data directory with these settings; null if there is none.</summary>
    public string? NewDirectoryRefusal { get; set; }

    public void Log(ILogger logger, bool hasMasterKey)
    {
        foreach (var warning in Warnings)
            LogDoubtful(logger, warning);
        foreach (var name in KeyVariables.Where(name => !hasMasterKey && Environment.GetEnvironmentVariable(name) is { Length: > 0 }))
            LogKeyIgnored(logger, name);
        foreach (var name in UnusedVariables)
            LogUnused(logger, name);
    }

    [LoggerMessage(342, LogLevel.Warning, "{warning}")]
    private static partial void LogDoubtful(ILogger logger, string warning);

    [LoggerMessage(343, LogLevel.Warning,
        "the variable {name} is ignored, and this node does not encrypt its data: only raftkv serve reads the variable; "
        + "an application sets the option KeyFile or MasterKey")]
    private static partial void LogKeyIgnored(ILogger logger, string name);

    [LoggerMessage(344, LogLevel.Information, "the variable {name} is no setting of a node, and is ignored")]
    private static partial void LogUnused(ILogger logger, string name);
}
