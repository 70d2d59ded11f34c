using System.Globalization;
using System.Text.RegularExpressions;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests the EC2 scripts against a stubbed AWS CLI. <c>make ec2</c> also runs the user data.</summary>
public sealed class Ec2Tests : IDisposable
{
    private static readonly string s_userData = File.ReadAllText(Repository.PathOf("deploy/ec2-userdata.sh"));
    private static readonly string s_agent = File.ReadAllText(Repository.PathOf("deploy/ec2.sh"));
    private static readonly string s_template = File.ReadAllText(Repository.PathOf("deploy/cloudformation.yaml"));

    private readonly string _directory = Directory.CreateTempSubdirectory("jobnode-test-").FullName;

    public Ec2Tests()
    {
        CreateStub("aws", """
            echo "aws $*" >>"$CALLS"
            case $* in
                *Arn*) echo arn:aws:iam::123456789012:user/me ;;
                "sts get-caller-identity"*) echo 123456789012 ;;
                *simulate-principal-policy*) echo "${LACKS:-}" ;;
                *get-service-quota*) echo "${VCPUS:-64.0}" ;;
                *describe-vpcs*) echo vpc-1 ;;
                *describe-instance-types*) printf 'c8a.large\t2\nc7a.large\t2\nc7a.medium\t1\nc8g.large\t2\n' ;;
                *describe-instance-type-offerings*)
                    printf '%s\n' "c8a.large a" "c8a.large b" {c7a.large,c7a.medium,c8g.large}\ {a,b,c} ;;
                *describe-subnets*) printf '%s\n' "a subnet-1" "b subnet-2" "c subnet-3" ;;
                *head-bucket*) exit 254 ;;
                *describe-certificate*) printf 'jobs.example.com\tqueue.example.com\n' ;;
                *OutputKey==*) echo "${ADDRESS:-http://balancer:5000}" ;;
                *describe-stacks*) [ -z "${STACK_HAS:-}" ] && echo "Stack does not exist" >&2 && exit 254; echo "$STACK_HAS" ;;
                *"get-parameter --name"*api-tokens*) printf 'the-token-of-the-admin admin\n%s\n' "${EVERYBODY-* enqueue,pull}" ;;
                *describe-instances*) printf 'i-1\t203.0.113.1\t203.0.113.1\ni-2\t203.0.113.2\t203.0.113.2\n' ;;
            esac
            """);

        // Stubs a cluster that returns the correct result for the deploy script's smoke test.
        CreateStub("curl", """
            echo "$*" >>"$CALLS.curl"
            hash() { openssl dgst -sha512 -binary; }
            case $* in
                *checkip*) echo 203.0.113.77 ;;
                */enqueue*) echo "${ENQUEUED:-{\"id\":\"1\"\}}" ;;
                */jobs/1*) printf deployed | hash | hash | hash | od -An -v -tx1 | tr -d ' \n' ;;
            esac
            """);
        File.WriteAllText(Calls, "");
    }

    private string Calls => Path.Combine(_directory, "calls");

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void The_user_data_fits_the_16_KB_limit_of_EC2() =>
        Assert.InRange(s_userData.Length, 1, 16 << 10);

    [Fact]
    public void Instances_have_exactly_the_permissions_that_the_user_data_needs()
    {
        IEnumerable<string> called = Regex.Matches(s_userData + s_agent + s_template, @"\baws ([a-z0-9]+) ([a-z-]+) ")
            .Select(call => $"{call.Groups[1]} {call.Groups[2]}")
            .Select(call => call == "s3 cp" ? "s3:GetObject" : IamActionOf(call));
        IEnumerable<string> allowed = Regex.Matches(s_template, @"\b(ec2|autoscaling|s3|cloudwatch|ssm):[A-Z][a-z]\w+")
            .Select(action => action.Value)
            .Where(action => action != "ssm:UpdateInstanceInformation"); // Session Manager's agent
        Assert.Equal(called.Distinct().Order(), allowed.Distinct().Order());
    }

