namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The files of a stopped node, in memory.</summary>
internal sealed class DirectoryCopy(string directory)
{
    private readonly Dictionary<string, byte[]> _files = ListFiles(directory).ToDictionary(path => path, File.ReadAllBytes);

    public bool IsUnchanged =>
        ListFiles(directory).Length == _files.Count && _files.All(file => File.ReadAllBytes(file.Key).AsSpan().SequenceEqual(file.Value));

    public void PutBack()
    {
        Directory.Delete(directory, recursive: true);
        foreach (var (path, content) in _files)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllBytes(path, content);
        }
    }

    private static string[] ListFiles(string directory) => Directory.GetFiles(directory, "*", SearchOption.AllDirectories);
}
