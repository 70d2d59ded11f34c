using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Changes;

/// <summary>Runs random clients, batches and actions against a plain model of the selection rule.</summary>
public sealed class SelectionRuleTests
{
    private static readonly string[] Clients = ["production", "dev", "guest", "op"];
    private static readonly string[] Batches = ["nightly", "photos"];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task An_action_changes_exactly_the_jobs_that_its_dry_run_counted(int seed)
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        var random = new Random(seed);
        var jobs = new List<ModelJob>();
        var rules = new List<(string? Client, string? Batch, bool ByOperator)>();
        int changed = 0;
        for (int round = 0; round < 80; round++)
        {
            await EnqueueSomeAsync();
            var action = BulkAction.Create(random, jobs);
            string where = $"seed {seed}, round {round}: {action.Caller} {action.Call}";
            (string? owner, ModelJob[] counted, bool isRefused) = action.Select(jobs, rules);
            using HttpResponseMessage response = await shared.SendAsync(
                action.Caller, $"POST /jobs/{action.Call}&dryRun=true", "", action.Headers);
            Assert.True(response.IsSuccessStatusCode != isRefused, where);
            if (isRefused)
            {
                continue;
            }

            ChangedJobs dryRun = response.Read(ApiJson.Default.ChangedJobs);
            Assert.True(dryRun.Jobs == counted.Length, where);

            // These arrive while somebody reads the question.
            await EnqueueSomeAsync();
            using HttpResponseMessage done = await shared.SendAsync(
                action.Caller, $"POST /jobs/{action.Call}&dryRunId={dryRun.DryRunId}", "", action.Headers);
            Assert.True(counted.Length == 0 || done.Read(ApiJson.Default.ChangedJobs).Jobs == counted.Length, where);
            action.Apply(counted, owner, rules);
            changed += counted.Length;
            Assert.True(
                jobs.Select(job => (job.Id, job.IsCancelled, job.PauseLevel > 0, job.Priority)).Order().SequenceEqual(
                    (await shared.ListAsync("op")).Select(job => (job.Id, job.State == "cancelled", job.Paused, job.Priority))
                    .Order()),
                where);
        }

        Assert.InRange(changed, 50, int.MaxValue);