    [IsolatedFact]
    public async Task Deploying_prints_every_operation_and_example_commands_for_each_address()
    {
        Shell run = await RunAsync("deploy/deploy.sh CoreNodes=5");

        Assert.True(run.Code == 0, run.Output);
        string[] lines = run.Output.TrimEnd().Split('\n');
        Assert.Equal(
            File.ReadAllLines(Calls),
            lines.Where(line => line.StartsWith("+ aws", StringComparison.Ordinal)).Select(line => line[2..].Replace("\\", "")));
        Assert.Contains(
            "CoreNodes=5 AllowedCidr=203.0.113.77/32 VpcId=vpc-1 CoreInstanceType=c7a.large "
            + "SubnetIds=subnet-1,subnet-2,subnet-3 SsmPath=/jobnode/jobnode Bucket=",
            File.ReadAllText(Calls));
        foreach (string address in (string[])["203.0.113.1", "203.0.113.2", "balancer"])
        {
            int line = Array.IndexOf(lines, $"    curl \"http://{address}:5000/enqueue?iterations=3\" -F \"data=@dummy\" -X PUT");
            Assert.Equal($"    curl -X POST \"http://{address}:5000/pullCompleted?top=10\"", lines[line + 1]);
        }

        Assert.Contains("aws ssm start-session --region eu-central-1 --target i-1", lines[^1]);
    }

    [IsolatedFact]
    public async Task A_cluster_without_anonymous_access_needs_the_token_in_every_request()
    {
        Shell run = await RunAsync("EVERYBODY= deploy/deploy.sh AllowedCidr=0.0.0.0/0");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("-H Authorization: Bearer the-token-of-the-admin", File.ReadAllText($"{Calls}.curl"));
        Assert.Contains("pullCompleted?top=10\" -H \"Authorization: Bearer $TOKEN\"", run.Output);
    }

