using System.CommandLine;
using System.CommandLine.Parsing;
using System.Numerics;
using JobNode.Client.Settings;
using JobNode.Hashing;
using JobNode.Hashing.Gpus;
using JobNode.Jobs.Sharing;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli;

/// <summary>Factories for typed flags. Parse errors state the expected format and give an example.</summary>
internal static class Flags
{
    private static string ExpectedTime =>
        $"a time such as 500ms, 90s, 30m, 12h, 7d, 2w or 1y, up to {InputParser.MaxDuration.TotalDays}d";

    public static Option<bool> Switch(string name, string description) => new(name) { Description = description };

    public static Option<string?> Text(string name, string valueName, string description) =>
        new(name) { HelpName = valueName, Description = description };

    /// <summary>Rejects an empty value, which usually comes from an unset shell variable and would match every job.</summary>
    public static Option<string?> Filter(string name, string valueName, string description)
    {
        Option<string?> flag = Text(name, valueName, description);
        flag.Validators.Add(result =>
        {
            if (result.Tokens.Any(token => string.IsNullOrWhiteSpace(token.Value)))
            {
                result.AddError($"{name} is empty. Specify a value, or omit the flag.");
            }
        });
        return flag;
    }

    public static Option<string?> IdempotencyKey(string description)
    {
        Option<string?> key = Text("--idempotency-key", "KEY", description);
        key.Validators.Add(result =>
        {
            // The key is sent as an HTTP header, which allows only printable ASCII.
            if (result.Tokens.Any(token => token.Value.Any(c => c is < ' ' or > '~')))
            {
                result.AddError("--idempotency-key may contain only ASCII letters, digits and punctuation.");
            }
        });
        return key;
    }

    /// <summary>The path of a file or directory.</summary>
    public static Option<string?> Path(string name, string valueName, string description) => Value<string>(
        name,
        valueName,
        description,
        (string text, out string? hint) => InputParser.TryParsePath(text, out string path, out hint) ? path : null,
        "a path, such as /etc/jobnode/ca.pem");

    public static Option<string?> Choice(string name, string description, params string[] choices)
    {
        string expected = string.Join('|', choices);
        Option<string?> option = Value<string>(
            name,
            expected,
            description,
            (string text, out string? hint) =>
            {
                hint = null;
                return choices.FirstOrDefault(choice => choice.Equals(text.Trim(), StringComparison.OrdinalIgnoreCase));
            },
            expected);
        option.CompletionSources.Add(choices);
        return option;
    }

    public static Option<T?> Number<T>(string name, string description, T min, T max, string example = "")
        where T : struct, INumber<T> => Value<T?>(
            name,
            "N",
            description,
            (string text, out string? hint) =>
            {
                bool isValid = InputParser.TryParseCount(text, out ulong count, out hint)
                    && count >= ulong.CreateTruncating(min)
                    && count <= ulong.CreateTruncating(max);
                return isValid ? T.CreateChecked(count) : null;
            },
            $"a whole number from {min} to {max}{example}");

    public static Option<ulong?> Iterations(string name, string description) =>
        Number(name, description, 1UL, Limits.MaxIterations, ", such as 1000, 5M or 1e9");

    public static Option<HashFunction?> Hash(string description)
    {
        string[] names = [.. HashFunction.All.Select(function => function.Name)];
        Option<HashFunction?> option = Value<HashFunction>(
            "--hash",
            string.Join('|', names),
            description,
            (string text, out string? hint) =>
            {
                hint = null;
                return HashFunction.Find(text);
            },
            HashFunction.List(function => function.Name));
        option.CompletionSources.Add(names);
        return option;
    }

    public static Option<GpuChoice?> Gpus(string description)
    {
        Option<GpuChoice?> option = Value<GpuChoice>(
            "--gpu",
            "auto|off|N[,N]",
            description,
            (string text, out string? hint) =>
            {
                hint = null;
                return GpuChoice.Parse(text);
            },
            $"auto, off, or numbers of up to {GpuChoice.MaxDevices} devices, such as 0 or 0,1");
        option.CompletionSources.Add("auto", "off");
        return option;
    }

    public static Option<TimeSpan?> Duration(string name, string description, bool needsUnit = false) => Value<TimeSpan?>(
        name,
        "TIME",
        description,
        (string text, out string? hint) =>
            InputParser.TryParseDuration(text, needsUnit, out TimeSpan time, out hint) ? time : null,
        ExpectedTime);

    public static Option<TimeSpan?> Retention(string name, string description, Retention retention) =>
        Value<TimeSpan?>(name, "TIME", description, retention.Parse, $"{ExpectedTime}, or never");

