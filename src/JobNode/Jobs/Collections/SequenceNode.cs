using System.Numerics;
using System.Runtime.CompilerServices;

namespace JobNode.Jobs.Collections;

/// <summary>
/// A node of the radix tree in a <see cref="SequenceQueue"/>. It covers the sequence numbers that differ only in their lowest
/// bits. Every item has a tag, and a search asks for a range of tags.
/// </summary>
internal abstract class SequenceNode
{
    private const int TagCount = 6;

    private readonly int _bits;
    private Branch? _parent;

    private SequenceNode(ulong sequence, int bits)
    {
        ulong lowBits = bits < 64 ? (1UL << bits) - 1 : ulong.MaxValue;
        _bits = bits;
        First = sequence & ~lowBits;
        Last = sequence | lowBits;
    }

    public ulong First { get; }

    public ulong Last { get; }

    public bool Covers(ulong sequence) => sequence >= First && sequence <= Last;

    /// <summary>Returns the chunk with the nearest match, or null. The search must not begin beyond this node.</summary>
    public abstract Chunk? Find(ref Search search);

    public abstract int CountBefore(ulong end);

    protected abstract bool HasTag(int tag);

    /// <summary>Call this when <see cref="HasTag"/> has changed.</summary>
    private void OnTagChanged(int tag) => _parent?.Update(this, tag);

    /// <summary>The first sequence number within this node that a search visits.</summary>
    private ulong StartOf(Search search) => Math.Clamp(search.Sequence, First, Last);

    /// <param name="Sequence">Where the search begins, inclusive. A match replaces it.</param>
    /// <param name="IsBackward">The direction.</param>
    /// <param name="MinTag">The lowest tag that matches.</param>
    /// <param name="MaxTag">The highest tag that matches.</param>
    /// <param name="Steps">The nodes that it has visited.</param>
    internal record struct Search(ulong Sequence, bool IsBackward, int MinTag, int MaxTag, int Steps = 0);

    /// <summary>A leaf. Each element is (tag &lt;&lt; TagShift) + slot + 1, or 0 for a gap.</summary>
    internal sealed class Chunk(ulong member, int[] items) : SequenceNode(member, Bits)
    {
        public const int Size = 1 << Bits;

        private const int Bits = 8;
        private const int MinSize = 4;
        private const int TagShift = 28;
        private const int SlotMask = (1 << TagShift) - 1;

        private int[] _items = items;
        private InlineArray6<ushort> _countByTag;

        public int Count { get; private set; }

        /// <summary>Returns -1 for a gap.</summary>
        public int SlotAt(ulong sequence) => IndexOf(sequence) < _items.Length ? (_items[IndexOf(sequence)] & SlotMask) - 1 : -1;

        public int TagAt(ulong sequence) => _items[IndexOf(sequence)] >> TagShift;

        public void Add(ulong sequence, int slot, int tag)
        {
            if (IndexOf(sequence) >= _items.Length)
            {
                // The first chunk starts small, because most batches and clients have only a few jobs.
                Array.Resize(ref _items, First > 0 ? Size : Math.Clamp(2 * IndexOf(sequence), MinSize, Size));
            }

            _items[IndexOf(sequence)] = (tag << TagShift) + slot + 1;
            Count++;
            if (++_countByTag[tag] == 1)
            {
                OnTagChanged(tag);
            }
        }

        public void Remove(ulong sequence)
        {
            int tag = TagAt(sequence);
            _items[IndexOf(sequence)] = 0;
            Count--;
            if (--_countByTag[tag] == 0)
            {
                OnTagChanged(tag);
            }
        }

        /// <summary>Takes this empty chunk out of its tree, and returns its array for reuse.</summary>
        public int[] Release()
        {
            _parent?.Remove(this);
            return _items;
        }

        public override Chunk? Find(ref Search search)
        {
            search.Steps++;
            int min = (search.MinTag << TagShift) + 1;
            int max = (search.MaxTag << TagShift) + SlotMask;
            int start = IndexOf(StartOf(search));
            int skipped = search.IsBackward ? 0 : Math.Min(start, _items.Length);
            int index = search.IsBackward
                ? _items.AsSpan(0, Math.Min(start + 1, _items.Length)).LastIndexOfAnyInRange(min, max)
                : _items.AsSpan(skipped).IndexOfAnyInRange(min, max);
            if (index < 0)
            {
                return null;
            }

            search.Sequence = First + (ulong)(skipped + index);
            return this;
        }

