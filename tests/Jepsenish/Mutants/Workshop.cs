using System.Xml.Linq;

namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>
/// A directory in which mutants are built and run, separate from the repository's own build. Only the project with the mistake is compiled,
/// against the existing build, and its assembly replaces the one in a copy of the test program. This takes a few seconds per mutant.
/// Invariant: a workshop contains one mutant at a time and otherwise the unchanged program. No mutant reaches the repository's sources or
/// build.
/// </summary>
internal sealed class Workshop
{
    private static readonly TimeSpan BuildLimit = TimeSpan.FromMinutes(10);

    private readonly string _artifacts;
    private readonly string _run;
    private readonly string _patched;
    private readonly Build _template;

    /// <summary>Creates a workshop from a build of the unchanged program.</summary>
    public Workshop(string directory, Build template)
    {
        _artifacts = Path.Combine(directory, "artifacts");
        _run = Path.Combine(directory, "run");
        _patched = Path.Combine(directory, "patched");
        _template = template;
    }

    /// <summary>A built program: the test projects and the server, each in its own folder.</summary>
    /// <param name="Directory">Parent folder.</param>
    internal sealed record Build(string Directory)
    {
        /// <summary>Returns the assembly of a test project, by its folder below <c>tests</c>.</summary>
        public string Assembly(string project) => Path.Combine(FolderOf($"RaftKv.Tests.{project}"), $"RaftKv.Tests.{project}.dll");

        /// <summary>Returns the folder of a project's program.</summary>
        public string FolderOf(string project) => Path.Combine(Directory, project, Configuration);
    }

    /// <summary>Parent folder of all workshops.</summary>
    public static string Folder => Path.Combine(Repository.Artifacts, "mutants");

    private static string Configuration => Repository.Configuration == "Debug" ? "debug" : "release";

    /// <summary>Brings the repository's own build up to date and copies it. All mutants start from the copy.</summary>
    /// <param name="directory">The new folder.</param>
    /// <param name="testProjects">The test projects that run, by folder below <c>tests</c>.</param>
    /// <param name="cancellation">Cancels the build.</param>
    /// <exception cref="InvalidOperationException">The build failed.</exception>
    public static async Task<Build> BuildUnchangedAsync(string directory, IReadOnlyList<string> testProjects, CancellationToken cancellation)
    {
        var build = new Build(Path.Combine(directory, "artifacts", "bin"));
        foreach (var project in testProjects)
        {
            // A build in another folder would compile all projects again.
            var built = await BuildAsync(Path.Combine("tests", project), [], cancellation);
            if (built.ExitCode != 0)
                throw new InvalidOperationException($"the program as it is cannot be built:\n{built.Tail}");
            var program = $"RaftKv.Tests.{project}";
            CopyDirectory(Path.Combine(Repository.Artifacts, "bin", program, Configuration), build.FolderOf(program));
        }

        CopyProduct(Repository.Artifacts, Path.Combine(directory, "artifacts"));
        return build;
    }

    /// <summary>Builds a mutant and returns the changed program.</summary>
    /// <exception cref="InvalidOperationException">The build failed.</exception>
    /// <exception cref="InvalidDataException">The patch does not fit the sources.</exception>
    public async Task<Build> BuildAsync(Mutant mutant, Patch patch, CancellationToken cancellation)
    {
        var build = new Build(_run);
        // The assemblies of the previous mutant go too: the compiler would copy their constants into this one.
        foreach (var folder in new[] { _run, _artifacts }.Where(Directory.Exists))
            Directory.Delete(folder, recursive: true);
        CopyProduct(Path.GetDirectoryName(_template.Directory)!, _artifacts);
        List<string> programs = ["RaftKv.Server", $"RaftKv.Tests.{patch.Suite.Program}"];
        foreach (var program in programs)
            CopyDirectory(_template.FolderOf(program), build.FolderOf(program));
        string[] options = [$"-p:ArtifactsPath={_artifacts}", $"-p:CustomAfterMicrosoftCommonTargets={WritePatched(patch)}"];
        foreach (var project in mutant.Projects)
        {
            var built = await BuildAsync(Path.Combine("src", project),
                ["--no-restore", .. options, "-p:BuildProjectReferences=false", "-p:RunAnalyzers=false"], cancellation);
            if (built.ExitCode != 0)
                throw new InvalidOperationException($"mutant {mutant.Number} cannot be built:\n{built.Tail}");
            var assembly = project == "Server" ? "raftkv.dll" : $"RaftKv.{project}.dll";
            foreach (var program in programs)
                File.Copy(Path.Combine(_artifacts, "bin", $"RaftKv.{project}", Configuration, assembly),
                    Path.Combine(build.FolderOf(program), assembly), overwrite: true);
        }

        return build;
    }

    /// <summary>Writes the patched sources and a build file that uses them instead of the repository's. Returns the build file.</summary>
    private string WritePatched(Patch patch)
    {
        if (Directory.Exists(_patched))
            Directory.Delete(_patched, recursive: true);
        var targets = new XElement("Project");
        foreach (var file in patch.Files)
        {
            var (original, changed) = (Path.Combine(Repository.Root, file), Path.Combine(_patched, file));
            if (!File.Exists(original))
                throw new InvalidDataException($"{patch.Name}: there is no file {file}");
            Directory.CreateDirectory(Path.GetDirectoryName(changed)!);
            File.WriteAllText(changed, patch.Apply(file, File.ReadAllText(original)));
            targets.Add(new XElement(
                "ItemGroup",
                new XAttribute("Condition", $"'$(MSBuildProjectName)' == 'RaftKv.{file.Split('/')[1]}'"),
                new XElement("Compile", new XAttribute("Remove", original)),
                new XElement("Compile", new XAttribute("Include", changed))));
        }

        var path = Path.Combine(_patched, "patch.targets");
        File.WriteAllText(path, targets.ToString());
        return path;
    }

    private static Task<ChildProcess.Result> BuildAsync(string project, string[] options, CancellationToken cancellation) =>
        ChildProcess.RunDotnetAsync(
            Repository.Root,
            ["build", project, "-c", Repository.Configuration, "-m:1", "-nologo", "-clp:ErrorsOnly", .. options],
            BuildLimit,
            cancellation);

    /// <summary>Copies the builds of the projects below <c>src</c> from one folder of artifacts to another.</summary>
    private static void CopyProduct(string from, string to)
    {
        foreach (var project in Directory.EnumerateDirectories(Path.Combine(Repository.Root, "src")).Select(p => $"RaftKv.{Path.GetFileName(p)}"))
        {
            string[] folders = [Path.Combine("bin", project, Configuration), Path.Combine("obj", project)];
            foreach (var folder in folders.Where(f => Directory.Exists(Path.Combine(from, f))))
                CopyDirectory(Path.Combine(from, folder), Path.Combine(to, folder));
        }
    }

    // Keep the file times, so that the build recognizes unchanged files.
    private static void CopyDirectory(string from, string to)
    {
        Directory.CreateDirectory(to);
        // The driver of the browser is most of a test program's size, and no mutant needs it.
        foreach (var directory in Directory.EnumerateDirectories(from).Where(d => Path.GetFileName(d) != ".playwright"))
            CopyDirectory(directory, Path.Combine(to, Path.GetFileName(directory)));
        foreach (var file in Directory.EnumerateFiles(from))
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)), overwrite: true);
    }
}
