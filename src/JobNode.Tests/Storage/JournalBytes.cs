using JobNode.Storage;

namespace JobNode.Tests.Storage;

/// <summary>Finds positions in a journal's first segment, for tests that damage it.</summary>
internal static class JournalBytes
{
    /// <summary>Returns the end of the last data block. Any blocks after it hold only the commit index.</summary>
    public static int FindLastWrite(byte[] journal)
    {
        int committed = JournalBlock.Of(RecordKind.CommitIndex, new byte[8]).Seal(1, 0).Length;
        int last = 0;
        for (int at = 0, size; (size = (int)JournalBlock.SizeOf(journal.AsSpan(at), at, segment: 1)) > 0; at += size)
        {
            last = size == committed ? last : at + size;
        }

        return last;
    }
}
