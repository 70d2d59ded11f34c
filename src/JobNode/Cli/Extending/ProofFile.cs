using System.CommandLine;
using System.Text;
using JobNode.Cli.Chains;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli.Extending;

/// <summary>The PROOF of <c>extend</c>. One command at a time has it open.</summary>
internal sealed class ProofFile : IDisposable
{
    private readonly OutputFile _output;
    private readonly IDisposable _lock;

    /// <summary>What the file holds; null while it is missing or empty.</summary>
    private ChainProof? _saved;

    private ProofFile(OutputFile output, IDisposable fileLock)
    {
        _output = output;
        _lock = fileLock;
    }

    public string Name => _output.Name;

    /// <summary>The iterations that the file proves.</summary>
    public ulong Iterations => _saved?.Iterations ?? 0;

    public static async Task<ProofFile> OpenAsync(ParseResult parsed, CancellationToken cancellation)
    {
        OutputFile output = OutputFile.Of(parsed) ?? throw new CliException(
            ExitCode.Usage, "extend keeps the chain in a file. Name that with --output, such as -o archive.proof.");
        try
        {
            string notice = $"waiting for another command that extends {output.Name}.";
            IDisposable fileLock = await LockFile.TakeAsync(parsed, $"{output.FullPath}.jobnode-busy", notice, cancellation);
            return new ProofFile(output, fileLock);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new CliException(
                $"cannot write {output.Name}: {error.Message.TrimEnd('.')}. Fix that, or choose another --output.");
        }
    }

    /// <summary>Returns the saved proof, or else the first iteration of a new chain.</summary>
    /// <param name="input">The file at which the chain must begin.</param>
    /// <param name="chosen">The value of <c>--hash</c>.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task<ChainProof> LoadAsync(string input, HashFunction? chosen, CancellationToken cancellation)
    {
        _output.Check(checkReplacement: () => _saved = Read());
        HashFunction function = _saved?.Function ?? chosen ?? HashSetting.Default;
        if (chosen is not null && chosen != function)
        {
            throw new CliException(
                $"{Name} is a chain of {function.Title}, which cannot change. Omit --hash, or choose another --output.");
        }

        VerifyInput first = await VerifyInput.ReadAsync(input, function, cancellation);
        if (_saved is null)
        {
            return first.Digest != function.Hash([])
                ? new ChainProof(function, [new ProofLine(1, first.Digest, Number: 2)])
                : throw new CliException($"{input} is empty, so its chain would prove nothing. Specify the file to be dated.");
        }

        if (_saved.Points[0].Digest != first.Digest)
        {
            throw new CliException($"{Name} does not begin at {input}, so nothing was changed. If {input} was modified, restore "
                + "its exact bytes. To start a new chain, choose another --output.");
        }

        return _saved;
    }

    public void Save(ChainProof proof)
    {
        if (proof != _saved)
        {
            _output.Write(Encoding.UTF8.GetBytes(proof.Format()), checkReplacement: RequireUnchanged);
            _saved = proof;
        }
    }

    public void Dispose() => _lock.Dispose();

    /// <summary>Other programs ignore the lock, and one of them may have put a longer proof here.</summary>
    private void RequireUnchanged()
    {
        ChainProof current = Read();
        if (current.Iterations != _saved?.Iterations || current.Result != _saved.Result)
        {
            throw new CliException($"another program has just changed {Name}, so it is not replaced. Repeat the command.");
        }
    }

    private ChainProof Read()
    {
        try
        {
            return ChainProof.Parse(TextFile.Read(_output.FullPath, FileLimit.Proof));
        }
        catch (ProofException error)
        {
            throw new CliException($"{Name} is not an intact proof ({error.Message}), so nothing was changed. If only its end "
                + "is damaged, delete the lines from there on. Otherwise restore it, or choose another --output.");
        }
        catch (FileContentException)
        {
            throw _output.Refuse("already exists and is not a proof");
        }
    }
}