    [IsolatedFact]
    public async Task A_new_account_with_a_low_vCPU_quota_gets_small_instances()
    {
        Shell run = await RunAsync("VCPUS=5.0 deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("CoreInstanceType=c7a.medium", File.ReadAllText(Calls));
    }

    [IsolatedFact]
    public async Task A_cluster_keeps_its_settings_and_stays_open_unless_reconfigured()
    {
        Shell run = await RunAsync(
            "STACK_HAS=$'SsmPath=\\tAllowedCidr=203.0.113.0/24\\tVpcId=vpc-9\\tSubnetIds=a,b,c' deploy/deploy.sh CoreNodes=4");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("--parameter-overrides CoreNodes=4 Bucket=", File.ReadAllText(Calls));
        Assert.Contains("anyone in 203.0.113.0/24 can cancel jobs", run.Output);
        Assert.DoesNotContain("aws ssm", File.ReadAllText(Calls));
    }

    [IsolatedTheory]
    [InlineData("deploy/deploy.sh AllowedCIDR=203.0.113.0/24", "'AllowedCIDR=203.0.113.0/24' is not a setting")]
    [InlineData("deploy/deploy.sh --help", "Write Name=Value with one of these names: VpcId, SubnetIds, AllowedCidr")]
    [InlineData("PACKAGE=/nowhere deploy/deploy.sh", "/nowhere does not exist. Run 'make deb'")]
    [InlineData("STACK=my_stack deploy/deploy.sh", "STACK=my_stack is not a valid stack name")]
    [InlineData("LACKS=iam:CreateRole deploy/deploy.sh", "user/me lacks these permissions: iam:CreateRole")]
    [InlineData("VCPUS=3.0 deploy/deploy.sh", "your quota is 3 vCPUs, of which 0 are in use. This cluster needs 4.")]
    [InlineData("deploy/deploy.sh CoreInstanceType=c8a.large", "three zones that offer c8a.large")]
    [InlineData("deploy/teardown.sh --all", "unexpected argument: --all")]
    [InlineData("PACKAGE_URL= deploy/ec2-userdata.sh", "Set PACKAGE_URL at the top of this script")]
    public async Task Invalid_input_changes_nothing_and_is_explained(string command, string reason)
    {
        Shell run = await RunAsync(command);

        Assert.Equal(1, run.Code);
        Assert.Contains(reason, run.Output);
        Assert.DoesNotMatch("create-|delete-|put-|cloudformation deploy| mb ", File.ReadAllText(Calls));
    }

    [IsolatedFact]
    public async Task Deploying_fails_if_the_cluster_rejects_jobs()
    {
        Shell run = await RunAsync("ENQUEUED='{\"type\":\"/problems/forbidden\"}' deploy/deploy.sh AllowedCidr=203.0.113.0/24");

        Assert.Equal(1, run.Code);
        Assert.Contains("does not accept jobs: {\"type\":\"/problems/forbidden\"}", run.Output);
    }

    [IsolatedFact]
    public async Task With_a_certificate_clients_use_its_name()
    {
        Shell run = await RunAsync(
            "ADDRESS=https://balancer deploy/deploy.sh AllowedCidr=203.0.113.0/24 CertificateArn=arn:aws:acm:1");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("HostNames=jobs.example.com,queue.example.com", File.ReadAllText(Calls));
        Assert.Contains("--connect-to jobs.example.com:443:balancer:443 -f", File.ReadAllText($"{Calls}.curl"));
        Assert.Contains("make jobs.example.com an alias (CNAME) of balancer.", run.Output);
        Assert.Contains("curl \"https://jobs.example.com/enqueue?iterations=3\"", run.Output);
    }

    [IsolatedFact]
    public async Task One_setting_selects_Arm_instances()
    {
        Shell run = await RunAsync("deploy/deploy.sh AllowedCidr=203.0.113.0/24 Processor=arm64");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains(
            "ImageId=/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-arm64 VpcId=vpc-1 CoreInstanceType=c8g.large",
            File.ReadAllText(Calls));
    }

    [IsolatedFact]
    public async Task Tearing_down_removes_nothing_before_the_name_of_the_stack_is_typed()
    {
        Assert.Equal(1, (await RunAsync("deploy/teardown.sh <<<no")).Code);
        Assert.DoesNotContain("delete", File.ReadAllText(Calls));

        Assert.Equal(0, (await RunAsync("deploy/teardown.sh --secrets <<<jobnode")).Code);
        Assert.Contains("aws cloudformation delete-stack --stack-name jobnode", File.ReadAllText(Calls));
        Assert.Contains("aws ssm delete-parameters --names /jobnode/jobnode/ca.pem", File.ReadAllText(Calls));
    }

    /// <summary>Maps a CLI command to its IAM action: "ec2 describe-instances" to ec2:DescribeInstances.</summary>
    private static string IamActionOf(string call) => CultureInfo.InvariantCulture.TextInfo
        .ToTitleCase(call[call.IndexOf(' ')..].Replace('-', ' ')).Replace(" ", "")
        .Insert(0, call[..call.IndexOf(' ')] + ":");

    private void CreateStub(string name, string script)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, $"#!/usr/bin/env bash\n{script}\n");
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserExecute);
    }

    /// <summary>Runs a command in an empty network namespace, so that a bug cannot reach AWS.</summary>
    private Task<Shell> RunAsync(string command) => Shell.TryAsync(
        "exec unshare --net bash -euc \"$COMMAND\"",
        ("COMMAND", command),
        ("HOME", _directory),
        ("PATH", $"{_directory}:{Environment.GetEnvironmentVariable("PATH")}"),
        ("CALLS", Calls),
        ("PACKAGE", Repository.PathOf("README.md")),
        ("AWS_REGION", "eu-central-1"));
}
