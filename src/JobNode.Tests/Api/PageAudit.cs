using System.Text.RegularExpressions;
using Microsoft.Playwright;

namespace JobNode.Tests.Api;

/// <summary>Accessibility checks: text contrast and accessible names.</summary>
internal static partial class PageAudit
{
    private const string ContrastScript =
        """
        () => {
          const parse = color => {
            const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
            canvas.fillStyle = color;
            canvas.fillRect(0, 0, 1, 1);
            return [...canvas.getImageData(0, 0, 1, 1).data];
          };
          const luminance = ([r, g, b]) => [r, g, b].map(part => part / 255)
            .map(part => part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4)
            .reduce((sum, part, index) => sum + part * [0.2126, 0.7152, 0.0722][index], 0);
          const background = element => {
            for (let at = element; at; at = at.parentElement) {
              const color = parse(getComputedStyle(at).backgroundColor);
              if (color[3] === 255) return color;
            }
            return parse(getComputedStyle(document.body).backgroundColor);
          };
          const weak = new Set();
          const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
          while (texts.nextNode()) {
            const element = texts.currentNode.parentElement, words = texts.currentNode.textContent.trim();
            if (!words || !element.checkVisibility() || element.closest(":disabled, .sr-only")) continue;
            const style = getComputedStyle(element);
            const color = element.closest("svg") ? style.fill : style.color;
            const [a, b] = [luminance(parse(color)), luminance(background(element))].sort((x, y) => y - x);
            const ratio = (a + 0.05) / (b + 0.05);
            if (ratio < 4.5) weak.add(`${ratio.toFixed(2)}: ${words.slice(0, 40)}`);
          }
          return [...weak];
        }
        """;

    /// <summary>Returns the texts whose contrast ratio is below 4.5:1 (WCAG 2.2 AA).</summary>
    public static async Task<IReadOnlyList<string>> LowContrastTextsAsync(IPage page) =>
        await page.EvaluateAsync<string[]>(ContrastScript);

    /// <summary>Returns the controls and landmarks that have no accessible name.</summary>
    public static async Task<IReadOnlyList<string>> UnnamedElementsAsync(IPage page)
    {
        string tree = await page.Locator("body").AriaSnapshotAsync();
        return [.. tree.Split('\n').Where(line => UnnamedRegex().IsMatch(line))];
    }

    [GeneratedRegex(
        @"^\s*- (button|link|checkbox|textbox|searchbox|spinbutton|combobox|img|region|table|dialog|progressbar)( \[.*\])?:?$",
        RegexOptions.ExplicitCapture,
        1000)]
    private static partial Regex UnnamedRegex();
}
