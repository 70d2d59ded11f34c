using JobNode.Settings.Text;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings.Text;

public sealed class PrintableTests
{
    [Theory]
    [InlineData("a\e[2J\u009B\b\t", "a\uFFFD[2J\uFFFD\uFFFD\uFFFD")]
    [InlineData("a\r\nb\u2028c", "a b c")]
    [InlineData("\u202E\u2067\u200F\u061C", "\uFFFD\uFFFD\uFFFD\uFFFD")]
    [InlineData("שלום 写真 👩\u200D💻", "שלום 写真 👩\u200D💻")]
    public void Only_what_steers_a_terminal_is_replaced(string text, string shown) => Assert.Equal(shown, Printable.Of(text));

    [Theory]
    [InlineData("https://ana:p@ss/w@host:5000", "https://***@host:5000")]
    [InlineData("https://token@host", "https://***@host")]
    [InlineData("ana:secret@host", "***@host")]
    [InlineData("ana@example.org", "ana@example.org")]
    [InlineData("http://[::1]:5000", "http://[::1]:5000")]
    public void An_address_loses_its_password(string address, string shown) =>
        Assert.Equal(shown, Printable.WithoutPassword(address));

    [Fact]
    public async Task A_suggested_command_spells_an_unprintable_name_so_that_a_shell_restores_it()
    {
        const string Name = "it's\\a\u202Eb";
        string quoted = JobNode.Platform.Shell.Quote(Name);
        Assert.Equal(quoted, Printable.Of(quoted));
        Assert.Equal(Name, (await Shell.RunAsync($"printf %s {quoted}")).TrimEnd('\n'));
    }
}
