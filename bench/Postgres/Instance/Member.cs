using System.Text.Json.Serialization;

namespace RaftKv.Bench.Postgres.Instance;

/// <summary>The measured record. <see cref="Mail"/> has a unique index, and <see cref="Team"/> a plain one with <see cref="Name"/>.</summary>
public sealed record Member(string Id, string Mail, string Team, string Name, string Note);

[JsonSerializable(typeof(Member))]
internal sealed partial class MemberJson : JsonSerializerContext;
