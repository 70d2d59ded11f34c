using System.Text;
using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Raft;

/// <summary>Runs the files in <c>Scenarios</c>. An unindented line is a step, and the indented lines below it are its expected
/// output: messages, and the logs that changed. <c>RECORD=1 make test FILTER=Scenario</c> regenerates the output.</summary>
public sealed class ScenarioTests : IDisposable
{
    private const string ScenarioDirectory = "src/JobNode.Tests/Raft/Scenarios";

    private const int EntriesPerSnapshot = 3;

    private readonly TempPath _root = TempPath.CreateDirectory();
    private readonly StringBuilder _text = new();
    private readonly Dictionary<int, string> _printed = [];
    private readonly Queue<(int From, int To, AppendRequest Message)> _delayed = [];
    private readonly HashSet<int> _away = [];
    private readonly HashSet<int> _upgraded = [];
    private readonly Dictionary<int, (string Address, AddressBook Book)> _addresses = [];
    private VotersUnderTest _voters = new("", 0);

    public static TheoryData<string> Files =>
        [.. Directory.GetFiles(Repository.PathOf(ScenarioDirectory))
            .Select(path => Path.GetFileNameWithoutExtension(path)).Order()];

    [Theory]
    [MemberData(nameof(Files))]
    public async Task Each_scenario_produces_its_recorded_output(string name)
    {
        string path = Path.Combine(Repository.PathOf(ScenarioDirectory), $"{name}.txt");
        string expected = await File.ReadAllTextAsync(path);
        foreach (string line in expected.Split('\n').Where(line => !line.StartsWith(' ')))
        {
            _text.Append(line).Append('\n');
            if (line.Length > 0 && line[0] != '#')
            {
                await PlayAsync(line.Split(' '));
                await QuiesceAsync();
                PrintChanges();
            }
        }

        string actual = _text.ToString().TrimEnd() + "\n";
        if (Environment.GetEnvironmentVariable("RECORD") == "1")
        {
            await File.WriteAllTextAsync(path, actual);
        }

        await _voters.DisposeAsync();
        Assert.Equal(expected, actual);
    }

    public void Dispose() => _root.Dispose();

    private async Task PlayAsync(string[] step)
    {
        // The files number the voters from 1.
        int[] nodes = [.. step.Where(word => int.TryParse(word, out _)).Select(word => int.Parse(word) - 1)];
        switch (step)
        {
            case ["voters", _]:
                _voters = await VotersUnderTest.OpenAsync(nodes[0] + 1, _root);
                break;
            case ["voters", _, "with", "snapshots"]:
                _voters = await VotersUnderTest.OpenAsync(nodes[0] + 1, _root, EntriesPerSnapshot);
                break;
            case ["join"]:
                await _voters.AddAsync();
                break;
            case ["away", ..]:
                _away.UnionWith(nodes);
                break;
            case ["back", ..]:
                _away.ExceptWith(nodes);
                break;
            case ["elect", ..]:
                int[] granted = await _voters.ElectAsync(nodes[0], [.. Present()]);
                Print($"votes for {nodes[0] + 1}: {string.Join(' ', granted.Order().Select(voter => voter + 1))}");
                await _voters.Logs[nodes[0]].Log.SyncAsync(_voters.Logs[nodes[0]].Log.LastIndex);
                break;
            case ["write", _, .. var names]:
                foreach (string name in names)
                {
                    await WriteAsync(nodes[0], name);
                }

                break;
            case ["catch-up", ..]:
                await _voters.CatchUpAsync(nodes[0], nodes[1]);
                break;
            case ["change", ..]:
                RaftLog changed = _voters.Logs[nodes[0]].Log;
                await changed.SyncAsync(changed.Append(
                    changed.Term, [.. nodes[1..].Select(voter => (byte)voter)], proposed: null, isConfiguration: true));
                break;
            case ["count", ..]:
                // DotNext commits a configuration entry. This step counts it against the new configuration.
                RaftLog counted = _voters.Logs[nodes[0]].Log;
                byte[] voters = counted.FindConfiguration(counted.LastIndex)!.Content.ToArray();
                await _voters.Logs[nodes[0]].Raft.CommitAsync(
                    voters.Select(voter => _voters.Logs[voter].Log.LastIndex).Order().ElementAt((voters.Length - 1) / 2));
                break;
            case ["send", ..]:
                foreach (int other in Present().Where(other => other != nodes[0]))
                {
                    await DeliverAsync(nodes[0], other, Next(nodes[0], other));
                }

                break;
            case ["delay", ..]:
                _delayed.Enqueue((nodes[0], nodes[1], Next(nodes[0], nodes[1])));
                Print($"{nodes[0] + 1} → {nodes[1] + 1} is in flight");
                break;
            case ["arrive"]:
                (int from, int to, AppendRequest message) = _delayed.Dequeue();
                await DeliverAsync(from, to, message);
                break;
            case ["wipe", ..]:
                await _voters.WipeAsync(nodes[0]);
                break;
            case ["restore", ..]:
                string backup = Path.Combine(_root, "backup");
                await using (FileStream file = File.Create(backup))
                {
                    _voters.Logs[nodes[0]].Jobs.Freeze().State.Write(file);
                }

                string directory = Path.Combine(_root, "restored");
                await OfflineData.RestoreAsync(backup, Path.Combine(directory, "0"));
                await _voters.DisposeAsync();
                _voters = await VotersUnderTest.OpenAsync(1, directory, EntriesPerSnapshot);
                break;
            case ["upgrade", ..]:
                _upgraded.UnionWith(nodes);
                break;
            case ["report", ..]:
                Report();
                break;
            case ["start", _, "at", string address]:
                var addresses = new AddressBook(_voters.Logs[nodes[0]].Folder, new OwnAddresses(address, address, "", []));
                addresses.LearnVoters([.. Enumerable.Range(0, _voters.Logs.Count).Select(_voters.NameOf)]);
                _addresses[nodes[0]] = (address, addresses);
                break;
            case ["hear", ..]:
                _addresses[nodes[0]].Book.Learn(_voters.NameOf(nodes[1]), _addresses[nodes[1]].Address);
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
            Print($"{leader + 1} is not the leader");
        }
    }

