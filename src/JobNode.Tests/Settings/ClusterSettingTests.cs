using System.Reflection;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Tests.Settings;

public sealed class ClusterSettingTests
{
    private static readonly NodeOptions Defaults = new() { DataDirectory = "" };

    /// <summary>The options that may differ between the nodes, or whose files are compared instead.</summary>
    private static readonly string[] OfOneMachine =
    [
        "DataDirectory", "Listen", "ClusterListen", "Advertise", "Peers", "BootstrapExpect", "Zone", "ComputeOnly", "Threads",
        "Isa", "LogJson", "ClusterTls", "ApiTls", "ApiAlsoPlain", "JoinTokenFile", "ApiTokenFile", "AllowedHosts", "Insecure",
        "MaxConnections", "MaxMemoryBytes", "MinFreeDiskBytes", "IdleTimeout", "MaxResponseBufferBytes", "EntriesPerSnapshot",
        "JournalSegmentBytes", "OwnsProcess", "PreferredHost", "IsEnrolled", "GivenSettings", "StateFolders", "AllowanceBytes",
        "Gpus", "StartGpuDriver", "GpuFault",
    ];

    [Fact]
    public void Every_option_either_describes_one_machine_or_changes_exactly_one_setting()
    {
        // KeepsLongJobs has no flag: it says that no retention was given.
        string[] others = [.. OfOneMachine, nameof(NodeOptions.KeepsLongJobs)];
        PropertyInfo[] shared =
            [.. typeof(NodeOptions).GetProperties().Where(option => option.CanWrite && !others.Contains(option.Name))];
        Assert.Equal(ClusterSetting.All.Count, shared.Length);
        Assert.All(shared, option =>
        {
            Type type = Nullable.GetUnderlyingType(option.PropertyType) ?? option.PropertyType;
            NodeOptions changed = Defaults with { };
            option.SetValue(changed, type == typeof(TimeSpan) ? TimeSpan.FromSeconds(7) : Convert.ChangeType(7, type, null));
            Assert.Single(ClusterSetting.All, setting => setting.Format(changed) != setting.Format(Defaults));
        });
    }

    [Fact]
    public void Values_keep_their_spelling_because_other_versions_compare_it()
    {
        NodeOptions options = Defaults with
        {
            Retention = TimeSpan.FromHours(720),
            ReplaceAfter = TimeSpan.FromSeconds(90),
            DrainTarget = TimeSpan.FromSeconds(1.5),
            VerifyShare = 0.07,
            MaxJobs = 10,
            MaxClientJobs = 5,
            MaxBodyBytes = 3 << 20,
            MaxIterations = 1000,
        };
        Assert.Equal(
            "retention=30d retention-unpulled=0 replace-after=90s drain-target=1500ms verify=7% recheck=1000000000000 "
            + "max-jobs=10 max-jobs-per-client=the default max-body=3MiB max-iterations=1000",
            string.Join(' ', ClusterSetting.All.Select(setting => $"{setting.Flag}={setting.Format(options)}")));
    }

    [Theory]
    [InlineData("retention", "2s 30d 1h", "30d")]
    [InlineData("retention", "30d 2s 0", "30d")]
    [InlineData("retention", "0 0", "0")]
    [InlineData("retention", "1h 36500d", "36500d")]
    [InlineData("retention-unpulled", "3s 1h 2s", "1h")]
    [InlineData("retention-unpulled", "3s 0 1h", "0")]
    [InlineData("retention-unpulled", "0 1h", "0")]
    [InlineData("replace-after", "1m 1h", "1m")]
    public void The_longest_retention_is_in_effect_and_otherwise_the_own_flag(string flag, string ownAndOthers, string expected)
    {
        string[] values = ownAndOthers.Split(' ');
        Assert.True(InputParser.TryParseDuration(values[0], needsUnit: true, out TimeSpan own, out _));
        var settings = new EffectiveSettings(Defaults with { Retention = own, RetentionUnpulled = own, ReplaceAfter = own });
        IEnumerable<NodeSettings> others =
            values[1..].Select(text => new NodeSettings { Values = { new SettingValue { Flag = flag, Text = text } } });
        NodeSettings old = new();
        NodeSettings newer = new() { Values = { new SettingValue { Flag = "unknown", Text = "1d" } } };

        settings.Resolve([.. others, old, newer]);
        Assert.Equal(expected, ClusterSetting.Find(flag)!.Format(settings.Current));

        settings.Reset();
        Assert.Null(settings.Resolved);
        Assert.Equal(values[0], ClusterSetting.Find(flag)!.Format(settings.Current));
    }
}
