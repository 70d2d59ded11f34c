// Needed for backups of version 0.1.
using System.Buffers.Binary;

namespace JobNode.Storage.Legacy;

/// <summary>The first and the last bytes of a download, which show whether it is a whole <see cref="LegacyBackup"/>.</summary>
internal sealed class LegacyBackupEnds
{
    private const int TrailerBytes = 16;

    private byte[] _first = [];
    private byte[] _last = [];

    public bool HasMagic => LegacyBackup.Magic.SequenceEqual(_first);

    public bool HasTrailer => BinaryPrimitives.ReadUInt32LittleEndian(_last) == LegacyBackup.Trailer;

    public void Append(ReadOnlySpan<byte> bytes)
    {
        _first = [.. _first, .. bytes[..Math.Min(bytes.Length, LegacyBackup.Magic.Length - _first.Length)]];
        _last = [.. _last, .. bytes[Math.Max(0, bytes.Length - TrailerBytes)..]];
        _last = _last[Math.Max(0, _last.Length - TrailerBytes)..];
    }
}
