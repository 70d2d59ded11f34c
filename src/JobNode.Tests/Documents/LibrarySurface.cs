using System.Reflection;
using System.Runtime.CompilerServices;
using JobNode.Client;

namespace JobNode.Tests.Documents;

/// <summary>Lists the public members of the .NET client library, for <see cref="PromiseTests"/>.</summary>
internal static class LibrarySurface
{
    private const BindingFlags Declared =
        BindingFlags.Public | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly;

    public static IEnumerable<string> Members => typeof(JobNodeClient).Assembly.GetExportedTypes().SelectMany(
        type => type.GetMembers(Declared).Select(Describe).OfType<string>().Select(member => $"dotnet {type.Name}.{member}"));

    /// <returns>Null for what the compiler derives from other members.</returns>
    private static string? Describe(MemberInfo member) => member switch
    {
        _ when member.IsDefined(typeof(CompilerGeneratedAttribute)) => null,
        FieldInfo { IsLiteral: true } value => $"{value.Name} = {value.GetRawConstantValue()}",
        PropertyInfo property => $"{property.Name}: {NameOf(property.PropertyType)}{SetterOf(property)}",
        ConstructorInfo constructor => $"new({ParametersOf(constructor)})",
        MethodInfo { IsSpecialName: false } method => $"{method.Name}({ParametersOf(method)}): {NameOf(method.ReturnType)}",
        _ => null,
    };

    private static string SetterOf(PropertyInfo property) => property.GetSetMethod() is null ? "" : ", settable";

    private static string ParametersOf(MethodBase method) => string.Join(
        ", ", method.GetParameters().Select(each => $"{NameOf(each.ParameterType)} {each.Name}{(each.IsOptional ? "?" : "")}"));

    private static string NameOf(Type type) => type.IsGenericType
        ? $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GenericTypeArguments.Select(NameOf))}>"
        : type.Name;
}
