using System.Text;

namespace JobNode.Tests.Api.Parsing;

/// <summary>A multipart form in the dialects of real clients, together with what it means. Strings hold Latin-1 bytes.</summary>
internal sealed class RandomForm
{
    /// <summary>Building blocks for content that often nearly matches a delimiter or a header.</summary>
    private static readonly string[] Fragments =
        ["\r", "\n", "\r\n", "-", "--", "\r\n--", "\r\n--x", "--x:y", "a", "\u00ff", "\0", "Content-Disposition: form-data"];

    /// <summary>The parameters of a file, and the name that they denote; null if any name will do.</summary>
    private static readonly (string Parameters, string? Name)[] FileDialects =
    [
        ("name=\"f\"; filename=\"a.txt\"", "a.txt"),
        ("name=f; filename=a.txt; filename*=utf-8''b%20c.txt", "b c.txt"),
        ("name=\"f\"; filename=\"12\" vinyl.txt\"", "12\" vinyl.txt"),
        ("name=\"f\"; filename=\"12\\\" vinyl.txt\"", "12\" vinyl.txt"),
        ("name=\"f\"; filename=\"12%22 vinyl.txt\"", "12\" vinyl.txt"),
        ("filename=\"\"a\";b\"; name=\"f\"", "\"a\";b"),
        ("name=\"f\"; filename=\"dir\\\"", "dir\\"),
        ("name=files[]; filename=my file (1).txt", "my file (1).txt"),
        ("name=\"f\" filename=\"a.txt\"", "a.txt"),
        ("name=\"f\", FileName = \"a.txt\";", "a.txt"),
        ("name=\"f\";; filename=\"a.txt", "a.txt"),
        ("name=\"f\";\r\n\tfilename=\"12:30.txt\"", "12:30.txt"),
        ("name=\"batch\"; filename=\"a\nb\"", null),
        ("name=\"f\"; filename=\"=?utf-8?B?YS50eHQ=?=\"", "a.txt"),
        ("name=\"f\"; filename*0=\"a\"; filename*1=\".txt\"", null),
        ("name=\"f\"; filename*=a.txt", "a.txt"),
        ("name=\"f\"; filename*=utf-7''a%2B.txt", null),
        ("name=\"f\"; filename*=unknown''a%2B.txt", null),
        ("name=\"data\"", ""),
    ];

    /// <summary>Parts that hold data which no job would get. {0} is the boundary.</summary>
    private static readonly string[] Mistakes =
    [
        "\r\ndata",
        "Content-Type: text/plain\r\n\r\ndata",
        "Content-Disposition: form-data\r\n\r\ndata",
        "Content-Disposition: form-data; name=\"a\"b\"\r\n\r\ndata",
        "Content-Disposition: form-data; name=\"upload\"; filename\r\n\r\ndata",
        "Content-Disposition: attachment; name=\"upload\"\r\n\r\ndata",
        "Content-Disposition: form-data; name=\"upload\"\r\nContent-Type: image/png\r\n\r\ndata",
        "Content-Disposition: form-data; name=\"upload\"\r\n\r\nda\0ta",
        "Content-Disposition: form-data; name=\"upload\"\r\n\r\n" + new string('a', 4096),
        "Content-Disposition: form-data; name=\"data\"\r\nContent-Type: multipart/mixed; boundary=in\r\n\r\n--in--",
        "Content-Disposition: form-data; filename=\"a\"\r\nContent-Transfer-Encoding: BASE64\r\n\r\nYQ==",
        "Content-Disposition: form-data; filename=\"a\"\n\nfirst\r\n\r\nsecond",
        "Content-Disposition: form-data; filename=\"a\"\r\n\nfirst: line\r\n\r\nsecond",
        "Content-Disposition: form-data; filename=\"a\"\r\n \r\nfirst: line\r\n\r\nsecond",
        "Content-Disposition: form-data; filename=\"a\"\r\n--{0}\r\n\r\ndata",
        "Content-Disposition: form-data; filename=\"a\"\r\nContent-Disposition: form-data; filename=\"b\"\r\n\r\ndata",
        "Content-Disposition: form-data; filename=\"a\"\r\n\r\nfirst\r\n--{0}--\r\nsecond",
    ];

    private readonly Random _random;

    public RandomForm(int seed)
    {
        _random = new Random(seed);
        Boundary = Pick("x:y", "xyz", "----WebKitFormBoundary7MA4YWxkTrZu0gW");
        List<string> parts = [.. Enumerable.Range(0, _random.Next(1, 5)).Select(_ => NewPart())];
        string preamble = Pick("", "", "\r\n", "This is a form.\r\n");
        IsValid = _random.Next(4) > 0;
        int mistake = IsValid ? -1 : _random.Next(Mistakes.Length + 2);
        if (mistake == Mistakes.Length)
        {
            preamble = "Content-Disposition: form-data; filename=\"a\"\r\n\r\ndata\r\n";
        }
        else if (mistake >= 0 && mistake < Mistakes.Length)
        {
            parts.Insert(_random.Next(parts.Count + 1), string.Format(Mistakes[mistake], Boundary));
        }

        string text = preamble + string.Concat(parts.Select(part => $"--{Boundary}{Pick("", "", " \t")}\r\n{part}\r\n"))
            + $"--{Boundary}--";
        Text = mistake > Mistakes.Length ? text[.._random.Next(text.Length)]
            : text + Pick("", "\r\n", "\r\nepilogue", $"\r\n--{Boundary}--\r\n");
    }

    public string Boundary { get; }

    public string Text { get; }

    public byte[] Bytes => Encoding.Latin1.GetBytes(Text);

    /// <summary>Otherwise, the form must be rejected.</summary>
    public bool IsValid { get; }

    public List<(string? Name, string Content)> Files { get; } = [];

    public string? Priority { get; private set; }

    private string NewPart()
    {
        switch (_random.Next(8))
        {
            case 0:
                Priority ??= $"{_random.Next(1, 10)}";
                return Part("name=\"priority\"", Pick("", "Content-Type: application/json\r\n"), Priority);
            case 1:
                string field = Pick("name=\"submit\"", "name=MAX_FILE_SIZE");
                return Part(field, Pick("", "Content-Type: text/plain\r\n"), Pick("", "1"));
            case 2:
                return Part(Pick("name=\"f\"; filename=\"\"", "name=\"batch\""), "", "");
            default:
                (string parameters, string? name) = Pick(FileDialects);
                string content = "\r\n" + string.Concat(_random.GetItems(Fragments, Pick(0, 1, 5, 30)));
                content = content.Replace($"\r\n--{Boundary}", "\r\n--.", StringComparison.Ordinal)[2..];
                Files.Add((name, content));
                return Part(parameters, Pick("", "Content-Type: a/b\r\n", "Content-Transfer-Encoding: binary\r\n"), content);
        }
    }

    /// <summary>RFC 2046: body-part := MIME-part-headers [CRLF *OCTET].</summary>
    private string Part(string parameters, string headers, string content) =>
        $"{Pick("Content-Disposition: ", "content-disposition:", "Content-Disposition : ")}form-data; {parameters}\r\n{headers}"
        + (content.Length == 0 ? Pick("", "\r\n") : $"\r\n{content}");

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];
}
