namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Recorded answers of a released program that were wrong, each with the right one.</summary>
internal static class CorrectedAnswers
{
    /// <summary>
    /// Version 0.3 gave a dead letter another id if it was read under the name <c>{mail}:dead</c>. The right id is the one that the message had
    /// in its queue: the same hash, of <c>{mail}</c>.
    /// </summary>
    private static readonly (string Wrong, string Right)[] DeadLetterIds =
    [
        ("6b6030def4fd0d", "ed626c6565e489"), ("14d1694c2e6731", "5080c0835ace94"), ("fa3a69e3a67f67", "ea44d7bdd32223"),
        ("056e7e8fd0575f", "65005c3f03d5d6"), ("77eaa5dd29647c", "eee48b243e6edc"), ("0d1530edf82644", "ec353bceb982a9"),
        ("5101b6c891cb2d", "d5cc162d9e1828"), ("3382d17a2be015", "20b3b92982a4c5"), ("1390eee3d4c072", "21278295ddbf2e"),
        ("d8b90616150da8", "8a0371b103b471"), ("0d40d7a28874c4", "14921de689689f"), ("4b4c7cc39599bf", "0dc7b2da91ccc3"),
        ("d5915cbc0b20f1", "59f841a2d39adf"), ("96190b164a8dc8", "d6f8c7abdea204"),
    ];

    /// <summary>Returns a question with the answer that today's program must give.</summary>
    public static Question Apply(Question question) => question with
    {
        Answer = DeadLetterIds.Aggregate(question.Answer, static (answer, id) => answer.Replace(id.Wrong, id.Right, StringComparison.Ordinal)),
    };
}
