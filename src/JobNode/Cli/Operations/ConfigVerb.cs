using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Api.Config;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode config</c>: the settings that the cluster stores.</summary>
internal static class ConfigVerb
{
    private const int MaxNamedNodes = 3;

    private static string Names => string.Join(", ", ClusterSetting.All.Select(setting => setting.Flag));

    public static Verb Create() => new(
        "config",
        "Get and change the settings of all nodes at once.",
        "jobnode config get",
        "jobnode config set retention 30d",
        "jobnode config unset retention")
    {
        CreateGet(),
        CreateSet(),
        CreateUnset(),
    };

    private static Verb CreateGet()
    {
        var verb = new Verb("get", "Print one setting, or list all.", "jobnode config get", "jobnode config get retention");
        Argument<string?> name = verb.Define(
            new Argument<string?>("NAME") { Description = $"One of {Names}.", Arity = ArgumentArity.ZeroOrOne });
        verb.DefineJson("Print the response of GET /config, or one of its items, as a line of JSON.");
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            if (parsed.GetValue(name) is not { } text)
            {
                await api.ListAsync(
                    parsed,
                    "/config",
                    ApiJson.Default.ListSettingView,
                    ["NAME", "VALUE", "FROM"],
                    setting => [setting.Name, DescribeValue(setting), DescribeSource(setting)],
                    cancellation);
                return;
            }

            string flag = Find(text).Flag;
            List<SettingView> all =
                await parsed.RetryAsync(
                    () => api.GetAsync("/config", ApiJson.Default.ListSettingView, cancellation), cancellation);
            SettingView found = all.Find(setting => setting.Name == flag)
                ?? throw new CliException($"the leader is too old to have the setting {flag}. Upgrade the cluster.");
            await parsed.Out.WriteLineAsync(
                parsed.AsJson ? JsonSerializer.Serialize(found, ApiJson.Default.SettingView) : found.Value,
                CancellationToken.None);
        });
    }

    private static Verb CreateSet()
    {
        var verb = new Verb("set", "Store a value, which overrules the nodes' flags.", "jobnode config set retention 30d");
        Argument<string> name = verb.Define(new Argument<string>("NAME") { Description = $"One of {Names}." });
        Argument<string> value =
            verb.Define(new Argument<string>("VALUE") { Description = "As for the flag of 'jobnode serve'." });
        return WithChange(verb, name, value);
    }

    private static Verb CreateUnset()
    {
        var verb =
            new Verb("unset", "Remove a stored value, so that the flags apply again.", "jobnode config unset retention");
        Argument<string> name = verb.Define(new Argument<string>("NAME") { Description = $"One of {Names}." });
        return WithChange(verb, name, value: null);
    }

    /// <summary>Lets a command store its value or, if it takes none, remove the stored one.</summary>
    private static Verb WithChange(Verb verb, Argument<string> name, Argument<string>? value)
    {
        Option<bool> yes = verb.DefineYes();
        verb.DefineJson();
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            ClusterSetting setting = Find(parsed.GetRequiredValue(name));
            string? text = value is null ? null : parsed.GetRequiredValue(value);
            if (!parsed.GetValue(yes)
                && parsed.Answers is { } answers
                && await parsed.RetryAsync(() => FindLossAsync(api, setting, text, cancellation), cancellation) is { } loss
                && !await parsed.ConfirmAsync(answers, loss, cancellation))
            {
                return;
            }

            HttpMethod method = text is null ? HttpMethod.Delete : HttpMethod.Put;
            await api.ChangeAsync(parsed, method, $"/config/{setting.Flag}{ToQuery(text)}", cancellation, ApiClient.NewKey());
        });
    }

    /// <summary>Says what a change would delete. Returns null if that is nothing.</summary>
    private static async Task<string?> FindLossAsync(
        ApiClient api, ClusterSetting setting, string? text, CancellationToken cancellation)
    {
        if (setting.Retention is null)
        {
            return null;
        }

        string path = $"/config/{setting.Flag}/preview{ToQuery(text)}";
        SettingPreview preview = await api.GetAsync(path, ApiJson.Default.SettingPreview, cancellation);
        return preview.ExpiredJobs > 0 ? preview.Detail : null;
    }

    private static string ToQuery(string? value) => value is null ? "" : $"?value={Uri.EscapeDataString(value)}";

    private static ClusterSetting Find(string name) =>
        ClusterSetting.Find(name) ?? throw new CliException(ExitCode.Usage, ClusterSetting.DescribeUnknown(name));

    private static string DescribeValue(SettingView setting) =>
        ClusterSetting.Find(setting.Name)?.Retention is { } retention && retention.Parse(setting.Value, out _) == retention.Never
            ? $"{setting.Value} (never)"
            : setting.Value;

    private static string DescribeSource(SettingView setting) => setting switch
    {
        { KeepsLongJobs: true } => "the default, which spares results and proofs of 1e9 iterations or more",
        { Stored: false } => "the leader's flag",
        { Overruled.Count: 0 } => "stored",
        _ => $"stored; overrules the flag of {HumanFormat.List([.. setting.OverruledNames ?? setting.Overruled], MaxNamedNodes)}",
    };
}
