using System.Buffers;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes an upload. The data is never stored, so if a form may still name the function after its file, both are computed.
/// </summary>
internal struct UploadHasher
{
    /// <summary>The chosen function, or the default. Only this one uses <see cref="MessageLanes"/>.</summary>
    public BodyHasher Main;

    private BodyHasher _alternative;
    private readonly bool _hasAlternative;

    public UploadHasher(HashFunction function, bool hasAlternative = false)
    {
        Main = new BodyHasher(function);
        (_alternative, _hasAlternative) = (hasAlternative ? new BodyHasher(HashFunction.Sha256) : default, hasAlternative);
    }

    /// <summary>Starts the hash of a form's data, given the settings that came before it.</summary>
    /// <remarks>If "iterations" came first, the other settings mostly do too, so a large file is hashed only once.</remarks>
    public static UploadHasher ForForm(JobFields fields, HttpRequest request) => new(
        Query.ParseHash(fields.Hash),
        fields.Hash is null && (fields.Iterations is null || request.ContentLength < MessageLanes.MinBytes));

    /// <summary>Appends bytes that the caller also appends to <see cref="Main"/>.</summary>
    public void AppendToAlternative(in ReadOnlySequence<byte> bytes)
    {
        if (_hasAlternative)
        {
            foreach (ReadOnlyMemory<byte> segment in bytes)
            {
                _alternative.Append(segment.Span);
            }
        }
    }

    public UploadDigest Finish() => new(Main.Function, Main.Finish(), _hasAlternative ? _alternative.Finish() : null);
}

/// <summary>The result of an <see cref="UploadHasher"/>.</summary>
internal readonly record struct UploadDigest(HashFunction Function, Digest512 Main, Digest512? Alternative = null)
{
    /// <exception cref="ProblemException">The form named the function too late.</exception>
    public Digest512 For(HashFunction function) => function == Function ? Main : Alternative
        ?? throw new ProblemException(Problems.HashInvalid(
            $"The field \"hash\" comes after the data, which was hashed with {Function.Title}: put it first, or in the URL."));
}
