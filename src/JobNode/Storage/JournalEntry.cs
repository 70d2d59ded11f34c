using System.IO.Hashing;
using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>A log entry. Its content is cached in memory until evicted, and is read from the journal after that.</summary>
internal sealed class JournalEntry(long index, long term, bool isConfiguration, byte[] content) : IRaftLogEntry
{
    private volatile byte[]? _content = content;
    private volatile SafeFileHandle? _file; // Written after _position, to publish it to other threads.
    private long _position;
    private ulong _checksum;

    public long Index => index;

    public long Term => term;

    public bool IsConfiguration => isConfiguration;

    public int Length { get; } = content.Length;

    /// <summary>The journal offset at which this entry ends. See <see cref="Journal.SyncAsync"/>.</summary>
    public long Offset { get; set; }

    /// <summary>
    /// The proposer's completion, set only on the leader that appended the entry. Cleared once the entry is applied, because the
    /// outcomes may be much larger than the entry.
    /// </summary>
    public ProposedEntry? Proposed { get; set; }

    public ReadOnlyMemory<byte> Content => _content ?? ReadContent();

    /// <summary>The decoded commands. A configuration entry has none.</summary>
    public Entry Commands => isConfiguration ? new() : Proposed?.Commands ?? Entry.Parser.ParseFrom(Content.Span);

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

    /// <summary>Returns a copy of this entry with its content in memory.</summary>
    /// <exception cref="IntegrityException">The content on disk is corrupt.</exception>
    /// <exception cref="IOException">The entry has been compacted since it was found.</exception>
    public JournalEntry Load() => new(index, term, isConfiguration, _content ?? ReadContent());

    public void SetLocation(SafeFileHandle file, long position)
    {
        _position = position;
        _file = file;
    }

    /// <summary>Drops the cached content. Returns false if the entry has not been written yet.</summary>
    public bool TryEvict()
    {
        if (_file is null)
        {
            return false;
        }

        if (_content is { } cached)
        {
            _checksum = XxHash3.HashToUInt64(cached);
            _content = null;
        }

        return true;
    }

    private byte[] ReadContent()
    {
        byte[] bytes = new byte[Length];
        int read;
        try
        {
            read = RandomAccess.Read(_file!, bytes, _position);
        }
        catch (ObjectDisposedException closed)
        {
            throw new IOException($"log entry {index} is no longer in the journal", closed);
        }

        if (read != Length || XxHash3.HashToUInt64(bytes) != _checksum)
        {
            throw new IntegrityException($"log entry {index} has a checksum mismatch");
        }

        return bytes;
    }
}

/// <summary>
/// Completes with the outcomes of an entry that this node appended as leader. Continuations run synchronously, so the thread that
/// applies the entry goes on to propose the next one.
/// </summary>
internal sealed class ProposedEntry : TaskCompletionSource<Outcome[]>
{
    /// <summary>
    /// What the entry was encoded from, so that the leader need not decode it. Only for commands to whose messages the state
    /// keeps no reference. Null once the proposal has failed, since a retry may change them.
    /// </summary>
    public Entry? Commands
    {
        get => Task.IsCompleted ? null : field;
        init;
    }
}
