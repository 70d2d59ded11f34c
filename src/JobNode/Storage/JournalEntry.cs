using System.IO.Hashing;
using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>An entry of the log. At first, its content is in memory, and later only on disk.</summary>
internal sealed class JournalEntry(long index, long term, bool isConfiguration, byte[] content) : IRaftLogEntry
{
    private volatile byte[]? _content = content;
    private volatile SafeFileHandle? _file; // set after the position, because other threads read both
    private long _position;
    private ulong _checksum;

    public long Index => index;

    public long Term => term;

    public bool IsConfiguration => isConfiguration;

    public int Length { get; } = content.Length;

    /// <summary>Its place in the journal. See <see cref="Journal.SyncAsync"/>.</summary>
    public long Offset { get; set; }

    /// <summary>What its proposer waits for, on the node that led when it was written. Null once it was applied, because the
    /// outcomes may be much larger than the entry.</summary>
    public ProposedEntry? Proposed { get; set; }

    public ReadOnlyMemory<byte> Content => _content ?? ReadContent();

    /// <summary>The commands in it. A change of the voters has none.</summary>
    public Entry Commands => isConfiguration ? new() : Entry.Parser.ParseFrom(Content.Span);

    long? IDataTransferObject.Length => Length;

    bool IDataTransferObject.IsReusable => true;

    bool ILogEntry.IsSnapshot => false;

    bool IDataTransferObject.TryGetMemory(out ReadOnlyMemory<byte> memory)
    {
        memory = Content;
        return true;
    }

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) =>
        writer.Invoke(Content, token);

    /// <summary>Returns the same entry with its content in memory.</summary>
    /// <exception cref="IntegrityException">The disk has changed it.</exception>
    public JournalEntry Load() => new(index, term, isConfiguration, _content ?? ReadContent());

    public void SetLocation(SafeFileHandle file, long position) => (_position, _file) = (position, file);

    /// <summary>Keeps the content only on disk, if it is already there.</summary>
    public bool TryEvict()
    {
        if (_file is null)
        {
            return false;
        }

        if (_content is { } known)
        {
            _checksum = XxHash3.HashToUInt64(known);
            _content = null;
        }

        return true;
    }

    private byte[] ReadContent()
    {
        byte[] bytes = new byte[Length];
        return RandomAccess.Read(_file!, bytes, _position) == Length && XxHash3.HashToUInt64(bytes) == _checksum
            ? bytes
            : throw new IntegrityException($"log entry {index} has changed on the disk");
    }
}

/// <summary>Gets the outcomes of an entry that this node wrote as the leader, once they are known. The thread that applies the
/// entry then proposes the next one.</summary>
internal sealed class ProposedEntry : TaskCompletionSource<Outcome[]>;
