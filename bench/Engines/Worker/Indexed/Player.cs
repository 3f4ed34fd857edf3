using System.Text.Json.Serialization;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>The measured record. <see cref="Email"/> has a unique index, and <see cref="Score"/> a plain one.</summary>
internal sealed class Player
{
    public int Id { get; set; }

    public string Email { get; set; } = "";

    public int Score { get; set; }

    public string Name { get; set; } = "";

    public string Note { get; set; } = "";
}

[JsonSerializable(typeof(Player))]
internal sealed partial class PlayerJson : JsonSerializerContext;
