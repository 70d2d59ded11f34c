using JobNode.Settings.Text;

namespace JobNode.Tests.Settings.Text;

public sealed class SpellingTests
{
    [Fact]
    public void The_bounded_edit_distance_agrees_with_the_whole_matrix()
    {
        var random = new Random(1);
        for (int round = 0; round < 30_000; round++)
        {
            (string a, string b, int limit) = (Word(), Word(), random.Next(9));
            Assert.Equal((a, b, Math.Min(Matrix(a, b), limit + 1)), (a, b, Spelling.EditDistance(a, b, limit)));
        }

        string Word() => new(random.GetItems<char>("abc", random.Next(12)));
    }

    [Fact]
    public void The_first_of_the_nearest_names_is_suggested_and_a_long_name_allows_only_a_few_edits()
    {
        Assert.Equal("night-1", Spelling.FindNearest("Night_3", ["might-10", "night-1", "night-2"]));
        Assert.Null(Spelling.FindNearest(new string('a', 100) + "123456789", [new string('a', 109)]));
    }

    private static int Matrix(string a, string b)
    {
        int[,] distance = new int[a.Length + 1, b.Length + 1];
        for (int i = 0; i <= a.Length; i++)
        {
            for (int j = 0; j <= b.Length; j++)
            {
                distance[i, j] = i == 0 || j == 0 ? i + j : Math.Min(
                    distance[i - 1, j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1),
                    1 + Math.Min(distance[i - 1, j], distance[i, j - 1]));
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    distance[i, j] = Math.Min(distance[i, j], distance[i - 2, j - 2] + 1);
                }
            }
        }

        return distance[a.Length, b.Length];
    }
}
