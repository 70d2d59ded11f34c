using System.Security.Cryptography;
using System.Text;
using JobNode.Api.Parsing;

namespace JobNode.Tests.Api.Parsing;

public sealed class StoredKeysTests
{
    [Fact]
    public void The_derivations_never_change()
    {
        Assert.Equal(Start("enqueue\0k"), $"{StoredKeys.OfRequest("k", "enqueue", part: 0):x32}");
        Assert.Equal(Start("enqueue\0k\0" + "12"), $"{StoredKeys.OfRequest("k", "enqueue", part: 12):x32}");
        Assert.Equal(Start("batch\0night"), $"{StoredKeys.OfBatch("night"):x32}");
        Assert.Equal(Convert.ToUInt64(Start("source\0/photos")[16..], 16) | 1, StoredKeys.OfSource("/photos"));
        Assert.Equal(Start("run\0ana\0id"), $"{StoredKeys.OfRun("id", "ana"):x32}");
        Assert.Equal(Start("run\0\0id"), $"{StoredKeys.OfRun("id", tokenName: null):x32}");

        static string Start(string text) => Convert.ToHexStringLower(SHA512.HashData(Encoding.UTF8.GetBytes(text)), 0, 16);
    }
}
