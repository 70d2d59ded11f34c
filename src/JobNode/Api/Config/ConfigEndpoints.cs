using JobNode.Api.Changes;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Api.Config;

/// <summary>The routes for the values of each <see cref="ClusterSetting"/> that the cluster stores.</summary>
internal static class ConfigEndpoints
{
    public static void Map(IEndpointRouteBuilder routes)
    {
        routes.MapGet("/config", List).RequireScope("admin")
            .WithName("ListSettings")
            .WithSummary("List the settings that concern the whole cluster")
            .Produces<List<SettingView>>();
        routes.MapGet("/config/{name}/preview", GetPreview).RequireScope("admin")
            .WithName("PreviewSetting")
            .WithSummary("Count the jobs that storing a value, or else removing the stored one, would delete")
            .Produces<SettingPreview>();
        routes.MapPut("/config/{name}", SetAsync).RequireScope("admin")
            .WithName("SetSetting")
            .WithSummary("Store a setting for all nodes, in place of their flags")
            .Produces<Done>();
        routes.MapDelete("/config/{name}", UnsetAsync).RequireScope("admin")
            .WithName("UnsetSetting")
            .WithSummary("Remove a stored setting, so that each node goes by its flag again")
            .Produces<Done>();
    }

    private static JsonResponse List(LeaderConfig config, EffectiveSettings settings, ClusterView view)
    {
        config.AdoptIfCaughtUp();
        return new(ClusterSetting.All.Select(Describe).ToList());

        SettingView Describe(ClusterSetting setting)
        {
            string? stored = settings.Stored.FirstOrDefault(value => value.Flag == setting.Flag)?.Text;
            Member[] overruled = [.. view.Nodes.Select(node => node.Member)
                .Where(node => stored is not null && node.OverruledFlags.Contains(setting.Flag))];
            return new SettingView(
                setting.Flag,
                stored ?? setting.Format(settings.Current),
                stored is not null,
                [.. overruled.Select(node => node.ApiAddress).Order()],
                [.. overruled.Select(node => node.Name).Order()],
                KeepsLongJobs: setting.Retention == Retention.History && settings.Current.KeepsLongJobs);
        }
    }

    private static JsonResponse GetPreview(HttpContext http, string name, string? value)
    {
        ClusterSetting setting = Find(name);
        return new(Preview(http, setting, value is null ? null : Normalize(setting, value)));
    }

    private static Task<IResult> SetAsync(
        HttpContext http, string name, string? value, ChangeSequencer sequencer, LeaderConfig config, EventLog log)
    {
        ClusterSetting setting = Find(name);
        string text = Normalize(setting, value ?? "");
        return sequencer.RunAsync(http, async (propose, isReplay) =>
        {
            SettingPreview? effect = isReplay ? null : Preview(http, setting, text);
            await propose(new Command { ChangeRules = new() { Setting = new() { Flag = setting.Flag, Text = text } } });
            config.AdoptIfCaughtUp();
            if (!isReplay)
            {
                log.Add(http, $"set {setting.Flag} to {text}");
            }

            return Answer($"{setting.Flag} is now {text} on all nodes.", effect);
        });
    }

    private static Task<IResult> UnsetAsync(
        HttpContext http, string name, ChangeSequencer sequencer, LeaderConfig config, EventLog log)
    {
        ClusterSetting setting = Find(name);
        string flag = setting.Flag;
        return sequencer.RunAsync(http, async (propose, isReplay) =>
        {
            bool isStored = (await config.ReadAsync(http.RequestAborted)).Settings.Any(value => value.Flag == flag);
            SettingPreview? effect = isReplay ? null : Preview(http, setting, text: null);
            if (isStored && !isReplay)
            {
                await propose(new Command { ChangeRules = new() { Setting = new() { Flag = flag } } });
                config.AdoptIfCaughtUp();
                log.Add(http, $"unset {flag}");
            }

            return Answer($"No value is stored for {flag}, so each node goes by its own --{flag}.", effect);
        });
    }

    private static SettingPreview Preview(HttpContext http, ClusterSetting setting, string? text)
    {
        if (setting.Retention is not { } retention)
        {
            return new SettingPreview(Detail: null, ExpiredJobs: null);
        }

        http.RequestServices.GetRequiredService<LeaderConfig>().AdoptIfCaughtUp();
        var settings = http.RequestServices.GetRequiredService<EffectiveSettings>();
        NodeOptions changed = settings.Preview(setting, text);
        bool isHistory = retention == Retention.History;
        string words = retention.Describe(retention.Read(changed));
        if (isHistory && changed.KeepsLongJobs && changed.Retention != retention.Never)
        {
            words += " Results of a billion iterations or more stay, and so do such proofs of cancelled jobs.";
        }

        int jobs = http.RequestServices.GetRequiredService<RetentionSweeper>().CountExpired(retention, changed);

        // Warn of deletions if the retention becomes shorter. A new leader expires nothing until it knows the voters' retentions,
        // so until then, any value that would delete jobs counts as shorter. So does one that ends the keeping of long jobs.
        bool reachesLongJobs = isHistory && settings.Current.KeepsLongJobs && !changed.KeepsLongJobs;
        bool isShorter = retention.IsShorter(changed, than: settings.Current)
            || (jobs > 0 && (settings.Resolved is null || reachesLongJobs));
        return isShorter
            ? new SettingPreview($"{words} That deletes {HumanFormat.Count(jobs, "job")} now.", jobs)
            : new SettingPreview(words, ExpiredJobs: null);
    }

    private static JsonResponse Answer(string change, SettingPreview? effect) =>
        new(new Done(effect?.Detail is null ? change : $"{change} {effect.Detail}"));

    private static string Normalize(ClusterSetting setting, string value) =>
        setting.Normalize(value) ?? throw new ProblemException(
            Problems.ConfigInvalid($"'{Query.Excerpt(value)}' is no value for {setting.Flag}: use {setting.Expected}."));

    private static ClusterSetting Find(string name) =>
        ClusterSetting.Find(name) ?? throw new ProblemException(Problems.ConfigUnknown(ClusterSetting.DescribeUnknown(name)));
}
