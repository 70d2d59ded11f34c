using JobNode.Hashing;
using JobNode.KernelGenerator;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed class GeneratedKernelTests
{
    [Fact]
    public void Checked_in_kernels_are_what_the_generator_writes()
    {
        string directory = Repository.PathOf("src/JobNode/Hashing/Kernels/Generated");
        Dictionary<string, string> written = KernelFiles.All().ToDictionary(file => file.Name, file => file.Text);
        Dictionary<string, string> checkedIn =
            Directory.GetFiles(directory, "*.g.cs").ToDictionary(file => Path.GetFileName(file), File.ReadAllText);
        Assert.Equal(written.Keys.Order(StringComparer.Ordinal), checkedIn.Keys.Order(StringComparer.Ordinal));
        Assert.All(written, file => Assert.True(checkedIn[file.Key] == file.Value, $"run make kernels: {file.Key}"));
    }

    [Fact]
    public void The_generator_derives_the_constants_of_the_reference_implementation()
    {
        Assert.Equal(Sha512.RoundConstants.ToArray(), Sha2Spec.Sha512.RoundConstants);
        Assert.Equal(Sha512.InitialState.ToArray(), Sha2Spec.Sha512.InitialState);
        Assert.Equal(Sha256.RoundConstants.ToArray().Select(word => (ulong)word), Sha2Spec.Sha256.RoundConstants);
        Assert.Equal(Sha256.InitialState.ToArray(), Sha2Spec.Sha256.InitialState);
    }
}
