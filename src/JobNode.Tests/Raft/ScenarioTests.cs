using System.Text;
using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Raft;

/// <summary>
/// Plays the files in <c>Scenarios</c>. A line at the margin is a step, and the lines below it say what happened: messages, and
/// the logs that have changed. <c>RECORD=1 make test FILTER=Scenario</c> writes them anew.
/// </summary>
public sealed class ScenarioTests : IDisposable
{
    private const string Folder = "src/JobNode.Tests/Raft/Scenarios";

    private const int EntriesPerSnapshot = 3;

    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;
    private readonly StringBuilder _text = new();
    private readonly Dictionary<int, string> _shown = [];
    private readonly Queue<(int From, int To, AppendRequest Message)> _late = [];
    private readonly HashSet<int> _away = [];
    private readonly HashSet<int> _upgraded = [];
    private readonly Dictionary<int, (string Address, AddressBook Book)> _places = [];
    private VotersUnderTest _voters = new("", 0);

    public static TheoryData<string> Files =>
        [.. Directory.GetFiles(Repository.PathOf(Folder)).Select(path => Path.GetFileNameWithoutExtension(path)).Order()];

    [Theory]
    [MemberData(nameof(Files))]
    public async Task Each_scenario_goes_as_it_is_written(string name)
    {
        string path = Path.Combine(Repository.PathOf(Folder), $"{name}.txt");
        string expected = await File.ReadAllTextAsync(path);
        foreach (string line in expected.Split('\n').Where(line => !line.StartsWith(' ')))
        {
            _text.Append(line).Append('\n');
            if (line.Length > 0 && line[0] != '#')
            {
                await PlayAsync(line.Split(' '));
                await SettleAsync();
                Show();
            }
        }

        string played = _text.ToString().TrimEnd() + "\n";
        if (Environment.GetEnvironmentVariable("RECORD") == "1")
        {
            await File.WriteAllTextAsync(path, played);
        }

        await _voters.DisposeAsync();
        Assert.Equal(expected, played);
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);

    private async Task PlayAsync(string[] step)
    {
        // Voters are called 1, 2, 3 in the files.
        int[] who = [.. step.Where(word => int.TryParse(word, out _)).Select(word => int.Parse(word) - 1)];
        switch (step)
        {
            case ["voters", _]:
                _voters = await VotersUnderTest.OpenAsync(who[0] + 1, _root);
                break;
            case ["voters", _, "with", "snapshots"]:
                _voters = await VotersUnderTest.OpenAsync(who[0] + 1, _root, EntriesPerSnapshot);
                break;
            case ["join"]:
                await _voters.AddAsync();
                break;
            case ["away", ..]:
                _away.UnionWith(who);
                break;
            case ["back", ..]:
                _away.ExceptWith(who);
                break;
            case ["elect", ..]:
                int[] agreed = await _voters.ElectAsync(who[0], [.. Present()]);
                Say($"votes for {who[0] + 1}: {string.Join(' ', agreed.Order().Select(voter => voter + 1))}");
                await _voters.Logs[who[0]].Log.SyncAsync(_voters.Logs[who[0]].Log.LastIndex);
                break;
            case ["write", _, .. var names]:
                foreach (string name in names)
                {
                    await WriteAsync(who[0], name);
                }

                break;
            case ["catch-up", ..]:
                await _voters.CatchUpAsync(who[0], who[1]);
                break;
            case ["change", ..]:
                RaftLog changed = _voters.Logs[who[0]].Log;
                await changed.SyncAsync(changed.Append(
                    changed.Term, [.. who[1..].Select(voter => (byte)voter)], proposed: null, isConfiguration: true));
                break;
            case ["count", ..]:
                // While the voters change, DotNext counts, and the new ones count already.
                RaftLog counted = _voters.Logs[who[0]].Log;
                byte[] voters = counted.FindConfiguration(counted.LastIndex)!.Content.ToArray();
                await _voters.Logs[who[0]].Raft.CommitAsync(
                    voters.Select(voter => _voters.Logs[voter].Log.LastIndex).Order().ElementAt((voters.Length - 1) / 2));
                break;
            case ["send", ..]:
                foreach (int other in Present().Where(other => other != who[0]))
                {
                    await DeliverAsync(who[0], other, Next(who[0], other));
                }

                break;
            case ["delay", ..]:
                _late.Enqueue((who[0], who[1], Next(who[0], who[1])));
                Say($"{who[0] + 1} → {who[1] + 1} is on its way");
                break;
            case ["arrive"]:
                (int from, int to, AppendRequest message) = _late.Dequeue();
                await DeliverAsync(from, to, message);
                break;
            case ["wipe", ..]:
                await _voters.WipeAsync(who[0]);
                break;
            case ["restore", ..]:
                string backup = Path.Combine(_root, "backup");
                await using (FileStream file = File.Create(backup))
                {
                    _voters.Logs[who[0]].Jobs.Freeze().State.Write(file);
                }

                string folder = Path.Combine(_root, "restored");
                await OfflineData.RestoreAsync(backup, Path.Combine(folder, "0"));
                await _voters.DisposeAsync();
                _voters = await VotersUnderTest.OpenAsync(1, folder, EntriesPerSnapshot);
                break;
            case ["upgrade", ..]:
                _upgraded.UnionWith(who);
                break;
            case ["report", ..]:
                Report();
                break;
            case ["start", _, "at", string address]:
                var addresses = new AddressBook(_voters.Logs[who[0]].Folder, new NodeAddress(address, address, "", []));
                addresses.LearnVoters([.. Enumerable.Range(0, _voters.Logs.Count).Select(_voters.NameOf)]);
                _places[who[0]] = (address, addresses);
                break;
            case ["hear", ..]:
                _places[who[0]].Book.Learn(_voters.NameOf(who[1]), _places[who[1]].Address);
                break;
            default:
                Assert.Fail($"unknown step: {string.Join(' ', step)}");
                break;
        }
    }

