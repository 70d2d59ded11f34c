using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using JobNode.Client.Settings;
using JobNode.Settings;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests the EC2 scripts against a stubbed AWS CLI. <c>make ec2</c> also runs the user data.</summary>
[SystemTest("curl", "openssl")]
public sealed class Ec2Tests : IDisposable
{
    private static readonly string s_userData = File.ReadAllText(Repository.PathOf("deploy/ec2-userdata.sh"));
    private static readonly string s_agent = File.ReadAllText(Repository.PathOf("deploy/instance/ec2.sh"));
    private static readonly string s_template = File.ReadAllText(Repository.PathOf("deploy/cloudformation.yaml"));

    /// <summary>The AWS CLI's description of a cluster that has the default package.</summary>
    private const string Deployed = "STACK_HAS=\"SsmPath=/jobnode/jobnode AllowedCidr=203.0.113.0/24 VpcId=vpc-1 Bucket=mine "
        + "SubnetIds=subnet-1,subnet-2,subnet-3 CoreInstanceType=c7a.large Processor=x86_64 PinnedImageId=ami-01d CoreNodes=3 "
        + $"KeyPrefix={Prefix} BackupBeforeUpdate=yes "
        + "Scheme=internet-facing Alarm=yes PackageSha256=$(sha256sum <$PACKAGE | cut -c-64)\" SECRETS=all";

    // The subnets of a VPC of one's own. The first three are public, by its main route table.
    private const string Public = "SubnetIds=subnet-a1,subnet-b1,subnet-c1";
    private const string Private = "SubnetIds=subnet-a2,subnet-b2,subnet-c2";
    private const string Isolated = "SubnetIds=subnet-a3,subnet-b3,subnet-c3";
    private const string InOwnVpc = $"export {Deployed}; STACK_HAS+=' VpcId=vpc-own {Public} PublicAddresses=yes';";

    // The stub reads a certificate's names from its ARN.
    private const string Certificate = "CertificateArn=arn:aws:acm:";
    private const string WithOldName = $"export {Deployed}; STACK_HAS+=' {Certificate}old.test HostNames=old.test';";

    private const string Prefix = "jobnode/123456789012/eu-central-1/jobnode/";
    private const string OwnBucket = "jobnode-artifacts-123456789012-eu-central-1";

    // In the tests of the bucket, $A, $B and $C are checksums, and $T is the time of a backup.
    private const string Names = "A=$(printf %064d 1) B=$(printf %064d 2) C=$(printf %064d 3) T=20260101T000000Z";
    private const string InBucket = $"STACK_HAS='Bucket=mine KeyPrefix={Prefix}'";

    private const string WithoutBackups = $"export {Deployed}; STACK_HAS+=' BackupInterval=off BackupBeforeUpdate=no';";
    private const string BackupAgent = "BACKUP_URL=s3://mine/scheduled/ CLUSTER_NAME=jobnode deploy/instance/ec2-backup.sh";

    private const string VerifyStrictly = "openssl verify -x509_strict -CAfile ~/.aws/jobnode-eu-central-1/ca.pem ~/node.pem";

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public Ec2Tests()
    {
        Needs.Linux();
        CreateStub("aws", """
            shopt -s extglob
            echo "aws $*" >>"$CALLS"
            running() { printf '%s\n' "$@" | grep -vxF "$(cat ~/terminated 2>/dev/null)" || true; }
            [[ -z ${DENIED:-} || $* != *$DENIED* ]] || { echo AccessDenied >&2; exit 254; }
            # ~/objects has a line of BUCKET/KEY and version for each object. $4 is the bucket, and $6 a key or a prefix.
            case $* in
                *head-bucket*) grep -qs "^$4/" ~/objects || exit 254 ;;
                *list-object-versions*) sed -n "s|^$4/\($6.*\) \(.*\)|\2\t\1|p" ~/objects ;;
                *list-objects-v2*scheduled/*) sed "s|^|$6|" ~/scheduled ;;
                *"s3 cp"*package-*" -") cat ~/"${DEPLOYED_PACKAGE:-x64}" ;;
                *list-objects-v2*) sed -n "s|^$4/\($6.*\) .*|-\t\1|p" ~/objects ;;
                *delete-object*) sed -i "\|^$4/$6 ${8:-null}$|d" ~/objects ;;
                *delete-bucket*) ! grep -q "^$4/" ~/objects || { echo BucketNotEmpty >&2; exit 254; } ;;
                *describe-certificate*) printf '%s\t' "${CERTIFICATE:-ISSUED}" && tr , '\t' <<<"${4##*:}" ;;
                *Arn*) echo arn:aws:iam::123456789012:user/me ;;
                "sts get-caller-identity"*) echo 123456789012 ;;
                *iam:CreateServiceLinkedRole*) echo "${LACKS_LINKED:-}" ;;
                *simulate-principal-policy*) echo "${LACKS:-}" ;;
                *list-roles*) echo "${ROLES:-}" ;;
                *get-account-plan-state*) echo "${ACCOUNT_PLAN:-PAID}" ;;
                *get-service-quota*L-34B43A08*) echo "${SPOT_VCPUS:-5.0}" ;;
                *get-service-quota*) echo "${VCPUS:-64.0}" ;;
                *describe-vpcs*CidrBlock*) echo 10.0.0.0/16 ;;
                *describe-vpcs*) echo vpc-1 ;;
                *describe-route-tables*)
                    printf '%s\t%s\n' subnet-a2,subnet-b2,subnet-c2 other subnet-a3,subnet-b3,subnet-c3 None \
                        main "${MAIN_ROUTE:-igw-1}" ;;
                *describe-vpc-endpoints*) for service in ${ENDPOINTS:-}; do echo com.amazonaws.eu-central-1.$service; done ;;
                *describe-subnets*MapPublicIpOnLaunch*) echo "${UNMAPPED:-}" ;;
                *describe-subnets*VpcId*) grep -o 'subnet-[a-c][1-3]' <<<"$4" | sed -E 's/.*-(.)./& \1 vpc-own/' ;;
                *describe-subnets*subnet-[a-c]*) grep -o 'subnet-[a-c][1-3]' <<<"$4" | sed -E 's/.*-(.)./\1 &/' ;;
                *describe-subnets*vpc-own*) ;;
                *"scaling-activities --auto-scaling-group-name jobnode-${GROUP:-core} --include-deleted-groups"*)
                    printf '%s\n' "${LAUNCH:-}" "${LAUNCH:-}" ;;
                *describe-instance-types*) printf '%s\n' {c8a,c7a}".large 2 False x86_64" "c7a.medium 1 False x86_64" \
                    "m7i-flex.large 2 True x86_64" "c8g.large 2 False arm64" "g5.xlarge 4 False x86_64" ;;
                *describe-instance-type-offerings*)
                    printf '%s\n' c8a.large\ {a,b} {c7a.large,c7a.medium,m7i-flex.large,c8g.large,g5.xlarge}\ {a,b,c} ;;
                *get-parameters*ami-amazon*) echo ami-0e3 ;;
                *get-parameters*ca-key.pem*) cat "$HOME/ca-key.pem" 2>/dev/null || true ;;
                *get-parameters*) [ -z "${SECRETS:-}" ] || echo "$*" | grep -o '/jobnode/[^ ]*' ;;
                *"get-parameter --name"*.pem*) cat "$HOME/${4##*/}" 2>/dev/null || true ;;
                *put-parameter*) cp "${9#file://}" "$HOME/${7##*/}" ;;
                *send-command*"${FAILING_STEP:-none}"*) echo failed ;;
                # Systems Manager reports a Success although it cannot deliver $UNDELIVERED to the instance $MISSED.
                *send-command*@(--targets|"${MISSED:-none} ")*"${UNDELIVERED:-none}"*)
                    [ -z "${IS_TERMINATED:-}" ] || echo "$MISSED" >~/terminated
                    echo undelivered ;;
                *send-command*) echo sent ;;
                # Its list lags behind once, for the instance $LATE.
                *"Status=='InProgress'"*) [ -z "${LATE:-}" ] || [ -e ~/lagged ] || echo "$LATE" | tee ~/lagged ;;
                *"--command-id undelivered"*"Status!="*StatusDetails*) printf '%s\tUndeliverable\n' "$MISSED" ;;
                *"--command-id undelivered"*"Status!="*) echo "$MISSED" ;;
                *"CommandInvocations[]"*)
                    printf '%s\t%s\n' i-1 down i-2 "${STATE-ready}" i-3 down i-4 ready i-1 'data now holds 7 jobs. Start it.' |
                        sed -E "s/^(${HELD:-none})\t(ready|down)/\1\theld/" ;;
                *".[InstanceId] "*-core*) running i-3 i-2 i-1 ;;
                *".[InstanceId] "*-workers*) running i-4 ;;
                *"--command-id failed"*) echo Failed ;;
                *list-commands*) echo "${COMMANDS:-Success}" ;;
                *get-template*) sed "${TEMPLATE_EDIT:-}" deploy/cloudformation.yaml ;;
                *NodeRole*) echo the-role ;;
                "cloudformation deploy"*) exit "${DEPLOY_CODE:-0}" ;;
                *Terminating*) echo i-9 ;;
                *"instance-id,Values=i-9"*) echo 10.0.0.9 ;;
                *describe-auto-scaling-instances*) echo jobnode-core ;;
                *describe-auto-scaling-groups*InstanceId) printf "${IN_SERVICE-i-1\ti-2}\n" ;;
                *describe-auto-scaling-groups*) echo True ;;
                *describe-subnets*) printf '%s\n' "a subnet-1" "b subnet-2" "c subnet-3" ;;
                *OutputKey==*) echo "${ADDRESS:-http://balancer:5000}" ;;
                *describe-stacks*)
                    [ -n "${STACK_HAS:-}" ] || { echo "Stack does not exist" >&2; exit 254; }
                    tr ' ' '\t' <<<"$STACK_HAS" ;;
                *"get-parameter --name"*api-tokens*) cat "$HOME/api-tokens" ;;
                *"=='spot' && !(Tags[?Value=='jobnode-workers'])"*CpuOptions*) echo "${OTHER_SPOT:-}" ;;
                *CpuOptions*) for type in ${OTHER_TYPES:-}; do echo "$type 1 2"; done ;;
                *describe-instances*)
                    [[ -z ${DEPARTING:-} || $* = *instance-id,Values=i-1,i-2* ]] || echo i-0 $DEPARTING $DEPARTING $DEPARTING
                    for n in 1 2; do echo i-$n 203.0.113.$n ec2-$n.eu-central-1.compute.amazonaws.com 203.0.113.$n; done ;;
            esac
            """);

        // Stubs a cluster that returns the correct result for the deploy script's smoke test.
        CreateStub("curl", """
            echo "$*" >>"$CALLS.curl"
            hash() { openssl dgst -sha512 -binary; }
            case $* in
                *checkip*) echo "${OWN:-203.0.113.77}" ;;
                */readyz) [ -n "${OWN:-}" ] && echo 000 || echo 200 ;;
                */enqueue*) echo "${ENQUEUED:-{\"id\":\"1\"\}}" ;;
                */jobs/1*) printf deployed | hash | hash | hash | od -An -v -tx1 | tr -d ' \n' ;;
            esac
            """);
        File.WriteAllText(Calls, "");
        File.WriteAllText(Path.Combine(_directory, "api-tokens"), "the-token-of-the-admin admin\n* enqueue,pull\n");
        CreatePackage("x64", "0.35.0");
        CreatePackage("arm64", "0.35.0", elfMachine: 183);
        CreatePackage("next", "1.0.0");
    }

