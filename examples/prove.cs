// Hashes a file on the cluster in JOBNODE_NODE, and prints a proof that 'jobnode verify --proof-file' can check.
// Usage: dotnet run examples/prove.cs FILE ITERATIONS
#:project ../src/JobNode.Client

using JobNode.Client;

if (args is not [string file, string count] || !long.TryParse(count, out long iterations))
{
    Console.WriteLine("Usage: dotnet run examples/prove.cs FILE ITERATIONS");
    return 2;
}

using var client = new JobNodeClient();
string id = await client.EnqueueAsync(JobInput.FromFile(file), iterations, new EnqueueOptions { WithProof = true });
await client.WaitAsync(id);
Console.WriteLine((await client.GetProofAsync(id)).TrimEnd());
return 0;
