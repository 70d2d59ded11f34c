using System.CommandLine;
using JobNode.Cli.Http;
using JobNode.Cli.Output;

namespace JobNode.Cli.Queues;

/// <summary>Defines those arguments and flags of a <see cref="JobSelection"/> that a command offers, and reads them.</summary>
internal sealed class SelectionFlags(Verb verb)
{
    private Argument<string[]>? _ids;
    private Option<string?>? _batch;
    private Option<string?>? _client;
    private Option<bool>? _allClients;
    private Option<string?>? _search;
    private Option<string?>? _state;

    public SelectionFlags WithIds()
    {
        _ids = verb.Define(new Argument<string[]>("ID")
        {
            Description = "Job IDs, whole or short: the last 6 or more digits.",
            Arity = ArgumentArity.ZeroOrMore,
        });
        _ids.Validators.Add(result =>
        {
            if (result.Tokens.Any(token => string.IsNullOrWhiteSpace(token.Value)))
            {
                result.AddError("A job ID is empty.");
            }
        });
        return this;
    }

    public SelectionFlags WithBatch(string description, bool isRequired = false)
    {
        _batch = verb.Define(Flags.Filter("--batch", "NAME", description).Alias("-b"));
        _batch.Required = isRequired;
        return this;
    }

    /// <param name="subject">The start of a sentence, such as "Only jobs".</param>
    /// <param name="defaultScope">Says whose jobs are selected without either flag.</param>
    public SelectionFlags WithClients(string subject, string defaultScope = "The default is your own jobs, if you have any.")
    {
        _client = verb.Define(Flags.Filter("--client", "NAME", $"{subject} from this client (its token name or address)."));
        _allClients = verb.Define(Flags.Switch("--all-clients", $"Include the jobs of all clients. {defaultScope}"));
        return this;
    }

    public SelectionFlags WithSearch(string description)
    {
        _search = verb.Define(Flags.Filter("--search", "TEXT", description));
        return this;
    }

    public SelectionFlags WithState(string description, params string[] states)
    {
        _state = verb.Define(Flags.Choice("--state", description, states));
        return this;
    }

    /// <summary>Arguments override environment variables.</summary>
    /// <exception cref="CliException">The flags contradict each other.</exception>
    public JobSelection Read(ParseResult parsed)
    {
        T? ValueOf<T>(Option<T>? flag) => flag is null ? default : parsed.GetValue(flag);

        if (_ids is not null && parsed.GetValue(_ids) is { Length: > 0 } ids)
        {
            Option<string?>?[] filters = [_batch, _client, _search, _state];
            Option<string?>? filter = Array.Find(filters, flag => ValueOf(flag) is not null && !parsed.IsFromVariable(flag!));
            if (filter is not null)
            {
                throw new CliException(ExitCode.Usage, $"specify either job IDs or a filter such as {filter.Name}, not both.");
            }

            return new JobSelection { Ids = ids, Connection = ConnectionFlags.Repeat(parsed) };
        }

        string? client = ValueOf(_client);
        bool isAllClients = ValueOf(_allClients);
        if (client is not null && isAllClients)
        {
            if (parsed.IsFromVariable(_allClients!))
            {
                isAllClients = false;
            }
            else if (parsed.IsFromVariable(_client!))
            {
                client = null;
            }
            else
            {
                throw new CliException(ExitCode.Usage, "--client and --all-clients cannot be used together.");
            }
        }

        return new JobSelection
        {
            Batch = ValueOf(_batch),
            Client = client,
            Search = ValueOf(_search),
            State = ValueOf(_state),
            IsAllClients = isAllClients,
            Connection = ConnectionFlags.Repeat(parsed),
        };
    }
}
