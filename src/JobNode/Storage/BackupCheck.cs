using System.Buffers;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage.Legacy;

namespace JobNode.Storage;

/// <summary>
/// Tells whether a download is a whole backup. HTTP cannot, because a proxy may end a broken response like a complete one, or
/// answer with a page of its own. This counts the records as they pass, and keeps only the header.
/// </summary>
internal sealed class BackupCheck
{
    private const int MaxPrefixBytes = 4;
    private const int DigestBytes = 16;

    private readonly LegacyBackupEnds _legacy = new();
    private readonly ArrayBufferWriter<byte> _headerBytes = new();
    private SnapshotHeader? _header;
    private long _records;
    private bool _isMalformed;

    // A record is either in its length prefix, or has unread bytes.
    private int _prefix;
    private int _prefixBytes;
    private int _unread;

    /// <summary>Whether the bytes begin as a backup does.</summary>
    public bool HasHeader => _legacy.HasMagic || _header is not null;

    /// <summary>The version that is needed to restore the backup, if that is newer than this one.</summary>
    public Version? NewerVersion =>
        Version.TryParse(_header?.NeededVersion, out Version? needed) && needed > JobStateMachine.ProtocolVersion ? needed : null;

    public bool IsComplete
    {
        get
        {
            if (_legacy.HasMagic)
            {
                return _legacy.HasTrailer;
            }

            if (_header is not { } header)
            {
                return false;
            }

            // Only an empty state has no digest. A text that happens to parse as a header has none either.
            if (header.Digest.Length != DigestBytes && _records > 0)
            {
                return false;
            }

            long counted = (long)header.Jobs + header.Pulls + header.Batches + header.Runs + header.Labels + header.Leases
                + header.ProofPoints + header.Tombstones;
            bool endsWithRecord = !_isMalformed && _prefixBytes == 0 && _unread == 0;

            // A newer version may append anything.
            return _records >= counted && (endsWithRecord || NewerVersion is not null);
        }
    }

    public void Append(ReadOnlySpan<byte> bytes)
    {
        _legacy.Append(bytes);
        while (!bytes.IsEmpty && !_isMalformed)
        {
            bytes = bytes[(_unread == 0 ? ReadPrefix(bytes[0]) : ReadBody(bytes))..];
            if (_prefixBytes == 0 && _unread == 0)
            {
                EndRecord();
            }
        }
    }

    /// <returns>The number of bytes consumed.</returns>
    private int ReadPrefix(byte next)
    {
        _prefix |= (next & 0x7f) << (7 * _prefixBytes);
        _prefixBytes++;
        if (next < 0x80)
        {
            _unread = _prefix;
            _prefix = 0;
            _prefixBytes = 0;
        }

        _isMalformed = _prefixBytes == MaxPrefixBytes;
        return 1;
    }

    /// <inheritdoc cref="ReadPrefix"/>
    private int ReadBody(ReadOnlySpan<byte> bytes)
    {
        int count = Math.Min(_unread, bytes.Length);
        if (_header is null)
        {
            _headerBytes.Write(bytes[..count]);
        }

        _unread -= count;
        return count;
    }

    private void EndRecord()
    {
        if (_header is not null)
        {
            _records++;
            return;
        }

        try
        {
            _header = SnapshotHeader.Parser.ParseFrom(_headerBytes.WrittenSpan);
        }
        catch (InvalidProtocolBufferException)
        {
            _isMalformed = true;
        }
    }
}
