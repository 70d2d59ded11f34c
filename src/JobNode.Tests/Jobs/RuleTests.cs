using System.Collections;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Jobs.Batches;
using JobNode.Tests.Support;

namespace JobNode.Tests.Jobs;

/// <summary>Golden tests that replay recorded command histories. The header of rules.txt describes the format.</summary>
public sealed partial class RuleTests
{
    private const string Advice =
        "The same commands no longer produce the same state or outcomes as in earlier versions. During a rolling upgrade, "
        + "voters would diverge, and results could be lost or delivered twice. Keep the existing rule, and add a new command "
        + "kind for the new one, proposed only once all voters support it (see LogProtocol). Copy the result below into the "
        + "file only for a newly added section:";

    [Theory]
    [InlineData("rules.txt")]
    [InlineData("recorded.txt")]
    public void The_same_commands_lead_to_the_same_state_and_outcomes_in_every_version(string file)
    {
        var differences = new StringBuilder();
        var seen = new HashSet<string>();
        string text = File.ReadAllText(Repository.PathOf($"src/JobNode.Tests/Jobs/{file}"));
        foreach (string part in text.Split("\n== ")[1..])
        {
            string[] halves = part.TrimEnd().Split("\n=", 2);
            string[] lines = halves[0].Split('\n');
            string result = Play(lines[1..], seen);
            if (halves[1] != result)
            {
                differences.AppendLine(CultureInfo.InvariantCulture, $"\n== {lines[0]}\nwas:\n={halves[1]}\nis:\n={result}");
            }
        }

        Assert.True(differences.Length == 0, $"{Advice}\n{differences}");

        // A command kind or outcome code that no history covers could change unnoticed.
        IEnumerable<string> all = Command.Descriptor.Oneofs[0].Fields.Select(field => field.Name)
            .Concat(Enum.GetNames<Code>());
        Assert.True(file == "recorded.txt" || seen.IsSupersetOf(all), $"{file} lacks {string.Join(", ", all.Except(seen))}");
    }

    [Fact]
    public void Nodes_get_only_commands_that_they_understand() =>
        Assert.Equal(
            (17U, 18U, 18U, 19U),
            (LogProtocol.BaseFormat, LogProtocol.SecretJobs, LogProtocol.LongResults, LogProtocol.CancelledChains));

    /// <returns>The text that follows the section's equals sign.</returns>
    private static string Play(IEnumerable<string> lines, HashSet<string> seen)
    {
        var machine = new JobStateMachine();
        var counts = new SortedDictionary<string, int>(StringComparer.Ordinal);
        using var outcomes = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        long timeMs = 0;
        foreach (string line in lines.SelectMany(line => line.Split("; ")).Where(line => line.Length > 0))
        {
            Match match = Line().Match(line);
            Assert.True(match.Success, line);
            timeMs = match.Groups["time"].Success ? long.Parse(match.Groups["time"].Value) : timeMs;
            if (match.Groups["room"].Success)
            {
                machine = new JobStateMachine(int.Parse(match.Groups["room"].Value));
                continue;
            }

            foreach (string number in match.Groups["numbers"] is { Success: true } numbers ? Expand(numbers.Value) : [""])
            {
                Command command = Parse(match.Groups["command"].Value.Replace("#", number, StringComparison.Ordinal));
                (string code, byte[] outcome) = Apply(machine, command, timeMs);
                counts[code] = counts.GetValueOrDefault(code) + 1;
                outcomes.AppendData(BitConverter.GetBytes(outcome.Length));
                outcomes.AppendData(outcome);
                seen.Add(code);
                seen.Add(match.Groups["kind"].Value);
            }
        }

        for (int client = 0; client < ClientBuckets.Count; client++)
        {
            outcomes.AppendData(Encoding.UTF8.GetBytes(string.Join(' ', machine.Tables.Clients.Buckets?.Of(client) ?? [])));
        }

        return $" {machine.Tables.Checksum:x32} {Convert.ToHexStringLower(outcomes.GetHashAndReset()[..8])}\n  "
            + string.Join(' ', counts.Select(count => $"{count.Key}:{count.Value}"))
            + (CanBeRestored(machine.Tables) ? "" : " Unreadable");
    }

    private static (string Code, byte[] Outcome) Apply(JobStateMachine machine, Command command, long timeMs)
    {
        try
        {
            // Older leaders do not report these fields, and no rule depends on them.
            Outcome outcome = ListRules.WithoutReports(machine.Apply(command, timeMs));
            outcome.OwnEmptyPull = 0;
            return ($"{outcome.Code}", outcome.ToByteArray());
        }
        catch (InvariantException)
        {
            return ("Stopped", [0]);
        }
    }

