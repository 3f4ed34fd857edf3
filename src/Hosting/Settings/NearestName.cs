namespace RaftKv.Hosting.Settings;

/// <summary>Suggests the name that was probably meant.</summary>
internal static class NearestName
{
    /// <summary>
    /// Returns the name with the fewest changed letters, or one that contains the typed text; null if none is similar.
    /// </summary>
    public static string? Of(string typed, IEnumerable<string> names)
    {
        var plain = Plain(typed);
        if (plain.Length is 0 or > 64)
            return null;
        var nearest = names.Select(n => (Name: n, Changes: Changes(plain, Plain(n)))).MinBy(n => n.Changes);
        return nearest.Changes <= (plain.Length + 1) / 3 ? nearest.Name : plain.Length < 4 ? null
            : names.FirstOrDefault(n => Plain(n).Contains(plain, StringComparison.Ordinal) || plain.Contains(Plain(n), StringComparison.Ordinal));
    }

    /// <summary>True if a text is a name, apart from letter case, separators and one typing error.</summary>
    public static bool IsSpellingOf(string typed, string name) => typed.Length <= 64 && Changes(Plain(typed), Plain(name)) <= 1;

    /// <summary>Returns a name in lower case without separators: election_timeout_ms becomes electiontimeoutms.</summary>
    public static string Plain(string name) => string.Concat(name.Where(c => c is not ('-' or '_' or ' ')).Select(char.ToLowerInvariant));

    /// <summary>Number of letters to insert, remove, replace or swap (optimal string alignment distance).</summary>
    private static int Changes(string from, string to)
    {
        var table = new int[from.Length + 1, to.Length + 1];
        for (var i = 0; i <= from.Length; i++)
        {
            for (var j = 0; j <= to.Length; j++)
            {
                if (i == 0 || j == 0)
                {
                    table[i, j] = i + j;
                    continue;
                }

                var replaced = table[i - 1, j - 1] + (from[i - 1] == to[j - 1] ? 0 : 1);
                table[i, j] = Math.Min(replaced, 1 + Math.Min(table[i - 1, j], table[i, j - 1]));
                if (i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1])
                    table[i, j] = Math.Min(table[i, j], 1 + table[i - 2, j - 2]);
            }
        }

        return table[from.Length, to.Length];
    }
}
