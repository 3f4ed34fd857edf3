namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The settings of <c>cjson</c> in one run, or of one result of <c>cjson.new</c>.</summary>
internal sealed class JsonSettings
{
    public const int MaxDepth = 1000;

    public int EncodeDepth { get; set; } = MaxDepth;

    public int DecodeDepth { get; set; } = MaxDepth;

    public int Digits { get; set; } = 14;

    /// <summary>The treatment of NaN and infinity: "off" refuses them, "on" writes them, and "null" writes null.</summary>
    public string InvalidNumbers { get; set; } = "off";

    public bool CanDecodeInvalidNumbers { get; set; } = true;

    /// <summary>An array is sparse if its length exceeds both Safe, and Ratio times its values. It is then an object or an error.</summary>
    public (bool IsObject, int Ratio, int Safe) Sparse { get; set; } = (false, 2, 10);
}
