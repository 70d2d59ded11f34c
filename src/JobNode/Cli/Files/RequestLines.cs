using System.Buffers;
using System.Text.Json;
using JobNode.Hashing.Messages;

namespace JobNode.Cli.Files;

/// <summary>The NDJSON for the files of a chunk that have no job yet.</summary>
internal sealed class RequestLines
{
    private readonly ArrayBufferWriter<byte> _text = new();
    private readonly List<(int File, int End)> _lines = [];
    private int _first;

    public int Count => _lines.Count - _first;

    /// <summary>Replaces the lines with one object per file.</summary>
    public void Write(ReadOnlySpan<HashedFile> files, Action<Utf8JsonWriter, HashedFile> writeFields)
    {
        _text.ResetWrittenCount();
        _lines.Clear();
        _first = 0;
        using var json = new Utf8JsonWriter(_text, new JsonWriterOptions { SkipValidation = true });
        foreach (HashedFile file in files)
        {
            json.WriteStartObject();
            writeFields(json, file);
            json.WriteEndObject();
            json.Flush();
            json.Reset();
            _text.Write("\n"u8);
            _lines.Add((file.Index, _text.WrittenCount));
        }
    }

    /// <summary>Returns the index of a line's file.</summary>
    public int FileOf(int line) => _lines[_first + line].File;

    public ReadOnlyMemory<byte> Take(int count) => TextOf(_first, count);

    public void Skip(int count) => _first += count;

    /// <summary>Copies the lines of some files. A request that has failed may still be reading the original.</summary>
    public RequestLines Where(Predicate<int> keepsFile)
    {
        var kept = new RequestLines();
        for (int i = _first; i < _lines.Count; i++)
        {
            if (keepsFile(_lines[i].File))
            {
                kept._text.Write(TextOf(i, 1).Span);
                kept._lines.Add((_lines[i].File, kept._text.WrittenCount));
            }
        }

        return kept;
    }

    private ReadOnlyMemory<byte> TextOf(int first, int count) => _text.WrittenMemory[StartOf(first)..StartOf(first + count)];

    private int StartOf(int line) => line == 0 ? 0 : _lines[line - 1].End;
}
