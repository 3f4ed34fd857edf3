using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>A test method of any project, read from the sources.</summary>
/// <param name="Project">Its folder in <c>tests</c> or <c>tools</c>.</param>
/// <param name="Name">Namespace, class and method.</param>
/// <param name="Attribute">The attribute that makes it a test.</param>
/// <param name="Tiers">The tier of its class and then its own, as far as they have one.</param>
internal sealed record DeclaredTest(string Project, string Name, string Attribute, string[] Tiers)
{
    public static IReadOnlyList<DeclaredTest> All { get; } =
        [.. SourceTree.Files("tests").Concat(SourceTree.Files("tools")).GroupBy(file => file.Path.Split('/')[1]).SelectMany(Read)];

    private static IEnumerable<DeclaredTest> Read(IGrouping<string, SourceTree.SourceFile> project)
    {
        var classes = project
            .SelectMany(file => CSharpSyntaxTree.ParseText(file.Text).GetRoot().DescendantNodes(node => node is not MethodDeclarationSyntax))
            .OfType<ClassDeclarationSyntax>().ToLookup(type => $"{NamespaceOf(type)}.{type.Identifier}");
        foreach (var parts in classes.Where(parts => !parts.First().Modifiers.Any(word => word.Text == "abstract")))
        {
            var bases = parts.SelectMany(part => classes[$"{NamespaceOf(part)}.{part.BaseList?.Types[0].Type}"]);
            foreach (var method in parts.Concat(bases).SelectMany(part => part.Members).OfType<MethodDeclarationSyntax>())
            {
                if (AttributesOf(method).Select(attribute => $"{attribute.Name}").FirstOrDefault(MakesTest) is not { } kind)
                    continue;
                string[] tiers = [.. parts.SelectMany(TiersOf).Concat(TiersOf(method)).Distinct()];
                yield return new(project.Key, $"{parts.Key}.{method.Identifier}", kind, tiers);
            }
        }
    }

    private static bool MakesTest(string attribute) => attribute.EndsWith("Fact", StringComparison.Ordinal)
        || attribute.EndsWith("Theory", StringComparison.Ordinal) || attribute.EndsWith("Property", StringComparison.Ordinal);

    private static NameSyntax? NamespaceOf(ClassDeclarationSyntax type) => type.FirstAncestorOrSelf<BaseNamespaceDeclarationSyntax>()?.Name;

    private static IEnumerable<AttributeSyntax> AttributesOf(MemberDeclarationSyntax member) => member.AttributeLists.SelectMany(l => l.Attributes);

    private static IEnumerable<string> TiersOf(MemberDeclarationSyntax member) => AttributesOf(member)
        .Where(attribute => attribute.ArgumentList?.Arguments is [var name, _] && $"{name}" == "Tier.Name")
        .Select(attribute => $"{attribute.ArgumentList!.Arguments[1]}".Split('.')[^1])
        .Select(name => (string)(typeof(Tier).GetField(name) ?? typeof(Tier.Wide).GetField(name))!.GetRawConstantValue()!);
}