        async Task EnqueueSomeAsync()
        {
            for (int left = random.Next(3); left > 0; left--)
            {
                (string client, string batch) = (random.GetItems(Clients, 1)[0], random.GetItems(Batches, 1)[0]);
                string name = $"draft{random.Next(2)}";
                string id = await shared.EnqueueAsync(client, $"iterations=9&batch={batch}&name={name}");
                jobs.Add(new ModelJob(id, client, batch, name)
                {
                    PauseLevel = rules.Where(rule => (rule.Client ?? client) == client && (rule.Batch ?? batch) == batch)
                        .Select(rule => rule.ByOperator ? 2 : 1).DefaultIfEmpty().Max(),
                });
            }
        }
    }

    private sealed record ModelJob(string Id, string Client, string Batch, string Name)
    {
        public bool IsCancelled { get; set; }

        /// <summary>0 if it is not paused, 1 if its client paused it, 2 if an operator did.</summary>
        public int PauseLevel { get; set; }

        public int Priority { get; set; }
    }

    private sealed record BulkAction(string Caller, string Verb, Dictionary<string, string> Query, bool PrefersOwn)
    {
        public string Call => $"{Verb}?{string.Join('&', Query.Select(pair => $"{pair.Key}={pair.Value}"))}";

        public string[] Headers => PrefersOwn ? ["Prefer: own-jobs"] : [];

        private int Rank => Caller == "op" ? 2 : 1;

        private string? this[string name] => Query.GetValueOrDefault(name);

        public static BulkAction Create(Random random, List<ModelJob> jobs)
        {
            Dictionary<string, string[]> choices = new()
            {
                ["batch"] = Batches,
                ["client"] = Clients,
                ["search"] = ["draft0", "draft1"],
                ["state"] = ["pending", "paused"],
                ["id"] = [.. jobs.Select(job => job.Id)],
            };
            Dictionary<string, string> query = choices.Where(choice => choice.Value.Length > 0).OrderBy(_ => random.Next())
                .Take(random.Next(1, 3)).ToDictionary(choice => choice.Key, choice => random.GetItems(choice.Value, 1)[0]);
            string verb = random.GetItems(["cancel", "pause", "resume", "priority"], 1)[0];
            if (verb == "priority")
            {
                query["priority"] = $"{random.Next(3)}";
            }

            return new(random.GetItems([.. Clients, "op"], 1)[0], verb, query, random.Next(2) == 0);
        }

        public (string? Owner, ModelJob[] Jobs, bool IsRefused) Select(
            List<ModelJob> jobs, List<(string? Client, string? Batch, bool ByOperator)> rules)
        {
            bool liftsSharedPause = Verb == "resume" && this["search"] is null
                && rules.Exists(rule => rule.Client is null && this["batch"] == rule.Batch);
            bool mayChangeOthers = Caller == "op" || (Caller != "guest" && Verb == "cancel" && this["id"] is not null);
            ModelJob[] inBatch = [.. jobs.Where(job => (this["batch"] ?? job.Batch) == job.Batch)];
            bool isOwn = !mayChangeOthers || (PrefersOwn && !liftsSharedPause && this["id"] is null);
            string? owner = this["client"] ?? (isOwn ? Caller : null);
            ModelJob[] ofAllClients = [.. inBatch.Where(job => !job.IsCancelled
                && (this["search"] ?? job.Name) == job.Name
                && (this["id"] ?? job.Id) == job.Id
                && (this["state"] != "paused" || job.PauseLevel > 0))];
            ModelJob[] matches = [.. ofAllClients.Where(job => (owner ?? job.Client) == job.Client)];
            ModelJob[] counted = [.. matches.Where(job => Verb switch
            {
                "pause" => job.PauseLevel < Rank,
                "resume" => job.PauseLevel > 0 && job.PauseLevel <= Rank,
                "priority" => $"{job.Priority}" != this["priority"],
                _ => true,
            })];
            bool isForeign = owner != Caller || jobs.Exists(job => job.Id == this["id"] && job.Client != Caller);
            bool isOutranked = Verb == "resume" && counted.Length == 0 && matches.Any(job => job.PauseLevel > Rank);
            bool hasPart = inBatch.Any(job => job.Client == Caller)
                || (Verb is "pause" or "resume" && rules.Exists(rule => rule.Client == Caller && rule.Batch == this["batch"]));
            bool isBatchOfOthers = PrefersOwn && owner == Caller && Caller != "guest" && this["id"] is null
                && this["batch"] is not null && !hasPart && ofAllClients.Length > 0;
            return (owner, counted, (isForeign && !mayChangeOthers) || isOutranked || isBatchOfOthers);
        }

        public void Apply(ModelJob[] counted, string? owner, List<(string? Client, string? Batch, bool ByOperator)> rules)
        {
            foreach (ModelJob job in counted)
            {
                job.IsCancelled = Verb == "cancel";
                job.PauseLevel = Verb == "priority" ? job.PauseLevel : Verb == "pause" ? Rank : 0;
                job.Priority = Verb == "priority" ? int.Parse(this["priority"]!) : job.Priority;
            }

            if (this["search"] is null && this["id"] is null && Verb == "resume")
            {
                rules.RemoveAll(rule => (owner ?? rule.Client) == rule.Client
                    && (this["batch"] ?? rule.Batch) == rule.Batch
                    && (Caller == "op" || !rule.ByOperator));
            }
            else if (this["search"] is null && this["id"] is null && this["state"] is null && Verb == "pause")
            {
                rules.Add((owner, this["batch"], Caller == "op"));
            }
        }
    }
}