    private string Calls => Path.Combine(_directory, "calls");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void The_user_data_fits_the_16_KB_limit_of_EC2() =>
        Assert.InRange(s_userData.Length, 1, 16 << 10);

    [Fact]
    public void Instances_have_exactly_the_permissions_that_the_user_data_needs()
    {
        string scripts = s_userData + s_agent + s_template + File.ReadAllText(Repository.PathOf("deploy/instance/ec2-backup.sh"))
            + File.ReadAllText(Repository.PathOf("deploy/instance/restore-node.sh"));
        IEnumerable<string> called = Regex.Matches(scripts, @"\baws ([a-z0-9]+) ([a-z0-9-]+) ")
            .Select(call => $"{call.Groups[1]} {call.Groups[2]}")
            .SelectMany<string, string>(call => call switch
            {
                "s3 cp" => ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"],
                "s3 rm" => ["s3:DeleteObject"],
                "s3api list-objects-v2" => ["s3:ListBucket"],
                _ => [IamActionOf(call)],
            });
        IEnumerable<string> allowed = Regex
            .Matches(s_template, @"\b(ec2|autoscaling|cloudformation|s3|cloudwatch|ssm|logs):[A-Z][a-z]\w+")
            .Select(action => action.Value)
            .Where(action => action is not ("ssm:UpdateInstanceInformation" or "logs:DescribeLogStreams")); // AWS's agents
        Assert.Equal(called.Distinct().Order(), allowed.Distinct().Order());
    }

    [Fact]
    public async Task Deploying_prints_every_operation_and_example_commands_for_each_address()
    {
        Shell run = await RunAsync("deploy/deploy.sh CoreNodes=5");

        Assert.True(run.Code == 0, run.Output);
        string[] lines = run.Output.TrimEnd().Split('\n');
        Assert.Equal(
            File.ReadAllLines(Calls),
            lines.Where(line => line.StartsWith("+ aws", StringComparison.Ordinal)).Select(line => line[2..].Replace("\\", "")));
        Assert.Contains(
            "CoreNodes=5 BackupInterval=1h VpcId=vpc-1 CoreInstanceType=c7a.large SubnetIds=subnet-1,subnet-2,subnet-3 "
            + "WorkerInstanceTypes=c7a.large,m7i-flex.large PublicAddresses=yes AllowedCidr=203.0.113.77/32 ImageId=",
            File.ReadAllText(Calls));
        Assert.Contains("PinnedImageId=ami-0e3 SsmPath=/jobnode/jobnode Bucket=", File.ReadAllText(Calls));
        foreach (string address in (string[])["203.0.113.1", "203.0.113.2", "balancer"])
        {
            int line = Array.IndexOf(lines, $"    curl \"http://{address}:5000/enqueue?iterations=3\" -F \"data=@dummy\" -X PUT");
            Assert.Equal($"    curl -X POST \"http://{address}:5000/pullCompleted?top=10\"", lines[line + 1]);
        }

        Assert.Contains("aws ssm start-session --region eu-central-1 --target i-1", run.Output);
    }

    [Theory]
    [InlineData("deploy/deploy.sh AllowedCidr=0.0.0.0/0")]
    [InlineData("SECRETS=all deploy/deploy.sh AllowedCidr=128.0.0.0/1")]
    [InlineData($"{Deployed} deploy/deploy.sh AllowedCidr=0.0.0.0/0")]
    public async Task A_cluster_that_strangers_can_reach_needs_a_token_which_travels_only_over_TLS(string command)
    {
        Shell run = await RunAsync($"{MakeCertificate("named_curve", "mine")}; {command}");

        Assert.True(run.Code == 0, run.Output);
        Assert.DoesNotContain("*", File.ReadAllText(Path.Combine(_directory, "api-tokens")));
        string[] calls = [.. File.ReadAllLines($"{Calls}.curl"), .. run.Output.Split('\n')];
        Assert.Contains(calls, call => call.Contains("pullCompleted?top=10") && call.Contains("Bearer $TOKEN"));
        Assert.All(
            calls.Where(call => call.Contains("Bearer")),
            call => Assert.Matches("(?=.*https://)(?=.*(--cacert|--pinnedpubkey sha256//.))", call));
        Assert.Contains("JOBNODE_NODE=https://", File.ReadAllText($"{_directory}/.aws/jobnode-eu-central-1/env"));
    }

    [Theory]
    [InlineData("jobnode CA of jobnode", 0, "Replacing the certificates of an earlier attempt")]
    [InlineData("mine", 1, "your certificates in /jobnode/jobnode have explicit curve parameters")]
    public async Task Certificates_with_explicit_curves_are_replaced_only_if_the_script_made_them(
        string name, int code, string message)
    {
        Shell run = await RunAsync($"{MakeCertificate("explicit", name)}; SECRETS=all deploy/deploy.sh");

        Assert.True(run.Code == code, run.Output);
        Assert.Contains(message, run.Output);
        Assert.Equal(code == 0 ? 4 : 0, File.ReadAllLines(Calls).Count(call => call.Contains("put-parameter")));
    }

    [Theory]
    [InlineData("VCPUS=5.0 deploy/deploy.sh", "CoreInstanceType=c7a.medium")]
    [InlineData("ACCOUNT_PLAN=FREE deploy/deploy.sh", "CoreInstanceType=m7i-flex.large .*WorkerInstanceTypes=m7i-flex.large ")]
    [InlineData("PLAN=free VCPUS=5.0 CHECKS=no deploy/deploy.sh", "CoreInstanceType=m7i-flex.large")]
    [InlineData("PACKAGE=~/arm64 deploy/deploy.sh", "CoreInstanceType=c8g.large .*Processor=arm64 ImageId=[^ ]*-arm64")]
    [InlineData(
        $"{Deployed} PACKAGE=~/arm64 deploy/deploy.sh Processor=arm64",
        "CoreInstanceType=c8g.large WorkerInstanceTypes=c8g.large ImageId=[^ ]*-arm64 PinnedImageId=ami-0e3")]
    [InlineData($"{Deployed} deploy/deploy.sh", "overrides Bucket=mine ")]
    [InlineData($"{Deployed} PACKAGE=deployed deploy/deploy.sh WorkersMax=2", "overrides WorkersMax=2\n")]
    [InlineData($"{Deployed} PACKAGE=deployed deploy/deploy.sh PinnedImageId=", " PinnedImageId=ami-0e3\n")]
    [InlineData($"{Deployed} PACKAGE=~/next deploy/deploy.sh", "overrides WorkerInstanceTypes=.* PinnedImageId=ami-0e3")]
    [InlineData("deploy/deploy.sh WorkersMin=2", "overrides WorkersMin=2 ")]
    [InlineData("deploy/deploy.sh WorkersMin=5 WorkerInstanceTypes=c7a.large,c7a.medium", "overrides WorkersMin=5 ")]
    [InlineData("CHECKS=no deploy/deploy.sh WorkersMin=3", "overrides WorkersMin=3 ")]
    [InlineData("DENIED=get-service-quota deploy/deploy.sh WorkersMin=3", "overrides WorkersMin=3 ")]
    [InlineData($"{Deployed} SPOT_VCPUS=6.0 PACKAGE=deployed deploy/deploy.sh WorkersMin=3", "overrides WorkersMin=3\n")]
    [InlineData($"export {Deployed}; STACK_HAS+=' WorkersMin=4'; deploy/deploy.sh WorkersMin=3", "overrides WorkersMin=3 ")]
    [InlineData("LACKS='ec2:RunInstances False 0' deploy/deploy.sh", "cloudformation deploy")]
    [InlineData("LACKS='ec2:RunInstances None 1' deploy/deploy.sh", "cloudformation deploy")]
    [InlineData(
        "ROLES=AWSServiceRoleForAutoScaling LACKS_LINKED='iam:CreateServiceLinkedRole None 0' deploy/deploy.sh LoadBalancer=no",
        "overrides LoadBalancer=no")]
    [InlineData($"deploy/deploy.sh {Public}", "VpcId=vpc-own .* PublicAddresses=yes AllowedCidr=203.0.113.77/32 ")]
    [InlineData($"deploy/deploy.sh {Private}", "PublicAddresses=no Scheme=internal AllowedCidr=10.0.0.0/16 ")]
    [InlineData($"deploy/deploy.sh {Private} LoadBalancer=no", "PublicAddresses=no .*AllowedCidr=10.0.0.0/16 ")]
    [InlineData($"deploy/deploy.sh {Public} Scheme=internal", "PublicAddresses=yes AllowedCidr=10.0.0.0/16 ")]
    [InlineData($"CHECKS=no deploy/deploy.sh {Isolated}", "PublicAddresses=no Scheme=internal ")]
    [InlineData(
        $"ENDPOINTS='s3 cloudformation ec2 autoscaling ssm ssmmessages logs monitoring' deploy/deploy.sh {Isolated}",
        "PublicAddresses=no Scheme=internal ")]
    [InlineData("MAIN_ROUTE=other deploy/deploy.sh", "PublicAddresses=no Scheme=internal ")]
    [InlineData("MAIN_ROUTE=None deploy/deploy.sh", "m7i-flex.large AllowedCidr=")]
    [InlineData("DENIED=route-tables deploy/deploy.sh", "m7i-flex.large AllowedCidr=")]
    [InlineData($"{InOwnVpc} deploy/deploy.sh Scheme=internet-facing {Public}", $"{Public} Bucket=")]
    [InlineData($"{InOwnVpc} STACK_HAS+=' LoadBalancer=no'; deploy/deploy.sh LoadBalancer=yes Scheme=internal", "overrides Load")]
    [InlineData(
        $"{InOwnVpc} STACK_HAS+=' LoadBalancer=no'; deploy/deploy.sh LoadBalancer=yes {Private}",
        "PublicAddresses=no Scheme=internal ")]
    [InlineData(
        $"export {Deployed}; STACK_HAS+=' LoadBalancer=no'; MAIN_ROUTE=None deploy/deploy.sh LoadBalancer=yes",
        "LoadBalancer=yes Scheme=internal ")]
    [InlineData($"deploy/deploy.sh {Public} PublicAddresses=subnet", "PublicAddresses=subnet ")]
    [InlineData($"{WithOldName} deploy/deploy.sh {Certificate}new.test", " HostNames=new.test ")]
    [InlineData(
        $"export {Deployed}; STACK_HAS+=' {Certificate}b,a HostNames=a,b'; deploy/deploy.sh {Certificate}c", " HostNames=c ")]
    [InlineData($"{WithOldName} deploy/deploy.sh {Certificate}new.test,old.test", " HostNames=old.test,new.test ")]
    [InlineData($"{WithOldName} deploy/deploy.sh '{Certificate}test,*.test'", " HostNames=old.test,test ")]
    [InlineData($"{WithOldName} deploy/deploy.sh '{Certificate}*.new' HostNames=a.new", " HostNames=a.new Bucket=")]
    [InlineData($"{WithOldName} STACK_HAS+=,proxy; deploy/deploy.sh {Certificate}old.test,b", "old.test,b Bucket=")]
    [InlineData($"DENIED=acm\\ describe deploy/deploy.sh {Certificate}a HostNames=b", " HostNames=b ")]
    public async Task The_stack_fits_the_account_and_changes_no_more_than_it_must(string command, string expected)
    {
        Shell run = await RunAsync(command);

        Assert.True(run.Code == 0, run.Output);
        Assert.Matches(expected, File.ReadAllText(Calls));
    }

