using System.Globalization;

namespace JobNode.Hashing.Gpus;

/// <summary>Which OpenCL devices a user allows: any GPU that helps, none, or exactly those with the given numbers.</summary>
internal sealed class GpuChoice
{
    /// <summary>The most devices that can be named, and that a node uses.</summary>
    public const int MaxDevices = 16;

    private GpuChoice(int[] numbers) => Numbers = numbers;

    public static GpuChoice Auto { get; } = new([]);

    public static GpuChoice Off { get; } = new([]);

    public IReadOnlyList<int> Numbers { get; }

    /// <summary>Whether the devices get all the work, even if the CPU would be faster.</summary>
    public bool IsForced => Numbers.Count > 0;

    public static GpuChoice Of(int number) => new([number]);

    /// <summary>Parses <c>auto</c>, <c>off</c>, or numbers with commas between them. Returns null for anything else.</summary>
    public static GpuChoice? Parse(string text)
    {
        string[] words = text.ToLowerInvariant().Split(',', StringSplitOptions.TrimEntries);
        if (words is ["auto" or "off"])
        {
            return words[0] == "auto" ? Auto : Off;
        }

        int[] numbers = Array.ConvertAll(
            words, word => int.TryParse(word, NumberStyles.None, CultureInfo.InvariantCulture, out int number) ? number : -1);
        return numbers.Contains(-1) || numbers.Length > MaxDevices ? null : new GpuChoice([.. numbers.Distinct()]);
    }

    public bool Includes(GpuInfo device) => this == Auto ? !device.IsCpu : Numbers.Contains(device.Number);
}