    private IEnumerable<int> Present() => Enumerable.Range(0, _voters.Logs.Count).Where(voter => !_away.Contains(voter));

    private async Task WriteAsync(int leader, string name)
    {
        RaftLog log = _voters.Logs[leader].Log;
        byte[] entry = new Entry { TimeMs = 1, Commands = { new Command { Release = name } } }.ToByteArray();
        try
        {
            await log.SyncAsync(log.Append(log.Term, entry, proposed: null));
        }
        catch (LeaderLostException)
        {
            Say($"{leader + 1} does not lead");
        }
    }

    /// <summary>Returns what the leader sends after the last entry that the other one has.</summary>
    private AppendRequest Next(int leader, int other)
    {
        RaftLog log = _voters.Logs[leader].Log;
        return log.CreateAppendRequest(log.Term, _voters.Logs[other].Log.LastIndex + 1)!;
    }

    private async Task DeliverAsync(int from, int to, AppendRequest message)
    {
        string content = string.Join(' ', message.Entries.Select(entry => NameOf(Entry.Parser.ParseFrom(entry))));
        Say($"{from + 1} → {to + 1}  term {message.Term}, from {message.First} on: {content}; committed: {message.Committed}");
        long stored = await _voters.DeliverAsync(from, to, message);
        Say($"{to + 1} → {from + 1}  {(stored > 0 ? $"stored up to {stored}" : "nothing of this term")}");
    }

    /// <summary>Says what the leader's report allows in the log.</summary>
    private void Report()
    {
        Member[] members = [.. _voters.Logs.Select((_, voter) => new Member
        {
            Address = $"{voter + 1}",
            IsVoter = true,
            Version = _upgraded.Contains(voter) ? "0.6" : "0.5",
            Protocol = LogProtocol.LeasesAndProofs - (_upgraded.Contains(voter) ? 0u : 1u),
        })];
        var report = new Report { Members = { members }, Totals = new Totals() };
        LogProtocol.Negotiate(report, learner: null, required: 0);
        Say($"leases are {(report.Totals.Protocol >= LogProtocol.LeasesAndProofs ? "allowed"
            : $"refused because of {report.Totals.Outdated}")}");
        bool mayOldJoin = LogProtocol.MayJoin(new Member { Protocol = LogProtocol.LeasesAndProofs - 1 }, members);
        Say($"a new voter needs version {(mayOldJoin ? "0.5" : "0.6")}");
    }

    /// <summary>Waits until everything that is committed is applied and in snapshots, and lets changes of the voters take
    /// effect.</summary>
    private async Task SettleAsync()
    {
        foreach (LogUnderTest log in _voters.Logs)
        {
            await log.ApplyAsync();
            long inSnapshot = log.EntriesPerSnapshot == EntriesPerSnapshot
                ? log.Log.AppliedIndex / EntriesPerSnapshot * EntriesPerSnapshot : 0;
            await ClusterUnderTest.UntilAsync(
                () => (log.Jobs.Snapshot?.Index ?? 0) >= inSnapshot, $"there is a snapshot up to entry {inSnapshot}");
            if (log.Log.FindConfiguration(log.Log.AppliedIndex) is { } change)
            {
                log.Voters.Replace(change.Content.ToArray().Select(voter => _voters.Logs[voter].Folder.VoterName!));
            }
        }
    }

    private void Say(string what) => _text.Append("    ").Append(what).Append('\n');

    /// <summary>Shows the logs that have changed: the term, and all entries after the snapshot, with a line after the last
    /// committed one. Then, where each voter looks for the others.</summary>
    private void Show()
    {
        for (int voter = 0; voter < _voters.Logs.Count; voter++)
        {
            RaftLog log = _voters.Logs[voter].Log;
            long inSnapshot = _voters.Logs[voter].Jobs.Snapshot?.Index ?? 0;
            string end(long index) => index == log.CommitIndex ? " |" : "";
            IEnumerable<string> entries = log.Read(inSnapshot + 1, log.LastIndex)!.Select(
                entry => $"{(entry.IsConfiguration ? "change" : NameOf(entry.Commands))}/{entry.Term}{end(entry.Index)}");
            string snapshot = inSnapshot > 0 ? $"(snapshot of {inSnapshot}){end(inSnapshot)} " : "";
            ShowIfNew(voter, $"{voter + 1}: term {log.Term}  {snapshot}{string.Join(' ', entries)}".TrimEnd());
        }

        foreach ((int voter, (_, AddressBook addresses)) in _places)
        {
            IEnumerable<string> others = _places.Keys.Where(other => other != voter).Order().Select(
                other => $"{other + 1} at {addresses.Find(_voters.NameOf(other)) ?? "an unknown address"}");
            ShowIfNew(-1 - voter, $"{voter + 1} looks for {(others.Any() ? string.Join(", ", others) : "nobody")}");
        }
    }

    private void ShowIfNew(int place, string line)
    {
        if (_shown.GetValueOrDefault(place) != line)
        {
            Say(_shown[place] = line);
        }
    }

    /// <summary>A leader begins its term with an entry that has no commands.</summary>
    private static string NameOf(Entry entry) => entry.Commands.Count == 0 ? "start" : entry.Commands[0].Release;
}