    /// <summary>Returns the leader's request for the entries after the follower's last index.</summary>
    private AppendRequest Next(int leader, int other)
    {
        RaftLog log = _voters.Logs[leader].Log;
        return log.CreateAppendRequest(log.Term, _voters.Logs[other].Log.LastIndex + 1)!;
    }

    private async Task DeliverAsync(int from, int to, AppendRequest message)
    {
        string content = string.Join(' ', message.Entries.Select(entry => NameOf(Entry.Parser.ParseFrom(entry))));
        Print($"{from + 1} → {to + 1}  term {message.Term}, from {message.First}: {content}; commit index {message.Committed}");
        long match = await _voters.DeliverAsync(from, to, message);
        Print($"{to + 1} → {from + 1}  {(match > 0 ? $"match index {match}" : "no match in this term")}");
    }

    /// <summary>Prints which features the leader's report allows.</summary>
    private void Report()
    {
        Member[] members = [.. _voters.Logs.Select((_, voter) => new Member
        {
            Address = $"{voter + 1}",
            IsVoter = true,
            Version = _upgraded.Contains(voter) ? "0.36" : "0.35",
            Protocol = LogProtocol.CancelledChains - (_upgraded.Contains(voter) ? 0u : 1u),
        })];
        var report = new Report { Members = { members }, Totals = new Totals() };
        LogProtocol.Negotiate(report, learner: null, required: 0);
        Print($"continued chains are {(report.Totals.Protocol >= LogProtocol.CancelledChains ? "allowed"
            : $"rejected because of {report.Totals.Outdated}")}");
        bool mayOldJoin = LogProtocol.MayJoin(new Member { Protocol = LogProtocol.CancelledChains - 1 }, members);
        Print($"a new voter needs version {(mayOldJoin ? "0.35" : "0.36")}");
    }

    /// <summary>Waits until all committed entries are applied and due snapshots are written, and activates applied
    /// configurations.</summary>
    private async Task QuiesceAsync()
    {
        foreach (LogUnderTest log in _voters.Logs)
        {
            await log.ApplyAsync();
            long inSnapshot = log.EntriesPerSnapshot == EntriesPerSnapshot
                ? log.Log.AppliedIndex / EntriesPerSnapshot * EntriesPerSnapshot : 0;
            await Wait.UntilAsync(
                () => (log.Jobs.Snapshot?.Index ?? 0) >= inSnapshot, $"there is a snapshot up to entry {inSnapshot}");
            if (log.Log.FindConfiguration(log.Log.AppliedIndex) is { } change)
            {
                log.Folder.WriteVoters(
                    new(change.Index, change.Content.ToArray().Select(voter => _voters.Logs[voter].Folder.VoterName!)));
            }
        }
    }

    private void Print(string what) => _text.Append("    ").Append(what).Append('\n');

    /// <summary>Prints each log that changed: the current term, then the entries after the snapshot as name/term, with | after
    /// the commit index. Then prints each address book that changed.</summary>
    private void PrintChanges()
    {
        for (int voter = 0; voter < _voters.Logs.Count; voter++)
        {
            RaftLog log = _voters.Logs[voter].Log;
            long inSnapshot = _voters.Logs[voter].Jobs.Snapshot?.Index ?? 0;
            string CommitMark(long index) => index == log.CommitIndex ? " |" : "";
            IEnumerable<string> entries = log.Read(inSnapshot + 1, log.LastIndex)!.Select(
                entry => $"{(entry.IsConfiguration ? "config" : NameOf(entry.Commands))}/{entry.Term}{CommitMark(entry.Index)}");
            string snapshot = inSnapshot > 0 ? $"(snapshot of {inSnapshot}){CommitMark(inSnapshot)} " : "";
            PrintIfChanged(voter, $"{voter + 1}: term {log.Term}  {snapshot}{string.Join(' ', entries)}".TrimEnd());
        }

        foreach ((int voter, (_, AddressBook addresses)) in _addresses)
        {
            IEnumerable<string> others = _addresses.Keys.Where(other => other != voter).Order().Select(
                other => $"{other + 1} at {addresses.Find(_voters.NameOf(other)) ?? "an unknown address"}");
            PrintIfChanged(-1 - voter, $"{voter + 1} looks for {(others.Any() ? string.Join(", ", others) : "nobody")}");
        }
    }

    private void PrintIfChanged(int key, string line)
    {
        if (_printed.GetValueOrDefault(key) != line)
        {
            Print(_printed[key] = line);
        }
    }

    /// <summary>A leader opens its term with a no-op entry, which has no commands.</summary>
    private static string NameOf(Entry entry) => entry.Commands.Count == 0 ? "no-op" : entry.Commands[0].Release;
}
