using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Tests.Api;

/// <summary>Identifies files as a node does.</summary>
internal static class TestFiles
{
    /// <summary>Returns the key that a job gets when it is sent as a file of a source.</summary>
    public static UInt128 KeyOf(NewJob file)
    {
        var rows = new JobRow[1];
        FileKey.Assign([file with { Settings = file.Settings with { SourceKey = 1 } }], rows, new([HashFunction.Sha512.Stream]));
        return rows[0].Key;
    }
}