    [Fact]
    public async Task Connecting_from_another_address_changes_nothing_and_names_the_remedy()
    {
        Shell run = await RunAsync($"{Deployed} OWN=198.51.100.1 deploy/connect.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("PACKAGE=deployed AWS_REGION=eu-central-1 deploy/deploy.sh AllowedCidr=198.51.100.1/32", run.Output);
        Assert.Contains("TOKEN=the-token-of-the-admin", File.ReadAllText($"{_directory}/.aws/jobnode-eu-central-1/env"));
        Assert.All(File.ReadAllLines(Calls), call => Assert.Matches(@"^aws \w+ (get|describe)-", call));
    }

    [Theory]
    [InlineData("deploy.sh")]
    [InlineData("connect.sh")]
    public async Task An_instance_that_still_runs_while_its_group_terminates_it_is_neither_called_nor_printed(string script)
    {
        Shell run = await RunAsync($"touch $CALLS.curl; {Deployed} DEPARTING=203.0.113.9 deploy/{script}");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("Node i-2:", run.Output);
        Assert.DoesNotContain("203.0.113.9", run.Output + File.ReadAllText($"{Calls}.curl"));
    }

    [Fact]
    public async Task Connecting_works_while_all_nodes_wait_in_their_hook()
    {
        Shell run = await RunAsync($"{Deployed} IN_SERVICE= deploy/connect.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("--filters Name=tag:aws:autoscaling:groupName,Values=jobnode-core ", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData(200, 503)]
    [InlineData(503, 200)]
    [InlineData(404, 200)]
    public async Task A_node_is_in_service_only_once_it_votes(int voter, int ready)
    {
        CreateStub("curl", $"[[ $* = */readyz/voter ]] && echo why {voter} || echo why {ready}");

        Assert.Equal($"why {voter}", (await RunAsync("bash deploy/instance/ec2.sh probe")).Output.Trim());
    }

    [Theory]
    [InlineData("", 0, "SUCCESS")]
    [InlineData("DENIED=signal-resource", 0, "SUCCESS")]
    [InlineData("BOOT_CODE=1", 1, "FAILURE CONTINUE")]
    [InlineData("DENIED='s3 cp'", 254, "FAILURE CONTINUE")]
    [InlineData("BOOT_CODE=1 DENIED=signal-resource", 1, "FAILURE")]
    [InlineData("BOOT_CODE=1 LIFE=spot", 1, "")]
    public async Task A_failed_node_leaves_its_hook_only_once_CloudFormation_has_accepted_its_signal(
        string instance, int code, string expected)
    {
        CreateStub("curl", "[[ $* = *life-cycle ]] && echo ${LIFE:-on-demand} || echo i-1");
        CreateStub("sha256sum", "cat >/dev/null");
        CreateStub("userdata", "exit ${BOOT_CODE:-0}");
        string script = Regex.Match(s_template, "#!/bin/bash.*?(?=- BalancerName)", RegexOptions.Singleline).Value;
        await File.WriteAllTextAsync(
            $"{_directory}/boot", Regex.Replace(script, @"\$\{[\w:]+\}", "jobnode").Replace("/root/", "~/"));

        Shell run = await RunAsync($"{instance} bash ~/boot");

        Assert.True(run.Code == code, run.Output);
        MatchCollection reports = Regex.Matches(File.ReadAllText(Calls), @"(?<=i-1 --status |jobnode-core .*i-1 .*-result )\w+");
        Assert.Equal(expected, string.Join(' ', reports));
    }

    [Fact]
    public async Task A_cluster_keeps_its_settings_and_stays_open_unless_reconfigured()
    {
        Shell run = await RunAsync($"{Deployed.Replace("=/jobnode/jobnode", "=")} deploy/deploy.sh CoreNodes=4");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("--parameter-overrides CoreNodes=4 Bucket=", File.ReadAllText(Calls));
        Assert.Contains("anyone in 203.0.113.0/24 can cancel jobs", run.Output);
        Assert.DoesNotMatch("aws ssm (get|put)-parameter", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData("is_duration", "10m 10M 10Min 90 1.5 1h30m 1H30M 2days 500ms 5secs 1e3 1e3s .5h 1.000s 0.125s 1000.000s 1,5h")]
    [InlineData("is_duration", "0 ten m 1h30 -5m 10mo 1y 2yrs 100years 101y 10% 36500d 36501d 5000w1501d 1..5s $(id)")]
    [InlineData("is_host", "jobs.example.com JOBS 10.0.0.1 127.1 0 5000 010.0.0.1 10.0.0.01 01.example.com 1a")]
    public async Task The_script_accepts_the_same_values_as_a_node(string check, string values)
    {
        Shell run = await Shell.TryAsync(
            $"set -f; . deploy/lib/checks.sh; for value in $VALUES; do ! {check} $value || echo $value; done",
            ("VALUES", values));

        Assert.Equal(
            values.Split(' ').Where(value => check == "is_host"
                ? HostPort.TryParse(value, HostPort.DefaultApiPort, out _, out _)
                : InputParser.TryParseDuration(value, needsUnit: false, out _, out _)),
            run.Output.TrimEnd().Split('\n'));
    }

    [Theory]
    [InlineData("deploy/deploy.sh DrainTarget=5m", 0, "grant, backup i-1, revoke, DrainTarget=5m")]
    [InlineData("COMMANDS=Failed deploy/deploy.sh DrainTarget=5m", 1, "grant, backup i-1, backup i-2, revoke")]
    [InlineData("BACKUP=no deploy/deploy.sh DrainTarget=5m", 0, "DrainTarget=5m")]
    [InlineData("BACKUP=no deploy/deploy.sh CoreNodes=6", 0, "only CoreNodes=4, only CoreNodes=5, CoreNodes=6")]
    [InlineData("BACKUP=no DEPLOY_CODE=1 deploy/deploy.sh CoreNodes=6", 1, "only CoreNodes=4")]
    [InlineData("STACK_HAS+=' CoreNodes=5' BACKUP=no deploy/deploy.sh CoreNodes=3", 0, "only CoreNodes=4, CoreNodes=3")]
    [InlineData("BACKUP=no PACKAGE=~/next deploy/deploy.sh DrainTarget=5m", 0, "DrainTarget=5m")]
    public async Task An_update_begins_with_a_backup_and_takes_only_steps_that_can_be_rolled_back(
        string command, int code, string expected)
    {
        Shell run = await RunAsync($"export {Deployed}; {command}");

        Assert.True(run.Code == code, run.Output);
        Assert.DoesNotContain("teardown", run.Output);
        IEnumerable<string?> steps = File.ReadAllLines(Calls).Select(call => call.Split(' ') switch
        {
            [_, _, "put-role-policy", ..] => "grant",
            [_, _, "delete-role-policy", ..] => "revoke",
            [_, _, "send-command", ..] => $"backup {Regex.Match(call, @"i-\d")}",
            [_, _, "deploy", .., "--parameter-overrides", string setting] => $"only {setting}",
            [_, _, "deploy", ..] => Regex.Match(call, "(?<=overrides )[^ ]*").Value,
            _ => null,
        });
        Assert.Equal(expected, string.Join(", ", steps.OfType<string>()));
    }

    [Theory]
    [InlineData("PACKAGE=~/next deploy/deploy.sh", "is not the cluster's package")]
    [InlineData("deploy/deploy.sh DrainTarget=5m", "DrainTarget changes")]
    [InlineData("TEMPLATE_EDIT='s/set -eu/set -e/' deploy/deploy.sh AllowedCidr=203.0.113.7/32", "is not the stack's")]
    [InlineData("TEMPLATE_EDIT='s/set -eu/# &/' deploy/deploy.sh", "is not the stack's")]
    [InlineData("TEMPLATE_EDIT='s,#!/bin/bash,#!/bin/sh,' deploy/deploy.sh", "is not the stack's")]
    [InlineData("TEMPLATE_EDIT=s/gp3/gp2/ deploy/deploy.sh", "is not the stack's")]
    [InlineData("TEMPLATE_EDIT='s/# Any /# Each /; s/PT30M/PT20M/; s/tcp/udp/' deploy/deploy.sh", null)]
    [InlineData("deploy/deploy.sh AllowedCidr=203.0.113.7/32 WorkersMax=2 CoreNodes=3", null)]
    public async Task An_update_says_whether_it_replaces_the_nodes(string command, string? reason)
    {
        Shell run = await RunAsync($"export {Deployed}; PACKAGE=deployed; {command}");

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(reason is not null, run.Output.Contains($"{reason}, so the nodes will be replaced"));
        Assert.Contains("Saved a backup", run.Output);
    }

    [Fact]
    public async Task Every_parameter_of_the_launch_template_is_known_to_replace_the_nodes()
    {
        string launch = Regex.Match(s_template, "  NodeTemplate:.*?  Balancer:", RegexOptions.Singleline).Value;
        IEnumerable<string> conditions = Regex.Matches(s_template, @"(?m)^  (\w+): !.*")
            .Where(condition => Regex.IsMatch(launch, $@"\b{condition.Groups[1]}\b"))
            .Select(condition => condition.Value);
        string references = launch + string.Join('\n', conditions);
        IEnumerable<string> used = Regex.Matches(s_template, @"(?m)(?<=^  )\w+(?=:\n    Type: (String|Number))")
            .Select(parameter => parameter.Value)
            .Where(name => Regex.IsMatch(references, $@"(!Ref |\$\{{){name}\b"));

        Shell run = await RunAsync(". deploy/lib/replacement.sh; echo PackageSha256 ${node_parameters[*]}");

        Assert.Equal(used.Append("SubnetIds").Order(), run.Output.Trim().Split(' ').Order());
    }

    [Theory]
    [InlineData("OTHER_TYPES=$(echo {g5,p4d,vt1,f2,x2idn,u-6tb1,u7i-8tb,dl1,hpc7a,inf2,trn1,mac2}.large) deploy/deploy.sh")]
    [InlineData("OTHER_SPOT='g5.8xlarge 16 2' deploy/deploy.sh WorkersMin=2")]
    [InlineData("deploy/deploy.sh CoreInstanceType=g5.xlarge WorkerInstanceTypes=g5.xlarge WorkersMin=2")]
    public async Task Families_with_a_quota_of_their_own_do_not_count_against_the_standard_one(string command)
    {
        Shell run = await RunAsync($"export VCPUS=4.0; {command}");

        Assert.True(run.Code == 0, run.Output);
        Assert.DoesNotContain("your quota", run.Output);
    }

    [Theory]
    [InlineData("VCPUS=7.0 deploy/deploy.sh DrainTarget=5m", "this update needs 8.")]
    [InlineData("VCPUS=7.0 TEMPLATE_EDIT=s/gp3/gp2/ deploy/deploy.sh", "this update needs 8.")]
    [InlineData("VCPUS=8.0 deploy/deploy.sh CoreNodes=4", "this update needs 10.")]
    [InlineData("VCPUS=8.0 deploy/deploy.sh DrainTarget=5m", "")]
    [InlineData("VCPUS=7.0 deploy/deploy.sh WorkersMax=2", "")]
    [InlineData("VCPUS=7.0 CHECKS=no deploy/deploy.sh DrainTarget=5m", "")]
    [InlineData("VCPUS=7.0 DENIED=get-service-quota deploy/deploy.sh DrainTarget=5m", "")]
    [InlineData("VCPUS=7.0 DENIED=describe-instance-types deploy/deploy.sh DrainTarget=5m", "")]
    [InlineData("VCPUS=7.0 DENIED=get-template deploy/deploy.sh", "may replace the nodes")]
    public async Task An_update_warns_of_a_quota_without_room_for_the_extra_node_and_goes_on(string command, string warning)
    {
        Shell run = await RunAsync($"export {Deployed}; PACKAGE=deployed; {command}");

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(warning, Regex.Match(run.Output, @"this update needs \d+\.|may replace the nodes").Value);
        Assert.Contains("cloudformation deploy", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData("0.34.0", "PACKAGE=~/next")]
    [InlineData("0.34.0", "PACKAGE=deployed")]
    [InlineData("0.34.0", "PACKAGE=~/old")]
    [InlineData("0.29.0", "PACKAGE=~/next CHECKS=no")]
    [InlineData("0.4.0", "PACKAGE=deployed CHECKS=no BACKUP=no")]
    [InlineData(null, "PACKAGE=~/next")]
    public async Task A_cluster_before_0_34_is_refused_by_every_update(string? version, string settings)
    {
        CreatePackage("old", version);

        await AssertRefusedAsync(
            $"PACKAGE=~/old; export {Deployed}; DEPLOYED_PACKAGE=old {settings}", "Upgrade the cluster to 0.35 first");
    }

    [Theory]
    [InlineData("KeyPrefix=", "")]
    [InlineData("KeyPrefix=", "PACKAGE=deployed CHECKS=no")]
    [InlineData("BackupBeforeUpdate=", "PACKAGE=~/next CHECKS=no")]
    public Task A_stack_of_an_older_template_is_refused_whatever_its_package(string missing, string settings) =>
        AssertRefusedAsync($"export {Deployed}; STACK_HAS+=' {missing}'; {settings}", "Upgrade the cluster to 0.35 first");

    [Theory]
    [InlineData("0.34.0", "")]
    [InlineData("0.34.0", $"{Deployed} CHECKS=no")]
    [InlineData(null, Deployed)]
    public async Task A_package_before_0_34_is_refused(string? version, string account)
    {
        CreatePackage("old", version);

        await AssertRefusedAsync($"{account} PACKAGE=~/old", "is not a package of jobnode 0.35 or later");
    }

    [Fact]
    public async Task A_new_stack_may_have_a_package_that_names_no_version()
    {
        CreatePackage("plain", version: null);

        Shell run = await RunAsync("PACKAGE=~/plain deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("cloudformation deploy", File.ReadAllText(Calls));
    }

    [Fact]
    public Task A_cluster_whose_package_cannot_be_read_is_not_updated() =>
        AssertRefusedAsync($"{Deployed} DENIED='s3 cp' PACKAGE=~/next CHECKS=no", "so the cluster's version is unknown");

    [Theory]
    [InlineData("0.35.0")]
    [InlineData("0.40.1")]
    [InlineData("0.100.0")]
    [InlineData("10.3.0")]
    public async Task A_cluster_of_0_34_or_later_is_updated_even_if_no_node_takes_commands(string version)
    {
        CreatePackage("running", version);

        Shell run = await RunAsync(
            $"{Deployed} DEPLOYED_PACKAGE=running COMMANDS=Failed BACKUP=no PACKAGE=~/next deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
    }

    [Theory]
    [InlineData("mkdir ~/stopped", "", 0, "livez livez probe complete")]
    [InlineData("false", "", 0, "livez probe complete")]
    [InlineData("true", "SECONDS=1200", 1, "livez probe complete")]
    public async Task A_new_node_waits_for_a_terminating_instance_only_while_its_node_runs_and_is_then_kept(
        string isRunning, string clock, int code, string expected)
    {
        CreateStub("curl", $"""
            [[ $* != */readyz/voter ]] || echo probe >>$CALLS
            [[ $* = *10.0.0.9:5000/livez ]] || exec echo ready 200
            echo livez >>$CALLS
            {isRunning}
            """);
        CreateStub("sleep", "");

        Shell run = await RunAsync($"{clock} bash deploy/instance/ec2.sh report_when_ready");

        // The exit code is the signal for CloudFormation, which only an update waits for.
        Assert.True(run.Code == code, run.Output);
        Assert.Equal($"probe {expected}", string.Join(' ', Regex.Matches(File.ReadAllText(Calls), "livez|probe|complete")));
    }

    [Theory]
    [InlineData("TOKEN admin")]
    [InlineData("TOKEN admin deploy # since May")]
    [InlineData("  TOKEN\tpull, ADMIN ,enqueue the boss\r")]
    [InlineData("'TOKEN' enqueue;admin")]
    public async Task Instances_and_the_env_file_use_the_first_token_that_a_node_takes_for_an_admin(string line)
    {
        const string Admin = "an-admin/token+of=ours";
        string file = Path.Combine(_directory, "api-tokens");
        await File.WriteAllLinesAsync(file, [
            "* enqueue,pull", "# the-token-that-was-revoked admin", "a-client-that-is-called enqueue,pull admin",
            "a-client-of-the-administrator own # admin", line.Replace("TOKEN", Admin), "the-token-of-a-second-admin admin"]);
        Assert.Equal(Admin, new TokenFile(file, hasScopes: true).Tokens.First(token => token.HasScope("admin")).Secret);

        Shell run = await RunAsync($"""
            bash deploy/instance/ec2.sh select_admin_tokens <~/api-tokens >~/admin-token
            {Deployed} TOKEN=the-token-that-was-revoked JOBNODE_TOKEN=the-token-that-was-revoked deploy/deploy.sh
            """);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(Admin, new TokenFile($"{_directory}/admin-token", hasScopes: false).First);
        Assert.Contains($"JOBNODE_TOKEN={Admin} ", File.ReadAllText($"{_directory}/.aws/jobnode-eu-central-1/env"));
    }

    [Theory]
    [InlineData("", "* enqueue,pull,own")]
    [InlineData(Deployed, "* enqueue,pull")]
    public async Task A_new_cluster_confines_callers_without_a_token_and_an_old_one_keeps_its_line(string stack, string line)
    {
        Shell run = await RunAsync($"{MakeCertificate("named_curve", "mine")}; {stack} deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(line, File.ReadAllLines($"{_directory}/api-tokens")[^1]);
    }

    [Theory]
    [InlineData("", "api-tokens")]
    [InlineData($"deploy/deploy.sh >/dev/null; {Deployed}", "push")]
    public async Task A_token_can_be_required_of_a_new_or_running_cluster(string before, string lastChange)
    {
        Shell run = await RunAsync($"{before} REQUIRE_TOKEN=yes deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.DoesNotContain("*", File.ReadAllText($"{_directory}/api-tokens"));
        Assert.Equal(lastChange, ReadChangesToSecrets()[^1]);
        Assert.Contains("Authorization: Bearer $TOKEN", run.Output);
    }

    [Theory]
    [InlineData("REQUIRE_TOKEN=true deploy/deploy.sh", "must be yes or no")]
    [InlineData("REQUIRE_TOKEN=yes deploy/deploy.sh SsmPath=", "has no tokens")]
    public async Task A_token_is_never_required_in_vain(string command, string error)
    {
        Shell run = await RunAsync(command);

        Assert.Contains(error, run.Output);
        Assert.DoesNotContain("cloudformation deploy", File.ReadAllText(Calls));
    }

    [Fact]
    public async Task A_cluster_that_goes_on_requiring_tokens_says_so()
    {
        Shell run = await RunAsync($"sed -i '/^[*]/d' ~/api-tokens; {Deployed} REQUIRE_TOKEN=no deploy/deploy.sh");

        Assert.Contains("REQUIRE_TOKEN=no changes nothing", run.Output);
    }

    [Theory]
    [InlineData("deploy/deploy.sh", "1h")]
    [InlineData("STACK=lock REQUIRE_TOKEN=yes BACKUP=no deploy/deploy.sh", null)]
    [InlineData($"{Deployed} deploy/deploy.sh", null)]
    [InlineData($"{Deployed} PACKAGE=deployed deploy/deploy.sh BackupInterval=6h", "6h")]
    public async Task A_stack_gets_a_schedule_if_it_is_new_or_asks(string command, string? interval)
    {
        Shell run = await RunAsync(command);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(interval, Regex.Matches(File.ReadAllText(Calls), @"(?<=BackupInterval=)\w+").LastOrDefault()?.Value);
    }

    [Theory]
    [InlineData("BACKUP=no deploy/deploy.sh", "BackupBeforeUpdate=no")]
    [InlineData("deploy/deploy.sh BackupInterval=off", "")]
    [InlineData($"{Deployed} BACKUP=no deploy/deploy.sh", "")]
    [InlineData($"{WithoutBackups} deploy/deploy.sh WorkersMax=97", "skips the backup")]
    [InlineData($"{WithoutBackups} BACKUP=no deploy/deploy.sh", "skips the backup")]
    [InlineData($"{WithoutBackups} BACKUP=yes deploy/deploy.sh", "Saved a backup")]
    [InlineData($"{WithoutBackups} BACKUP=true deploy/deploy.sh", "Saved a backup")]
    [InlineData($"{WithoutBackups} BACKUP=1 deploy/deploy.sh", "Saved a backup")]
    [InlineData($"{WithoutBackups} BACKUP=on deploy/deploy.sh", "Saved a backup")]
    [InlineData($"{WithoutBackups} deploy/deploy.sh BackupInterval=1h", "Saved a backup, BackupBeforeUpdate=yes")]
    [InlineData($"{WithoutBackups} BACKUP=no deploy/deploy.sh BackupInterval=1h", "BackupBeforeUpdate=yes")]
    [InlineData($"{WithoutBackups} BACKUP=off deploy/restore.sh --yes README.md", "Saved a backup")]
    public async Task A_stack_that_is_created_without_backups_is_updated_without_one_until_it_gets_a_schedule(
        string command, string expected)
    {
        Shell run = await RunAsync(command);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(
            expected, string.Join(", ", Regex.Matches(run.Output, @"skips the backup|Saved a backup|BackupBeforeUpdate=\w+")));
        Assert.Equal(expected.Contains("Saved"), File.ReadAllText(Calls).Contains("jobnode backup"));
    }

    [Theory]
    [InlineData("BACKUP_INTERVAL=1h", 50, "aa", "value 0")]
    [InlineData("BACKUP_INTERVAL=1d", 1400, "aa", "value 0")]
    [InlineData("BACKUP_INTERVAL=1h", 60, "aa", "start, value 0")]
    [InlineData("BACKUP_INTERVAL=30m", 41, "aa", "start, value 1")]
    [InlineData("BACKUP_INTERVAL=1h", 1, "bb", "start, value 1")]
    [InlineData("BACKUP_INTERVAL=1h DENIED=list-objects", 1, "aa", "start, value 1")]
    public async Task A_backup_is_due_and_then_overdue_unless_this_cluster_has_a_recent_one(
        string settings, int minutes, string cluster, string expected)
    {
        CreateStub("systemctl", "echo $* >>$CALLS");

        Shell run = await RunAsync($"""
            date -u -d '{minutes} minutes ago' +jobnode-%Y%m%dT%H%M%SZ-{cluster}-restored.backup >~/scheduled
            {settings} {BackupAgent} check aa-restored
            """);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(expected, string.Join(", ", Regex.Matches(File.ReadAllText(Calls), @"start|value \d")));
    }

    [Theory]
    [InlineData("", 0, "cp, 20200301, 20200101")]
    [InlineData("DENIED='s3 cp'", 254, "cp")]
    [InlineData("BACKUP_CODE=1", 1, "")]
    public async Task Only_a_complete_backup_displaces_old_ones_and_never_the_last_of_a_cluster(
        string fault, int code, string expected)
    {
        CreateStub("jobnode", """echo '{"jobs":0,"cluster":"bb-restored"}'; exit ${BACKUP_CODE:-0}""");

        Shell run = await RunAsync($$"""
            printf 'jobnode-2020%s.backup\n' 010{1,2}T000000Z-aa 0201T000000Z-bb 03{01..24}T000000Z-bb-restored >~/scheduled
            printf '%s\n' a-copy/jobnode-20190101T000000Z-aa.backup jobnode-20190101T000000Z-aa.backup.mine >>~/scheduled
            {{fault}} {{BackupAgent}} save
            """);

        Assert.True(run.Code == code, run.Output);
        MatchCollection changes = Regex.Matches(File.ReadAllText(Calls), @"cp(?= .*Z-bb-restored.backup)|(?<=s3 rm .*-)\d{8}");
        Assert.Equal(expected, string.Join(", ", changes));
    }

    [Theory]
    [InlineData("timeout", "exit 124", "S3 did not list s3://mine/scheduled/ within 40 seconds")]
    [InlineData("jobnode", "kill $(<~/pid)", "the backup timed out or was stopped")]
    public async Task A_backup_that_times_out_logs_the_reason(string program, string stub, string reason)
    {
        CreateStub(program, stub);

        Shell run = await RunAsync($"touch ~/scheduled; echo $$ >~/pid; exec env {BackupAgent} save");

        Assert.NotEqual(0, run.Code);
        Assert.Contains(reason, run.Output);
    }

    [Theory]
    [InlineData("", "jobnode", 0, "try 1, backup 2, stop 4, stop 321, start 1, start 321, start 4")]
    [InlineData("STATE=down", "jobnode", 0, "try 1, stop 4, stop 321, start 1, start 321, start 4")]
    [InlineData("HELD='i-[1-4]'", "jobnode", 0, "try 1, stop 4, stop 321, start 1, start 321, start 4")]
    [InlineData("HELD=i-3", "jobnode", 0, "try 1, backup 2, stop 4, stop 321, start 1, start 321, start 4")]
    [InlineData("STATE=", "jobnode", 1, "")]
    [InlineData("", "no", 1, "try 1, discard 1")]
    [InlineData("FAILING_STEP=report_state", "jobnode", 1, "")]
    [InlineData("FAILING_STEP=try_backup", "jobnode", 1, "try 1, discard 1")]
    [InlineData("FAILING_STEP='jobnode backup'", "jobnode", 1, "try 1, backup 2, discard 1")]
    [InlineData("FAILING_STEP=start_restored BACKUP=no", "jobnode", 1, "try 1, stop 4, stop 321, start 1")]
    public async Task A_restore_takes_each_step_only_after_the_one_before_has_succeeded(
        string cluster, string answer, int code, string expected)
    {
        Shell run = await RunAsync($"{Deployed} {cluster} deploy/restore.sh README.md <<<{answer}");

        Assert.True(run.Code == code, run.Output);
        Assert.Equal(code == 0, run.Output.Contains("Restored 7 jobs on 3 core nodes"));
        IEnumerable<string> steps = Regex
            .Matches(File.ReadAllText(Calls), @"--instance-ids((?: i-\d)+) .*node (try|backup|stop|start|discard)")
            .Select(step => $"{step.Groups[2]} {step.Groups[1].Value.Replace(" i-", "")}");
        Assert.Equal(expected, string.Join(", ", steps));
    }

    [Theory]
    [InlineData("HELD='i-[1-4]'", "i-1 i-2 i-3 i-4")]
    [InlineData("HELD=i-3", "i-3")]
    [InlineData("HELD=i-4", "i-4")]
    [InlineData("HELD='i-[12]' FAILING_STEP=try_backup", "i-1 i-2")]
    [InlineData("HELD='i-[12]' MISSED=i-3 UNDELIVERED=report_state", "i-1 i-2")]
    public async Task A_run_that_restores_nothing_names_the_instances_that_an_earlier_one_keeps_stopped(string state, string held)
    {
        Shell run = await RunAsync($"{Deployed} {state} deploy/restore.sh README.md <<<no");

        Assert.Equal(1, run.Code);
        Assert.StartsWith(
            $"An earlier restore is unfinished, and keeps these instances stopped: {held}.",
            run.Output.TrimEnd().Split('\n')[^1]);
        Assert.DoesNotMatch("no node was stopped|most-voters-are-lost", run.Output);
    }

    [Theory]
    [InlineData("MISSED=i-3 UNDELIVERED=stop_node", "The restore is incomplete")]
    [InlineData("MISSED=i-4 UNDELIVERED=stop_node", "The restore is incomplete")]
    [InlineData("MISSED=i-3 UNDELIVERED=start_node", "The restore is incomplete")]
    [InlineData("MISSED=i-3 UNDELIVERED=start_node IS_TERMINATED=yes", "The restore is incomplete")]
    [InlineData("MISSED=i-4 UNDELIVERED=start_node", "some workers may still be stopped")]
    [InlineData("MISSED=i-2 UNDELIVERED='jobnode backup' IS_TERMINATED=yes", "present state could not be saved")]
    public async Task A_restore_fails_if_a_step_does_not_reach_an_instance_that_it_needs(string fault, string verdict)
    {
        Shell run = await RunAsync($"{Deployed} {fault} deploy/restore.sh --yes README.md");

        Assert.True(run.Code == 1, run.Output);
        Assert.Matches(@"i-\d\tUndeliverable", run.Output);
        Assert.Contains(verdict, run.Output);
    }

    [Theory]
    [InlineData("report_state")]
    [InlineData("stop_node")]
    [InlineData("start_node")]
    public async Task A_worker_that_is_reclaimed_does_not_fail_a_restore(string step)
    {
        Shell run = await RunAsync(
            $"{Deployed} MISSED=i-4 UNDELIVERED={step} IS_TERMINATED=yes deploy/restore.sh --yes README.md");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("i-4\tUndeliverable", run.Output);
    }

    [Fact]
    public async Task A_restore_waits_for_an_invocation_that_is_still_listed_as_in_progress()
    {
        Shell run = await RunAsync($"{Deployed} LATE=i-3 deploy/restore.sh --yes README.md");

        Assert.True(run.Code == 0, run.Output);
        Assert.Matches("Status=='InProgress'.*\n.*list-commands", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData("MISSED=i-3", 1)]
    [InlineData("MISSED=i-4", 1)]
    [InlineData("MISSED=i-3 IS_TERMINATED=yes", 0)]
    [InlineData("MISSED=i-4 IS_TERMINATED=yes", 0)]
    [InlineData("MISSED=i-4 IS_TERMINATED=yes DENIED=describe-instances", 1)]
    [InlineData("DENIED=list-command-invocations", 1)]
    [InlineData("COMMANDS=Failed", 1)]
    public async Task A_token_counts_as_required_only_once_every_running_instance_has_the_new_tokens(string fault, int code)
    {
        Shell run = await RunAsync($"""
            {MakeCertificate("named_curve", "mine")}
            {Deployed} {fault} UNDELIVERED=fetch_secrets REQUIRE_TOKEN=yes deploy/deploy.sh
            """);

        Assert.True(run.Code == code, run.Output);
        Assert.Equal(code == 1, run.Output.Contains("not every node got its secrets"));
        Assert.Equal(code == 0, File.ReadAllText(Calls).Contains("cloudformation deploy"));
    }

    [Fact]
    public async Task A_worker_that_does_not_start_is_no_reason_to_restore_again()
    {
        Shell run = await RunAsync($"{Deployed} FAILING_STEP='start_node\"' deploy/restore.sh --yes README.md");

        Assert.Equal(1, run.Code);
        Assert.Contains("Do not restore again", run.Output);
        Assert.Contains("Restored 7 jobs", run.Output);
    }

    [Fact]
    public async Task A_token_that_the_user_sets_is_used_although_only_the_cluster_knows_it()
    {
        Shell run = await RunAsync($"{Deployed} TOKEN=a-stored-token deploy/connect.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("JOBNODE_TOKEN=a-stored-token ", File.ReadAllText($"{_directory}/.aws/jobnode-eu-central-1/env"));
    }

    [Theory]
    [InlineData("", "The cluster keeps Scheme=internal.")]
    [InlineData("Scheme=internet-facing", "Warning: 10.0.0.0/16 is a private range")]
    public async Task A_private_cluster_that_moves_to_public_subnets_is_told_what_keeps_it_private(string scheme, string notice)
    {
        Shell run = await RunAsync($"""
            {InOwnVpc} STACK_HAS+=' {Private} PublicAddresses=no LoadBalancer=no Scheme=internal AllowedCidr=10.0.0.0/16'
            deploy/deploy.sh {Public} LoadBalancer=yes {scheme}
            """);

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains(notice, run.Output);
    }

    [Theory]
    [InlineData("DEPLOY_CODE=255", "core", 1)]
    [InlineData($"{Deployed} DEPLOY_CODE=255", "core", 1)]
    [InlineData("", "workers", 0)]
    public async Task The_reason_for_a_refused_launch_is_printed_once(string account, string group, int code)
    {
        Shell run = await RunAsync($"{account} GROUP={group} LAUNCH='No capacity.' deploy/deploy.sh");

        Assert.True(run.Code == code, run.Output);
        Assert.Single(run.Output.Split('\n'), line => line == $"A launch in jobnode-{group} failed: No capacity.");
    }

    [Fact]
    public async Task An_internal_cluster_that_does_not_answer_is_not_waited_for()
    {
        Shell run = await RunAsync($"OWN=198.51.100.1 deploy/deploy.sh {Private}");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("its address is private, and only 10.0.0.0/16 may call it", run.Output);
    }

    [Fact]
    public void The_alarm_watches_the_metric_that_the_leader_publishes()
    {
        Assert.Contains("--namespace jobnode --metric-name NodesWanted --dimensions \"Cluster=$CLUSTER_NAME\"", s_agent);
        Assert.Contains("CLUSTER_NAME=${AWS::StackName}\n", s_template);
        Assert.Matches(
            @"Namespace: jobnode\s+MetricName: NodesWanted\s+Dimensions:\s+- \{Name: Cluster, Value: !Ref AWS::StackName\}",
            s_template);
    }

    [Fact]
    public async Task Renewing_changes_only_the_certificate_which_is_one_that_Apple_accepts()
    {
        Assert.Equal(0, (await RunAsync("deploy/deploy.sh")).Code);
        Shell run = await RunAsync($"cp ~/node.pem ~/old.pem; : >$CALLS; {Deployed} deploy/renew.sh; {VerifyStrictly}");

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(["push", "node.pem", "push"], ReadChangesToSecrets());
        using X509Certificate2 old = X509CertificateLoader.LoadCertificateFromFile($"{_directory}/old.pem");
        using var renewed = X509Certificate2.CreateFromPemFile($"{_directory}/node.pem", $"{_directory}/node-key.pem");
        Assert.NotEqual(old.SerialNumber, renewed.SerialNumber);
        Assert.InRange((renewed.NotAfter - renewed.NotBefore).TotalDays, 800, 824.9);
    }

    [Theory]
    [InlineData("rm ~/ca-key.pem")]
    [InlineData("cp ~/node-key.pem ~/ca-key.pem")]
    [InlineData("openssl x509 -in ~/ca.pem -signkey ~/ca-key.pem -days 800 -out ~/short.pem; mv ~/short.pem ~/ca.pem")]
    public async Task A_CA_that_cannot_sign_gets_a_successor_which_all_trust_before_it_is_used(string change)
    {
        Shell first = await RunAsync($"deploy/deploy.sh; {change}; : >$CALLS; {Deployed} deploy/renew.sh");

        Assert.Equal(1, first.Code);
        Assert.Contains("not renewed yet", first.Output);
        Shell second = await RunAsync($"{VerifyStrictly}; {Deployed} deploy/renew.sh; {VerifyStrictly}");
        Assert.True(second.Code == 0, second.Output);
        Assert.Equal(["ca-key.pem", "ca.pem", "push", "node.pem", "push"], ReadChangesToSecrets());
    }

    [Theory]
    [InlineData(100, true, Deployed, "")]
    [InlineData(20, true, Deployed, "deploy/renew.sh")]
    [InlineData(3649, true, "SECRETS=all", "deploy/renew.sh")]
    [InlineData(100, false, Deployed, "deploy/renew.sh")]
    [InlineData(-1, true, Deployed, "deploy/renew.sh")]
    [InlineData(-1, true, "SECRETS=all", "they have expired")]
    public async Task An_outdated_certificate_is_reported_and_replaced_only_if_no_node_can_be_using_it(
        int days, bool hasKeyIdentifier, string account, string expected)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=jobnode CA of jobnode", key, HashAlgorithmName.SHA256);
        if (hasKeyIdentifier)
        {
            request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromSubjectKeyIdentifier([1]));
        }

        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 old = request.CreateSelfSigned(now.AddDays(-2), now.AddDays(days));
        await File.WriteAllTextAsync($"{_directory}/node.pem", old.ExportCertificatePem());
        Shell run = await RunAsync($"{account} deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(expected, Regex.Match(run.Output, "deploy/renew.sh|they have expired").Value);
        Assert.Equal(expected == "they have expired", ReadChangesToSecrets() is not []);
    }

    [Theory]
    [InlineData("deploy/deploy.sh AllowedCIDR=203.0.113.0/24", "'AllowedCIDR=203.0.113.0/24' is not a setting")]
    [InlineData("deploy/deploy.sh --help", "Write Name=Value with one of these names: VpcId, SubnetIds, PublicAddresses")]
    [InlineData("PACKAGE=/nowhere deploy/deploy.sh", "/nowhere does not exist. Run 'make archive'")]
    [InlineData("STACK=my_stack deploy/deploy.sh", "STACK=my_stack is not a valid stack name")]
    [InlineData("LACKS='iam:CreateRole None 0' deploy/deploy.sh", "user/me lacks these permissions: iam:CreateRole")]
    [InlineData("LACKS_LINKED='iam:CreateServiceLinkedRole True 0' deploy/deploy.sh", "iam:CreateServiceLinkedRole. If")]
    [InlineData("ACCOUNT_PLAN=FREE VCPUS=5.0 deploy/deploy.sh", "This cluster needs 6. Request an increase")]
    [InlineData("ACCOUNT_PLAN=FREE deploy/deploy.sh CoreInstanceType=c7a.large", "in eu-central-1 on the free plan")]
    [InlineData("deploy/deploy.sh WorkerInstanceTypes=c7a.large,c9z.large", "c9z.large is not an instance type")]
    [InlineData("deploy/deploy.sh Processor=arm64", "is for x86_64, but the nodes are arm64")]
    [InlineData($"{Deployed} PACKAGE=~/arm64 deploy/deploy.sh", "is for arm64, but the nodes are x86_64")]
    [InlineData($"{Deployed} deploy/deploy.sh CoreInstanceType=c8g.large", "is not an instance type for Processor=x86_64")]
    [InlineData("deploy/deploy.sh LoadBalancer=no CertificateArn=arn:aws:acm:1", "does not work with LoadBalancer=no")]
    [InlineData("deploy/deploy.sh AllowedCidr=203.0.113.7", "AllowedCidr must be a range")]
    [InlineData($"{Deployed} deploy/deploy.sh DrainTarget=10M", "DrainTarget=10M is not a time")]
    [InlineData($"{Deployed} deploy/deploy.sh 'DrainTarget=10 min'", "DrainTarget=10 min is not a time")]
    [InlineData($"{Deployed} deploy/deploy.sh DrainTarget=", "DrainTarget= is not a time")]
    [InlineData($"{Deployed} deploy/deploy.sh HostNames=a.example.com,5000", "HostNames has 5000")]
    [InlineData($"{Deployed} deploy/deploy.sh HostNames=https://a.example.com", "does not match")]
    [InlineData($"{Deployed} deploy/deploy.sh CoreNodes=10", "CoreNodes must be a whole number from 3 to 9")]
    [InlineData($"{Deployed} deploy/deploy.sh DataGiB=20G", "DataGiB must be a whole number from 8.")]
    [InlineData($"{Deployed} deploy/deploy.sh WorkersMin=11", "WorkersMin=11 is more than WorkersMax=10")]
    [InlineData($"{Deployed} deploy/deploy.sh LoadBalancer=false", "LoadBalancer must be one of: yes, no.")]
    [InlineData($"{Deployed} deploy/deploy.sh VpcId=vpc-2", "VpcId cannot be changed")]
    [InlineData($"{Deployed} deploy/deploy.sh SsmPath=/other", "SsmPath cannot be changed")]
    [InlineData($"{Deployed} deploy/deploy.sh Scheme=internal", "deploy/deploy.sh LoadBalancer=no\n")]
    [InlineData($"{WithOldName} deploy/deploy.sh Scheme=internal", "deploy/deploy.sh LoadBalancer=no CertificateArn=\n")]
    [InlineData($"{InOwnVpc} deploy/deploy.sh {Private}", "cannot swap the subnets of a zone")]
    [InlineData($"{Deployed} deploy/deploy.sh {Public}", "subnet-a1 is in vpc-own, but the cluster is in vpc-1")]
    [InlineData("deploy/deploy.sh VpcId=vpc-own", "vpc-own has no default subnets")]
    [InlineData("deploy/deploy.sh SubnetIds=subnet-a1,,", "a cluster needs three subnets")]
    [InlineData($"deploy/deploy.sh {Public},subnet-x", "there is no subnet subnet-x in eu-central-1")]
    [InlineData($"deploy/deploy.sh {Public},subnet-a2", "subnet-a1 and subnet-a2 are both in a")]
    [InlineData("deploy/deploy.sh SubnetIds=subnet-a1,subnet-a2,subnet-b1", "subnets in three zones")]
    [InlineData("deploy/deploy.sh SubnetIds=subnet-a1,subnet-b1,subnet-c2", "mixes public subnets (subnet-a1, subnet-b1)")]
    [InlineData($"ENDPOINTS='s3 ec2 ssm logs' deploy/deploy.sh {Isolated}", "for: cloudformation, autoscaling, ssmmessages, mon")]
    [InlineData($"deploy/deploy.sh {Public} PublicAddresses=no", "could not reach AWS")]
    [InlineData($"UNMAPPED=subnet-b1 deploy/deploy.sh {Public} PublicAddresses=subnet", "nodes in subnet-b1 could not reach")]
    [InlineData($"deploy/deploy.sh {Private} PublicAddresses=yes", "PublicAddresses=yes needs a route")]
    [InlineData($"deploy/deploy.sh {Private} Scheme=internet-facing", "Scheme=internet-facing needs a route")]
    [InlineData($"{WithOldName} deploy/deploy.sh '{Certificate}*.new'", "would call old.test, the first of HostNames")]
    [InlineData($"{WithOldName} deploy/deploy.sh HostNames=new.test", "but the certificate is for old.test")]
    [InlineData($"{WithOldName} STACK_HAS+=,proxy; deploy/deploy.sh {Certificate}new.test", "Specify HostNames that it covers")]
    [InlineData($"deploy/deploy.sh '{Certificate}*.test'", "only wildcard names")]
    [InlineData($"CERTIFICATE=EXPIRED deploy/deploy.sh {Certificate}a.test", "the certificate's status is EXPIRED")]
    [InlineData("deploy/deploy.sh AlarmEmail=a@example.com,b@example.com", "does not match")]
    [InlineData("deploy/deploy.sh Alarm=no AlarmEmail=a@example.com", "AlarmEmail does not work with Alarm=no")]
    [InlineData(
        $"export {Deployed}; STACK_HAS+=' Alarm=no'; LACKS='cloudwatch:PutMetricAlarm None 0' deploy/deploy.sh Alarm=yes",
        "Alarm=no needs none")]
    [InlineData("STACK_HAS=StackStatus=UPDATE_IN_PROGRESS deploy/deploy.sh", "the stack is still busy")]
    [InlineData("STACK_HAS=StackStatus=UPDATE_ROLLBACK_FAILED deploy/deploy.sh", "continue-update-rollback")]
    [InlineData("deploy/deploy.sh BackupInterval=60", "BackupInterval must be off, or")]
    [InlineData("BACKUP=no deploy/deploy.sh BackupInterval=1h", "Omit one of the two")]
    [InlineData("BACKUP=off deploy/deploy.sh", "BACKUP must be yes or no")]
    [InlineData($"{Deployed} BACKUP=off deploy/deploy.sh", "BACKUP must be yes or no")]
    [InlineData("deploy/restore.sh --yes", "--yes needs a backup")]
    [InlineData("STACK_HAS=StackStatus=UPDATE_IN_PROGRESS deploy/restore.sh README.md", "the stack is still busy")]
    [InlineData("deploy/renew.sh", "there is no stack jobnode in eu-central-1")]
    [InlineData("deploy/connect.sh", "there is no stack jobnode in eu-central-1")]
    [InlineData("VCPUS=2.0 deploy/deploy.sh", "your quota is 2 vCPUs, of which 0 are in use. This cluster needs 3.")]
    [InlineData("deploy/deploy.sh WorkersMin=3", "your spot quota is 5 vCPUs, of which 0 are in use. WorkersMin=3 needs 6.")]
    [InlineData("OTHER_SPOT='c5.large 1 2' deploy/deploy.sh WorkersMin=2", "of which 2 are in use. WorkersMin=2 needs 4.")]
    [InlineData(
        "OTHER_TYPES=$(echo {a1,c7i-flex,d3en,h1,i4i,im4gn,is4gen,m5,r6g,t3,z1d,g5}.large) VCPUS=24.0 deploy/deploy.sh",
        "of which 22 are in use.")]
    [InlineData($"{Deployed} deploy/deploy.sh WorkersMin=20 WorkersMax=20", "--quota-code L-34B43A08 --desired-value 40")]
    [InlineData("deploy/deploy.sh CoreInstanceType=c8a.large", "three zones that offer c8a.large")]
    [InlineData("deploy/deploy.sh KeyPrefix=team/", "'KeyPrefix=team/' is not a setting")]
    [InlineData("deploy/teardown.sh --all", "unexpected argument: --all")]
    [InlineData("PACKAGE_URL= deploy/ec2-userdata.sh", "Set PACKAGE_URL at the top of this script")]
    public async Task Invalid_input_changes_nothing_and_is_explained(string command, string reason)
    {
        Shell run = await RunAsync(command);

        Assert.Equal(1, run.Code);
        Assert.Contains(reason, run.Output);
        Assert.DoesNotMatch("create-|delete-|put-|cloudformation deploy| mb ", File.ReadAllText(Calls));
    }

    [Fact]
    public async Task Deploying_fails_if_the_cluster_rejects_jobs()
    {
        Shell run = await RunAsync("ENQUEUED='{\"type\":\"/problems/forbidden\"}' deploy/deploy.sh AllowedCidr=203.0.113.0/24");

        Assert.Equal(1, run.Code);
        Assert.Contains("does not accept jobs: {\"type\":\"/problems/forbidden\"}", run.Output);
    }

    [Fact]
    public async Task With_a_certificate_clients_use_its_name()
    {
        Shell run = await RunAsync(
            $"ADDRESS=https://balancer deploy/deploy.sh {Certificate}jobs.example.com,queue.example.com");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains("HostNames=jobs.example.com,queue.example.com", File.ReadAllText(Calls));
        Assert.Contains("--connect-to jobs.example.com:443:balancer:443", File.ReadAllText($"{Calls}.curl"));
        Assert.Contains("make jobs.example.com an alias (CNAME) of balancer.", run.Output);
        Assert.Contains("curl \"https://jobs.example.com/enqueue?iterations=3\"", run.Output);
    }

    [Fact]
    public async Task Tearing_down_removes_nothing_before_the_name_of_the_stack_is_typed()
    {
        Assert.Equal(1, (await RunAsync($"{Deployed} deploy/teardown.sh <<<no")).Code);
        Assert.DoesNotContain("delete", File.ReadAllText(Calls));

        Assert.Equal(0, (await RunAsync($"{Deployed} deploy/teardown.sh --secrets <<<jobnode")).Code);
        Assert.Contains("aws cloudformation delete-stack --stack-name jobnode", File.ReadAllText(Calls));
        Assert.Contains("aws logs delete-log-group --log-group-name /jobnode/jobnode", File.ReadAllText(Calls));
        Assert.Contains("aws ssm delete-parameters --names /jobnode/jobnode/ca.pem", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData(Deployed, "The stack jobnode in eu-central-1 has been removed.")]
    [InlineData("", "Warning: there is no stack jobnode in eu-central-1, so no cluster was removed.")]
    public async Task Tearing_down_says_whether_it_found_a_cluster(string account, string verdict)
    {
        Shell run = await RunAsync($"{account} deploy/teardown.sh --yes");

        Assert.True(run.Code == 0, run.Output);
        Assert.StartsWith(verdict, run.Output.TrimEnd().Split('\n')[^1]);
    }

    [Theory]
    [InlineData("/jobnode/jobnode")]
    [InlineData("/team/queue")]
    public async Task The_secrets_of_a_removed_stack_can_be_deleted_with_the_printed_command(string path)
    {
        Shell teardown = await RunAsync($"STACK_HAS=SsmPath={path} deploy/teardown.sh --yes");
        Assert.DoesNotContain("delete-parameters", File.ReadAllText(Calls));

        string command = Regex.Match(teardown.Output, "(?<=To delete them: ).*").Value;
        Shell run = await RunAsync($"{command} <<<jobnode");

        Assert.True(run.Code == 0, run.Output);
        Assert.Contains($"aws ssm delete-parameters --names {path}/ca.pem", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData("deploy/deploy.sh", "teardown.sh")]
    [InlineData("DEPLOY_CODE=255 deploy/deploy.sh", "teardown.sh")]
    [InlineData("STACK_HAS=StackStatus=ROLLBACK_FAILED deploy/deploy.sh", "teardown.sh")]
    [InlineData("STACK_HAS=SsmPath= deploy/renew.sh", "deploy.sh")]
    [InlineData("STACK_HAS='LoadBalancer=no AllowedCidr=0.0.0.0/0' deploy/connect.sh", "connect.sh")]
    public async Task A_suggested_command_acts_on_the_same_cluster(string command, string suggested)
    {
        const string Variables = "AWS_PROFILE=lab AWS_REGION=us-east-1 STACK=trial BUCKET=mine";
        Shell run = await RunAsync($"{Variables} {command}");

        Assert.Contains($"{Variables} deploy/{suggested}", run.Output);
    }

    [Theory]
    [InlineData("BUCKET=mine", Prefix)]
    [InlineData("BUCKET=mine STACK=jobnode-2", "jobnode/123456789012/eu-central-1/jobnode-2/")]
    [InlineData("BUCKET=mine AWS_REGION=us-east-1", "jobnode/123456789012/us-east-1/jobnode/")]
    [InlineData(Deployed, Prefix)]
    [InlineData($"{Deployed} PACKAGE=~/next", Prefix)]
    public async Task Packages_and_backups_go_under_a_prefix_that_no_other_stack_has(string stack, string prefix)
    {
        Shell run = await RunAsync($"{stack} deploy/deploy.sh");

        Assert.True(run.Code == 0, run.Output);
        string calls = File.ReadAllText(Calls);
        Assert.Contains($" KeyPrefix={prefix}", calls);
        Assert.Contains($"s3://mine/{prefix}package-", calls);
        Assert.All(Regex.Matches(calls, @"(?<=s3(://|:::)mine/)\S*"), key => Assert.StartsWith(prefix, key.Value));
    }

    [Fact]
    public void Nodes_download_from_their_prefix_and_may_not_read_the_whole_bucket()
    {
        Assert.Contains("s3:::${Bucket}/${KeyPrefix}*", s_template);
        Assert.DoesNotMatch(@"\$\{Bucket\}/(\*|package|userdata)", s_template);
    }

    [Theory]
    [InlineData($"{InBucket} BUCKET=mine", $"{Prefix}package-$A {Prefix}package-$C {Prefix}userdata-$B", "package-$A")]
    [InlineData(InBucket, $"{Prefix}package-$A", $"{Prefix}backup-jobnode-$T {Prefix}jobs.backup {Prefix}package-lock.json")]
    [InlineData("BUCKET=mine", $"{Prefix}package-$A", "package-$A userdata-$B backup-jobnode-$T")]
    [InlineData($"{InBucket} DENIED=list-object-versions", $"{Prefix}package-$A", "")]
    [InlineData($"{InBucket} DENIED=--version-id", $"{Prefix}package-$A", "")]
    public async Task In_a_bucket_of_the_user_tearing_down_deletes_only_the_uploads_of_the_stack(
        string account, string deleted, string kept)
    {
        const string Foreign = "package-lock.json package-archive/app.zip userdata-export.csv package-$A.sig old/package-$A "
            + "jobnode/123456789012/eu-central-1/jobnode-2/package-$A jobnode/123456789012/us-east-1/jobnode/package-$A";

        await TearDownAsync(account, "mine", deleted, $"{kept} {Foreign}");
        Assert.DoesNotContain("delete-bucket", File.ReadAllText(Calls));
    }

    [Theory]
    [InlineData(InBucket, $"{Prefix}package-$A {Prefix}backup-jobnode-$T {Prefix}jobs.backup", "")]
    [InlineData("", $"{Prefix}backup-jobnode-$T", "")]
    [InlineData(InBucket, $"{Prefix}package-$A", "package-$A userdata-$B backup-jobnode-$T")]
    [InlineData("", "", "notes.txt package-lock.json backup-jobnode-2-$T")]
    [InlineData(InBucket, $"{Prefix}package-$A", "jobnode/123456789012/eu-central-1/Jobnode/package-$A")]
    public async Task The_bucket_of_a_stack_is_removed_with_its_backups_unless_it_holds_other_files(
        string account, string deleted, string kept)
    {
        Shell run = await TearDownAsync(account.Replace("mine", OwnBucket), OwnBucket, deleted, kept);

        Assert.Contains($"delete-bucket --bucket {OwnBucket}", File.ReadAllText(Calls));
        Assert.Equal(kept != "", run.Output.Contains($"Kept the bucket {OwnBucket}"));
    }

    [Fact]
    public async Task Tearing_down_deletes_every_version_of_an_upload()
    {
        Shell run = await RunAsync($"{Names}; printf '%s\\n' mine/{Prefix}package-$A\\ v{{1,2}} >~/objects; "
            + $"{InBucket} deploy/teardown.sh --yes");

        Assert.True(run.Code == 0, run.Output);
        Assert.Empty(File.ReadAllLines($"{_directory}/objects"));
    }

    [Theory]
    [InlineData("head-bucket")]
    [InlineData("list-object")]
    [InlineData("delete-object")]
    public async Task A_bucket_that_cannot_be_cleaned_fails_the_teardown_after_all_else_is_removed(string denied)
    {
        Shell run = await RunAsync(
            $"{Names}; echo mine/{Prefix}package-$A null >~/objects; "
            + $"BUCKET=mine DENIED={denied} deploy/teardown.sh --yes --secrets");

        Assert.Equal(1, run.Code);
        Assert.Contains("BUCKET=mine deploy/teardown.sh", run.Output);
        Assert.Contains("delete-parameters", File.ReadAllText(Calls));
    }

    /// <summary>Maps a CLI command to its IAM action: "ec2 describe-instances" to ec2:DescribeInstances.</summary>
    private static string IamActionOf(string call) => CultureInfo.InvariantCulture.TextInfo
        .ToTitleCase(call[call.IndexOf(' ')..].Replace('-', ' ')).Replace(" ", "")
        .Insert(0, call[..call.IndexOf(' ')] + ":");

    private static string MakeCertificate(string encoding, string name) => "openssl req -x509 -nodes -newkey ec -pkeyopt "
        + $"ec_paramgen_curve:prime256v1 -pkeyopt ec_param_enc:{encoding} -subj '/CN={name}' -keyout ~/key -out ~/node.pem; "
        + "cp ~/node.pem ~/ca.pem; cp ~/key ~/node-key.pem";

    /// <summary>Runs deploy.sh after some shell code, and checks that it fails with advice, having only read.</summary>
    private async Task AssertRefusedAsync(string prelude, string advice)
    {
        Shell run = await RunAsync($"{prelude} deploy/deploy.sh DrainTarget=5m");

        Assert.True(run.Code == 1, run.Output);
        Assert.Contains(advice, run.Output);
        Assert.All(
            File.ReadAllLines(Calls), call => Assert.Matches(@"^aws (\S+ (describe|get|list|simulate)-|s3 cp .* -$)", call));
    }

    /// <summary>Fills a bucket with two lists of keys, and checks that a teardown leaves exactly the second.</summary>
    private async Task<Shell> TearDownAsync(string account, string bucket, string deleted, string kept)
    {
        Shell run = await RunAsync($"""
            {Names}
            for key in {kept}; do echo {bucket}/$key null; done >~/kept
            for key in {deleted}; do echo {bucket}/$key null; done | cat - ~/kept >~/objects
            {account} deploy/teardown.sh --yes
            """);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(File.ReadAllLines($"{_directory}/kept"), File.ReadAllLines($"{_directory}/objects"));
        Assert.DoesNotMatch("--recursive|--force", File.ReadAllText(Calls));
        return run;
    }

    private string[] ReadChangesToSecrets() =>
    [
        .. Regex.Matches(File.ReadAllText(Calls), @"(?<=put-parameter .*--name \S+/)[^/ ]+(?= )|fetch_secrets")
            .Select(change => change.Value.Replace("fetch_secrets", "push")),
    ];

    /// <summary>Creates a package with an ELF header and the title of a man page. Those before 0.20 name no version.</summary>
    private void CreatePackage(string name, string? version, byte elfMachine = 62)
    {
        using var page = new MemoryStream();
        using (var text = new StreamWriter(new GZipStream(page, CompressionLevel.Fastest, leaveOpen: true)))
        {
            text.WriteLine(version is null ? ".TH JOBNODE 1" : $".TH JOBNODE 1 \"\" \"jobnode {version}+abc\"");
        }

        page.Position = 0;
        using var archive = new TarWriter(new GZipStream(File.Create(Path.Combine(_directory, name)), CompressionLevel.Fastest));
        archive.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, "usr/bin/jobnode")
        {
            DataStream = new MemoryStream([.. new byte[18], elfMachine, 0]),
        });
        archive.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, "usr/share/man/man1/jobnode.1.gz") { DataStream = page });
    }

    private void CreateStub(string name, string script)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, $"#!/usr/bin/env bash\n{script}\n");
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserExecute);
    }

    /// <summary>Runs a command in an empty network namespace, so that a bug cannot reach AWS.</summary>
    private Task<Shell> RunAsync(string command)
    {
        Needs.Namespaces("--net");
        return Shell.TryAsync(
            "exec unshare --net bash -euc \"$COMMAND\"",
            ("COMMAND", command),
            ("HOME", _directory),
            ("PATH", $"{_directory}:{Environment.GetEnvironmentVariable("PATH")}"),
            ("CALLS", Calls),
            ("PACKAGE", Path.Combine(_directory, "x64")),
            ("AWS_REGION", "eu-central-1"));
    }
}
