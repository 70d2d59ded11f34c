using System.Buffers.Binary;
using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>
/// Turns job records into a snapshot's messages, all in the same memory. With a new message for each of millions of jobs,
/// garbage collection would take longer than writing them.
/// </summary>
internal sealed class JobMessage
{
    private readonly Job _job = new();
    private readonly Field _id = new(16);
    private readonly Field _key = new(16);
    private readonly Field _fingerprint = new(16);
    private readonly Field _digest = new(Digest512.SizeBytes);

    /// <summary>Returns a message that is valid until the next call.</summary>
    /// <param name="record">The job.</param>
    /// <param name="key">Its idempotency key, or the default if it has none.</param>
    public Job Of(in JobRecord record, in KeyRecord key)
    {
        record.CopyScalarsTo(_job);
        _job.Sequence = record.Sequence;
        _job.Id = _id.Set(record.Id);
        _job.Digest = _digest.Set(record.Digest);
        _job.Key = _key.Set(key.Key);
        _job.Fingerprint = _fingerprint.Set(key.Fingerprint);
        return _job;
    }

    private sealed class Field
    {
        private readonly byte[] _bytes;
        private readonly ByteString _view;

        public Field(int length)
        {
            _bytes = new byte[length];
            _view = UnsafeByteOperations.UnsafeWrap(_bytes);
        }

        public ByteString Set(UInt128 value)
        {
            BinaryPrimitives.WriteUInt128BigEndian(_bytes, value);
            return value == UInt128.Zero ? ByteString.Empty : _view;
        }

        public ByteString Set(Digest512 digest)
        {
            digest.Bytes.CopyTo(_bytes);
            return _view;
        }
    }
}
