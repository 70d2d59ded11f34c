using JobNode.Storage;
using JobNode.Tests.Storage.Legacy;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage;

public sealed class VoterConfigurationTests
{
    private static readonly VoterConfiguration s_two = new(7, [VoterName.Of("0123456789abcdef"), new("http://10.0.0.1:5001/")]);

    [Fact]
    public void A_configuration_survives_its_encoding_as_a_file_and_as_a_log_entry()
    {
        foreach (VoterConfiguration read in
            (VoterConfiguration[])[VoterConfiguration.Parse(s_two.Bytes), VoterConfiguration.FromEntry(7, s_two.EntryContent)])
        {
            Assert.Equal(7, read.Version);
            Assert.Equal(["10.0.0.1:5001", "node-0123456789abcdef"], read.Names);
        }
    }

    [Fact]
    public void A_configuration_that_is_cut_off_is_rejected() => Assert.All(
        Enumerable.Range(0, s_two.Bytes.Length),
        length => Assert.Throws<InvalidDataException>(() => VoterConfiguration.Parse(s_two.Bytes[..length])));

    /// <summary>Older voters read our entries and snapshots during an upgrade, and our files after a downgrade.</summary>
    [Fact]
    public void The_encoding_is_the_one_that_DotNext_wrote_for_older_versions()
    {
        using var root = TempPath.CreateDirectory();
        FormatSamples.Unpack("0.14", root);
        using (var directory = new DataDirectory(root))
        {
            byte[] written = File.ReadAllBytes(directory.SavedVoters);
            directory.ReadVoters();
            directory.WriteVoters(directory.Voters);

            Assert.Equal([VoterName.Of(directory.NodeId)], directory.Voters.Uris);
            Assert.Equal(written, File.ReadAllBytes(directory.SavedVoters));
        }
    }
}
