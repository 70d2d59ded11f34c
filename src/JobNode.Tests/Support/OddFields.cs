using System.Collections;
using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace JobNode.Tests.Support;

/// <summary>Spoils protobuf messages with values that their sender would never write.</summary>
internal static class OddFields
{
    /// <summary>Changes one random field, which may belong to a nested message. A oneof keeps its case.</summary>
    public static void Spoil(IMessage message, Random random)
    {
        (IMessage owner, FieldDescriptor field) = Pick([.. FieldsOf(message)], random);
        if (field.FieldType == FieldType.Message || (field.IsRepeated && random.Next(3) == 0))
        {
            field.Accessor.Clear(owner);
        }
        else if (field.Accessor.GetValue(owner) is IList list)
        {
            list.Insert(0, ValueFor(field, random));
            if (random.Next(2) == 0)
            {
                list.RemoveAt(list.Count - 1);
            }
        }
        else
        {
            field.Accessor.SetValue(owner, ValueFor(field, random));
        }
    }

    private static IEnumerable<(IMessage Owner, FieldDescriptor Field)> FieldsOf(IMessage message) =>
        message.Descriptor.Fields.InFieldNumberOrder()
            .Where(field => field.RealContainingOneof is null || field.Accessor.HasValue(message))
            .SelectMany(field => MessagesIn(field.Accessor.GetValue(message)).SelectMany(FieldsOf).Append((message, field)));

    private static IEnumerable<IMessage> MessagesIn(object? value) => value switch
    {
        IMessage one => [one],
        IDictionary map => map.Values.OfType<IMessage>(),
        IList list => list.OfType<IMessage>(),
        _ => [],
    };

    private static object ValueFor(FieldDescriptor field, Random random) => field.FieldType switch
    {
        FieldType.Bool => random.Next(2) == 0,
        FieldType.Enum => Enum.ToObject(field.EnumType.ClrType, Pick([0, 1, 99, -1], random)),
        FieldType.UInt32 => Pick([0U, 1U, 5_000U, uint.MaxValue], random),
        FieldType.UInt64 or FieldType.Fixed64 => Pick([0UL, 1UL, 1UL << 63, ulong.MaxValue], random),
        FieldType.Int64 => Pick([0, -1, long.MaxValue], random),
        FieldType.Double => Pick([0, -1, double.NaN, double.PositiveInfinity, double.MaxValue, double.Epsilon], random),
        FieldType.Float => Pick([0, -1, float.NaN, float.PositiveInfinity], random),
        FieldType.String => Pick(["", "a b", new string('é', 200), new string('a', 5_000)], random),
        FieldType.Bytes => ByteString.CopyFrom(
            Enumerable.Repeat((byte)Pick([0, 255], random), Pick([0, 3, 16, 64, 160], random)).ToArray()),
        _ => throw new NotSupportedException($"Add odd values for {field.FullName}."),
    };

    private static T Pick<T>(T[] values, Random random) => values[random.Next(values.Length)];
}
