using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Tests.Support;

namespace JobNode.Tests.Enrollment;

public sealed class NodeCredentialsTests
{
    [Fact]
    public async Task The_first_invitations_can_be_read_while_another_thread_deletes_them()
    {
        using TempPath folder = TempPath.CreateDirectory();
        var credentials = new NodeCredentials(folder);
        for (int round = 0; round < 100; round++)
        {
            credentials.WriteFounding(new() { RequiresTokens = true });

            Task ending = DedicatedThread.RunAsync(credentials.EndFounding);
            bool isPresent = true;
            while (isPresent && !ending.IsCompleted)
            {
                isPresent = credentials.ReadFounding().RequiresTokens;
            }

            await ending;
            Assert.False(credentials.ReadFounding().RequiresTokens);
        }
    }
}
