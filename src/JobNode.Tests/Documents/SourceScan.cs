using JobNode.Tests.Support;
using Microsoft.CodeAnalysis;

namespace JobNode.Tests.Documents;

/// <summary>Applies a syntactic rule to the C# files of a project.</summary>
internal static class SourceScan
{
    /// <param name="project">The project's folder in the repository.</param>
    /// <param name="exempt">The files and folders to skip, relative to the project.</param>
    /// <param name="find">Returns the violations in a source text.</param>
    /// <returns>Each violation as "file:line: code".</returns>
    public static string[] Find(string project, string[] exempt, Func<string, IEnumerable<SyntaxNode>> find)
    {
        string root = Repository.PathOf(project);
        return
        [
            .. from path in Directory.GetFiles(root, "*.cs", SearchOption.AllDirectories)
               let file = Path.GetRelativePath(root, path)
               where !exempt.Concat(["bin/", "obj/"]).Any(start => file.StartsWith(start, StringComparison.Ordinal))
               from node in find(File.ReadAllText(path))
               select $"{file}:{node.GetLocation().GetLineSpan().StartLinePosition.Line + 1}: {node}",
        ];
    }
}
