using Google.Protobuf;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Health;

/// <summary>Describes this node's flags and credentials, which the leader compares (<see cref="SettingsCheck"/>).</summary>
internal sealed class SettingsDescription(NodeOptions options, EffectiveSettings settings, CredentialStatus credentials)
{
    private readonly SettingValue[] _flags =
    [
        .. ClusterSetting.All.Where(setting => !(setting.IsForLeader && options.ComputeOnly))
            .Select(setting => new SettingValue { Flag = setting.Flag, Text = setting.Format(options) }),
    ];

    public void AddTo(Member member)
    {
        var given = new NodeSettings { Values = { _flags, credentials.Values }, ExpiresLongJobs = !options.KeepsLongJobs };
        member.Settings = given.ToByteString();
        member.OverruledFlags.Add(settings.Overruled.Select(setting => setting.Flag));
    }
}
