using JobNode.Hashing;

namespace JobNode.Settings;

/// <summary>The API's parameter "hash" and the CLI's --hash. Only these have a default function.</summary>
internal static class HashSetting
{
    public static HashFunction Default => HashFunction.Sha512;

    /// <summary>The names of all functions in a sentence, with the default marked.</summary>
    public static string Choices =>
        HashFunction.List(function => function == Default ? $"{function.Name} (the default)" : function.Name);

    /// <summary>The programs whose output a list of results imitates, in a sentence.</summary>
    public static string SumPrograms => HashFunction.List(function => $"{function.Name}sum");
}