        public override int CountBefore(ulong end)
        {
            if (!Covers(end))
            {
                return end > First ? Count : 0;
            }

            ReadOnlySpan<int> before = _items.AsSpan(0, Math.Min(IndexOf(end), _items.Length));
            return before.Length - before.Count(0);
        }

        protected override bool HasTag(int tag) => _countByTag[tag] > 0;

        private static int IndexOf(ulong sequence) => (int)(sequence % Size);
    }

    /// <summary>An inner node, with up to 64 children. Sets of them are bitmaps.</summary>
    internal sealed class Branch(ulong member, int bits) : SequenceNode(member, bits)
    {
        private const int Bits = 6;

        private readonly SequenceNode?[] _children = new SequenceNode?[1 << Bits];
        private ulong _present;
        private InlineArray6<ulong> _withTag;

        private int ChildBits => _bits - Bits;

        /// <summary>Adds a chunk to a tree, and returns the new root.</summary>
        public static Branch Join(SequenceNode root, Chunk chunk)
        {
            while (!root.Covers(chunk.First))
            {
                var parent = new Branch(root.First, root._bits + Bits);
                parent.Add(root);
                root = parent;
            }

            var branch = (Branch)root;
            branch.Add(chunk);
            return branch;
        }

        /// <summary>Returns the lowest node that has all chunks of this root, as the new root.</summary>
        public SequenceNode Collapse()
        {
            SequenceNode root = this;
            while (root is Branch branch && BitOperations.IsPow2(branch._present))
            {
                root = branch._children[BitOperations.Log2(branch._present)]!;
            }

            root._parent = null;
            return root;
        }

        public SequenceNode? ChildAt(ulong sequence) => _children[IndexOf(sequence)];

        /// <summary>Removes a child without items.</summary>
        public void Remove(SequenceNode child)
        {
            _children[IndexOf(child.First)] = null;
            _present &= ~BitOf(child);
            if (_present == 0)
            {
                _parent?.Remove(this);
            }
        }

        /// <summary>Records whether a child has a tag.</summary>
        public void Update(SequenceNode child, int tag)
        {
            bool hadTag = HasTag(tag);
            _withTag[tag] = child.HasTag(tag) ? _withTag[tag] | BitOf(child) : _withTag[tag] & ~BitOf(child);
            if (HasTag(tag) != hadTag)
            {
                OnTagChanged(tag);
            }
        }

        public override Chunk? Find(ref Search search)
        {
            search.Steps++;
            ulong candidates = 0;
            for (int tag = search.MinTag; tag <= search.MaxTag; tag++)
            {
                candidates |= _withTag[tag];
            }

            // Only the child in which the search begins can fail, so at most two are visited.
            int start = IndexOf(StartOf(search));
            candidates &= search.IsBackward ? ulong.MaxValue >> (63 - start) : ulong.MaxValue << start;
            while (candidates != 0)
            {
                int index = search.IsBackward ? BitOperations.Log2(candidates) : BitOperations.TrailingZeroCount(candidates);
                if (_children[index]!.Find(ref search) is { } chunk)
                {
                    return chunk;
                }

                candidates &= ~(1UL << index);
            }

            return null;
        }

        public override int CountBefore(ulong end) => end > First ? _children.Sum(child => child?.CountBefore(end) ?? 0) : 0;

        protected override bool HasTag(int tag) => _withTag[tag] != 0;

        /// <summary>Adds a descendant, and the branches that lead to it.</summary>
        private void Add(SequenceNode node)
        {
            ref SequenceNode? child = ref _children[IndexOf(node.First)];
            child ??= node._bits == ChildBits ? node : new Branch(node.First, ChildBits);
            child._parent = this;
            _present |= BitOf(child);
            if (child != node)
            {
                ((Branch)child).Add(node);
                return;
            }

            for (int tag = 0; tag < TagCount; tag++)
            {
                Update(child, tag);
            }
        }

        private int IndexOf(ulong sequence) => (int)((sequence >> ChildBits) % (1 << Bits));

        private ulong BitOf(SequenceNode child) => 1UL << IndexOf(child.First);
    }
}
