using Microsoft.Extensions.Logging;

namespace RaftKv.Hosting.StoredTypes;

/// <summary>Logs each loss of a stored type once. Thread-safe.</summary>
internal sealed partial class TypeWarnings
{
    private readonly HashSet<(Type Stored, Type Type, string Loss)> _known = [];
    private ILogger? _logger;

    /// <summary>The logger also gets the earlier losses, because a service can open its handles before the start.</summary>
    public void SetLogger(ILogger logger)
    {
        lock (_known)
        {
            foreach (var (stored, type, loss) in _known)
                LosesData(logger, stored, type, loss);
            _logger = logger;
        }
    }

    /// <param name="stored">The type that the application has passed.</param>
    /// <param name="type">The same type, or that of a part of its values.</param>
    /// <param name="loss">The loss and its remedy, without any value.</param>
    public void Report(Type stored, Type type, string loss)
    {
        lock (_known)
        {
            if (_known.Add((stored, type, loss)) && _logger is not null)
                LosesData(_logger, stored, type, loss);
        }
    }

    [LoggerMessage(610, LogLevel.Warning, "values of {storedType} lose data as JSON, because {type} {loss}")]
    private static partial void LosesData(ILogger logger, Type storedType, Type type, string loss);
}
