using System.Buffers;
using System.Runtime.CompilerServices;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes an upload. The data is never stored, so if a form may still name the function after its file, all are computed.
/// </summary>
internal struct UploadHasher
{
    /// <summary>The chosen function, or the default. Only this one uses <see cref="MessageLanes"/>.</summary>
    public BodyHasher Main;

    private readonly int _otherCount;
    private PerOtherFunction<BodyHasher> _others;

    public UploadHasher(HashFunction function, bool mayChange = false)
    {
        Main = new BodyHasher(function);
        if (!mayChange)
        {
            return;
        }

        for (int i = 0; i < HashFunction.All.Count; i++)
        {
            if (i != function.Index)
            {
                _others[_otherCount] = new BodyHasher(HashFunction.All[i]);
                _otherCount++;
            }
        }
    }

    /// <summary>Starts the hash of a form's data, given the settings that came before it.</summary>
    /// <remarks>If "iterations" came first, the other settings mostly do too, so a large file is hashed only once.</remarks>
    public static UploadHasher ForForm(JobFields fields, HttpRequest request)
    {
        bool isSmall = request.ContentLength < MessageLanes.MinBytes;
        bool mayChange = fields.Hash is null && (fields.Iterations is null || isSmall);
        return new UploadHasher(Query.ParseHash(fields.Hash), mayChange);
    }

    /// <summary>Appends bytes that the caller also appends to <see cref="Main"/>.</summary>
    public void AppendToOthers(in ReadOnlySequence<byte> bytes)
    {
        foreach (ref BodyHasher other in _others[.._otherCount])
        {
            other.Append(bytes);
        }
    }

    public UploadDigest Finish()
    {
        PerOtherFunction<(HashFunction?, Digest512)> others = default;
        for (int i = 0; i < _otherCount; i++)
        {
            others[i] = (_others[i].Function, _others[i].Finish());
        }

        return new(Main.Function, Main.Finish(), others);
    }
}

/// <summary>The result of an <see cref="UploadHasher"/>.</summary>
internal readonly struct UploadDigest(
    HashFunction function, Digest512 main, PerOtherFunction<(HashFunction? Function, Digest512 Digest)> others = default)
{
    /// <summary>Whether the upload had no bytes.</summary>
    public bool IsEmpty => main == function.Hash([]);

    /// <exception cref="ProblemException">The form named the function too late.</exception>
    public Digest512 For(HashFunction wanted)
    {
        foreach ((HashFunction? other, Digest512 digest) in others)
        {
            if (other == wanted)
            {
                return digest;
            }
        }

        if (wanted != function)
        {
            throw new ProblemException(Problems.HashInvalid(
                $"The field \"hash\" comes after the data, which was hashed with {function.Title}: put it first, or in the "
                + "URL."));
        }

        return main;
    }
}

/// <summary>Room for a value of each function but one, without an allocation.</summary>
[InlineArray(HashFunction.Count - 1)]
internal struct PerOtherFunction<T>
{
    private T _first;
}