    private static bool CanBeRestored(JobTables tables)
    {
        try
        {
            return JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(tables)))).Checksum == tables.Checksum;
        }
        catch (Exception error) when (error is InvalidDataException or InvariantException)
        {
            return false;
        }
    }

    private static Command Parse(string text)
    {
        string[] words = text.Split(' ');
        if (words[0] == "enqueue_files")
        {
            IEnumerable<Job> files = Expand(words[1]).Select(number =>
                Parse($"enqueue_file {string.Join(' ', words[2..]).Replace("$", number, StringComparison.Ordinal)}").EnqueueFile);
            return new Command { EnqueueFiles = RandomCommands.FileJobsOf([.. files]) };
        }

        var command = new Command();
        FieldDescriptor kind = Command.Descriptor.FindFieldByName(words[0]);
        if (kind.FieldType != FieldType.Message)
        {
            kind.Accessor.SetValue(command, Assert.Single(words[1..].Select(word => Read(kind, word))));
            return command;
        }

        IMessage content = kind.MessageType.Parser.ParseFrom(ByteString.Empty);
        kind.Accessor.SetValue(command, content);
        foreach (string[] word in words[1..].Select(word => word.Split('=', 2)))
        {
            IMessage message = content;
            if (content is Lease lease && word[0] != "duration_ms")
            {
                message = lease.Pull ??= new Pull();
            }

            if (content is RunEnd end && word[0] != "unrelated")
            {
                message = end.Sender ??= new Sender();
            }

            if (content is NameClients naming)
            {
                naming.Names.Add(new ClientName { Client = uint.Parse(word[0]), Name = word[1] });
                continue;
            }

            if (word[0] is "owner" or "preferred_owner")
            {
                ((Pull)message).Owner = new Owner { Name = word[1], IsPreference = word[0] != "owner" };
                continue;
            }

            message = word[0] is "caller" or "is_confined" ? command : message;
            string[] path = word[0].Split('.');
            message = path.Length == 1 ? message : PartOf(message, path[0]);
            FieldDescriptor field = message.Descriptor.FindFieldByName(path[^1]);
            if (field.IsRepeated)
            {
                var list = (IList)field.Accessor.GetValue(message);
                Expand(word[1]).ToList().ForEach(number => list.Add(Read(field, number)));
            }
            else
            {
                field.Accessor.SetValue(message, Read(field, word[1]));
            }
        }

        return command;
    }

    /// <summary>Returns the message in a field, which it creates if necessary.</summary>
    private static IMessage PartOf(IMessage message, string name)
    {
        FieldDescriptor field = message.Descriptor.FindFieldByName(name);
        var part = (IMessage?)field.Accessor.GetValue(message) ?? field.MessageType.Parser.ParseFrom(ByteString.Empty);
        field.Accessor.SetValue(message, part);
        return part;
    }

    private static IEnumerable<string> Expand(string range)
    {
        string[] ends = range.Split("..");
        return Enumerable.Range(int.Parse(ends[0]), int.Parse(ends[^1]) - int.Parse(ends[0]) + 1)
            .Select(number => $"{number}");
    }

    private static object Read(FieldDescriptor field, string value) => field.FieldType switch
    {
        FieldType.Bytes when field.Name is "digest" or "result" => RandomCommands.Digest(int.Parse(value)),
        FieldType.Bytes => RandomCommands.Number(int.Parse(value)),
        FieldType.Message => new Grant { Hash = RandomCommands.Number(int.Parse(value)), ExpiresMs = 9000 },
        FieldType.Bool => value == "1",
        FieldType.UInt32 => uint.Parse(value),
        FieldType.UInt64 => ulong.Parse(value),
        FieldType.Int64 => long.Parse(value),
        FieldType.Enum when field.Name == "hash" => (HashKind)int.Parse(value),
        FieldType.Enum => (ChangeKind)int.Parse(value),
        _ => value.Split('*') is [string text, string times] ? string.Concat(Enumerable.Repeat(text, int.Parse(times))) : value,
    };

    [GeneratedRegex(
        @"^((?<time>\d+): )?(room for (?<room>\d+)|(\[(?<numbers>[\d.]+)\] )?(?<command>(?<kind>\w+)( .*)?))$",
        RegexOptions.ExplicitCapture, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex Line();
}
