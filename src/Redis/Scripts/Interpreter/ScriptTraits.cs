namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The flags in a script's first line, such as <c>#!lua flags=no-writes</c>.</summary>
[Flags]
internal enum ScriptTraits
{
    None = 0,
    Shebang = 1,
    NoWrites = 2,
    AllowOom = 4,
    AllowStale = 8,
    NoCluster = 16,
    AllowCrossSlotKeys = 32,
}