    public static Option<long?> Size(string name, string description) => Value<long?>(
        name,
        "SIZE",
        description,
        (string text, out string? hint) => InputParser.TryParseSize(text, out long bytes, out hint) ? bytes : null,
        "a size such as 64KiB, 10MB or 2GiB");

    public static Option<double?> Percent(string name, string description) => Value<double?>(
        name,
        "PERCENT",
        description,
        (string text, out string? hint) => InputParser.TryParsePercent(text, out double share, out hint) ? share : null,
        "a percentage from 0% to 100%, such as 0.1%");

    /// <summary>Whole seconds, with or without a unit.</summary>
    public static Option<int?> Seconds(string name, string description, int max, int? implicitValue = null) => Value<int?>(
        name,
        "SECONDS",
        description,
        (string text, out string? hint) =>
        {
            bool isTime = InputParser.TryParseDuration(text, needsUnit: false, out TimeSpan time, out hint);
            bool isValid = isTime && time.TotalSeconds >= 1 && time.TotalSeconds <= max;
            return isValid ? (int)time.TotalSeconds : null;
        },
        $"seconds from 1 to {max}",
        implicitValue);

    public static Option<HostPort?> Address(string name, int? defaultPort, string description) => Value<HostPort?>(
        name,
        defaultPort is null ? "HOST:PORT" : $"HOST[:{defaultPort}]",
        description,
        (string text, out string? hint) =>
            HostPort.TryParse(text, defaultPort, out HostPort endpoint, out hint) ? endpoint : null,
        "an address, such as 10.0.0.1:5000 or [2001:db8::1]:5000");

    /// <summary>A list of dialable addresses, separated by commas, semicolons or whitespace.</summary>
    public static Option<HostPort[]> Addresses(string name, string valueName, int defaultPort, string description) => new(name)
    {
        HelpName = valueName,
        Description = description,
        AllowMultipleArgumentsPerToken = true,
        CustomParser = result =>
        {
            var endpoints = new List<HostPort>();

            // A password may contain separators, and its pieces would be quoted as invalid addresses.
            string list = Printable.WithoutPassword(string.Join(' ', result.Tokens.Select(token => token.Value)));
            foreach (string text in list.Split([.. ",; \t\r\n\"'"], StringSplitOptions.RemoveEmptyEntries))
            {
                if (HostPort.TryParse(text, defaultPort, out HostPort endpoint, out string? hint)
                    && endpoint is { IsWildcard: false, Port: not 0 })
                {
                    endpoints.Add(endpoint);
                }
                else
                {
                    Reject(result, name, text, hint, $"addresses such as a:{defaultPort},b:{defaultPort}");
                }
            }

            return [.. endpoints.Distinct()];
        },
    };

    /// <summary>Reads an argument that names a file or directory.</summary>
    /// <exception cref="CliException">It is empty, which usually comes from an unset shell variable.</exception>
    public static string GetPath(this ParseResult parsed, Argument<string> path)
    {
        string text = parsed.GetRequiredValue(path);
        if (string.IsNullOrEmpty(text))
        {
            throw new CliException($"the {path.Name} argument is empty. Specify a path.");
        }

        return text;
    }

    /// <summary>Adds a short form, such as -i.</summary>
    public static Option<T> Alias<T>(this Option<T> option, string alias)
    {
        option.Aliases.Add(alias);
        return option;
    }

    public static Option<T> Required<T>(this Option<T> option)
    {
        option.Required = true;
        return option;
    }

    /// <summary>A flag whose value is mandatory unless <paramref name="implicitValue"/> is given.</summary>
    public static Option<T?> Value<T>(
        string name, string valueName, string description, ValueParser<T> parse, string expected, T? implicitValue = default) =>
        new(name)
        {
            HelpName = valueName,
            Description = description,
            Arity = implicitValue is null ? ArgumentArity.ExactlyOne : ArgumentArity.ZeroOrOne,
            CustomParser = result =>
            {
                if (result.Tokens.Count == 0)
                {
                    return implicitValue;
                }

                string text = result.Tokens[0].Value;
                T? value = parse(text, out string? hint);
                if (value is null)
                {
                    Reject(result, name, text, hint, expected);
                }

                return value;
            },
        };

    private static void Reject(ArgumentResult result, string name, string text, string? hint, string expected)
    {
        string reason = hint is null ? "" : $"{hint}; ";
        result.AddError($"Invalid value '{Printable.WithoutPassword(text)}' for {name}: {reason}expected {expected}.");
    }

    /// <summary>Returns null if the text is invalid (<see cref="InputParser"/>).</summary>
    public delegate T? ValueParser<T>(string text, out string? hint);
}
