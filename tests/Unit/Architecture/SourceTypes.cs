using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Finds the types of <c>src</c> that a file names, and the folders that declare them. It reads syntax only, because binding all of
/// <c>src</c> takes as long as a build. So it does not see a type that a file uses without its name, for example through <c>var</c>.
/// </summary>
internal static class SourceTypes
{
    private static readonly Dictionary<SourceTree.SourceFile, SyntaxNode> Roots = SourceTree.Files("src").ToDictionary(file => file, Parse);

    private static readonly List<Declaration> Declarations =
    [
        .. from file in Roots
           from space in file.Value.ChildNodes().OfType<BaseNamespaceDeclarationSyntax>()
           from type in space.Members
           select new Declaration(space.Name.ToString(), NamesOf(type).Single(), file.Key.Folder, [.. MembersOf(type)]),
    ];

    // A partial type has several declarations.
    private static readonly ILookup<string, Declaration> ByName = Declarations.ToLookup(type => type.Name);
    private static readonly ILookup<string, string> FoldersByNamespace = Declarations.ToLookup(type => type.Namespace, type => type.Folder);

    /// <summary>Returns the types that the code of a file names. Comments and strings do not count.</summary>
    public static IEnumerable<(string Name, string Folder)> NamedBy(SourceTree.SourceFile file)
    {
        var root = RootOf(file);
        var own = NamespaceOf(file) ?? "RaftKv";
        var parts = own.Split('.');
        string[] enclosing = [.. parts.Select((_, i) => string.Join('.', parts[..^i]))];
        string[] visible = [.. enclosing, .. ImportsOf(root)];
        return root.DescendantNodes().OfType<SimpleNameSyntax>().Where(name => ByName.Contains(name.Identifier.Text))
            .SelectMany(Resolve).Select(type => (type.Name, type.Folder)).Distinct();

        IEnumerable<Declaration> Resolve(SimpleNameSyntax name)
        {
            var candidates = ByName[name.Identifier.Text];
            var searched = QualifierOf(name) is { } qualifier ? enclosing.Select(outer => $"{outer}.{qualifier}").Append(qualifier)
                : IsMember(name, own) ? [] : visible;
            var found = searched.FirstOrDefault(space => candidates.Any(type => type.Namespace == space));
            return candidates.Where(type => type.Namespace == found);
        }
    }

    /// <summary>Returns the namespaces of <c>src</c> that a file imports, each with the folders that declare its types.</summary>
    public static IEnumerable<(string Name, IEnumerable<string> Folders)> ImportedBy(SourceTree.SourceFile file) =>
        ImportsOf(RootOf(file)).Where(FoldersByNamespace.Contains).Select(space => (space, FoldersByNamespace[space].Distinct()));

    /// <summary>Returns the full names of the types that a folder declares in a namespace.</summary>
    public static IEnumerable<string> DeclaredIn(string folder, string space) =>
        Declarations.Where(type => type.Folder == folder && type.Namespace == space).Select(type => $"{space}.{type.Name}");

    /// <summary>True if <c>src</c> declares a type with this name, which is <c>Outer.Inner</c> for a nested one.</summary>
    public static bool IsDeclared(string name) => name.Split('.') is [var outer, var inner]
        ? ByName[outer].SelectMany(type => type.Members).Any(member => member.IsType && member.Name == inner)
        : ByName.Contains(name);

    /// <summary>Returns the namespace of a file; null if it declares none.</summary>
    public static string? NamespaceOf(SourceTree.SourceFile file) =>
        RootOf(file).ChildNodes().OfType<BaseNamespaceDeclarationSyntax>().FirstOrDefault()?.Name.ToString();

    private static SyntaxNode RootOf(SourceTree.SourceFile file) => Roots.GetValueOrDefault(file) ?? Parse(file);

    private static SyntaxNode Parse(SourceTree.SourceFile file) =>
        CSharpSyntaxTree.ParseText(file.Text, new CSharpParseOptions(LanguageVersion.Preview, DocumentationMode.None)).GetRoot();

    private static IEnumerable<string> ImportsOf(SyntaxNode root) =>
        root.ChildNodes().OfType<UsingDirectiveSyntax>().Select(directive => directive.NamespaceOrType.ToString());

    private static string? QualifierOf(SimpleNameSyntax name) => (name.Parent switch
    {
        QualifiedNameSyntax qualified when qualified.Right == name => qualified.Left,
        MemberAccessExpressionSyntax access when access.Name == name => access.Expression,
        _ => null,
    })?.ToString().Replace("global::", "", StringComparison.Ordinal);

    /// <summary>True if a name without a qualifier stands for a member or a nested type, such as a property <c>Tenant</c>.</summary>
    private static bool IsMember(SimpleNameSyntax name, string space)
    {
        var text = name.Identifier.Text;
        var owners = name.Ancestors().OfType<BaseTypeDeclarationSyntax>();
        var members = owners.SelectMany(MembersOf)
            .Concat(owners.SelectMany(owner => ByName[owner.Identifier.Text])
                .Where(part => part.Namespace == space).SelectMany(part => part.Members));
        if (SyntaxFacts.IsInNamespaceOrTypeContext(name))
            return members.Contains((text, true));
        // In an expression, a type stands only before a dot or as a pattern.
        return name.Parent is not (MemberAccessExpressionSyntax or ConstantPatternSyntax or CaseSwitchLabelSyntax)
            || name.Ancestors().Any(node => node is ExpressionColonSyntax)
            || members.Any(member => member.Name == text);
    }

    private static IEnumerable<(string Name, bool IsType)> MembersOf(SyntaxNode type) =>
        type.ChildNodes().SelectMany(NamesOf, (member, name) => (name, member is BaseTypeDeclarationSyntax or DelegateDeclarationSyntax));

    private static IEnumerable<string> NamesOf(SyntaxNode member) => member switch
    {
        BaseTypeDeclarationSyntax type => [type.Identifier.Text],
        DelegateDeclarationSyntax type => [type.Identifier.Text],
        PropertyDeclarationSyntax property => [property.Identifier.Text],
        FieldDeclarationSyntax field => field.Declaration.Variables.Select(variable => variable.Identifier.Text),
        ParameterListSyntax list => list.Parameters.Select(parameter => parameter.Identifier.Text),
        _ => [],
    };

    private sealed record Declaration(string Namespace, string Name, string Folder, (string Name, bool IsType)[] Members);
}
