using System.CommandLine;
using System.Reflection;
using System.Reflection.Metadata;
using System.Reflection.Metadata.Ecma335;
using System.Reflection.PortableExecutable;
using JobNode.Cli;

namespace JobNode.Tests.Documents;

/// <summary>A lookup by name compiles with a wrong name or type, and fails only when a user runs the command.</summary>
public sealed class TypedFlagTests
{
    [Fact]
    public void No_flag_is_looked_up_by_its_name()
    {
        string[] found = FindLookupsByName(typeof(Verb).Assembly);
        Assert.True(found.Length == 0, $"Pass the Option or Argument that Verb.Define returns to {string.Join(" and ", found)}.");
    }

    [Fact]
    public void A_lookup_by_name_is_found()
    {
        Assert.True(new Command("a") { new Option<bool>("--b") }.Parse("--b").GetValue<bool>("--b"));
        Assert.Contains("ParseResult.GetValue", FindLookupsByName(typeof(TypedFlagTests).Assembly));
    }

    /// <summary>Reads the compiled references, so it does not matter how the source spells the name.</summary>
    private static string[] FindLookupsByName(Assembly assembly)
    {
        using var file = new PEReader(File.OpenRead(assembly.Location));
        MetadataReader metadata = file.GetMetadataReader();
        return
        [
            .. from handle in metadata.MemberReferences
               let member = metadata.GetMemberReference(handle)
               where member.Parent.Kind == HandleKind.TypeReference
                   && metadata.GetString(member.Name) is "GetValue" or "GetRequiredValue" or "GetResult"
               let method = assembly.ManifestModule.ResolveMethod(MetadataTokens.GetToken(handle))!
               where method.Module == typeof(ParseResult).Module && method.GetParameters()[0].ParameterType == typeof(string)
               select $"{method.DeclaringType!.Name}.{method.Name}",
        ];
    }
}
