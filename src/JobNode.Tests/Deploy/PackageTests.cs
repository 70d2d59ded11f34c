using System.Security.Cryptography;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests of the Debian package and the container image.</summary>
public sealed class PackageTests
{
    private static readonly Lazy<Task> s_packages = new(() => Shell.RunAsync("bash scripts/deb.sh"));

    [MachineFact]
    public async Task The_commands_in_the_readme_install_jobnode_from_any_server_and_it_starts_and_leaves_nothing()
    {
        await s_packages.Value;
        string output = await RunInCopyAsync("""
            cd /srv/release
            RELEASE=http://127.0.0.1:8000
            python3 -m http.server --bind 127.0.0.1 8000 >/dev/null 2>&1 &
            curl -fs --retry 60 --retry-delay 1 --retry-connrefused -o /dev/null $RELEASE

            # As an ordinary user, up to the first result.
            home=$(mktemp -d)
            chown nobody "$home"
            user() { setpriv --reuid=nobody --regid=nogroup --clear-groups env -C "$home" HOME="$home" "$@"; }
            sh() { user /bin/sh "$@"; }
            eval "$(grep "install.sh | sh" README.md)"
            user .local/bin/jobnode serve &
            curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:5000/readyz
            "$home/.local/bin/jobnode" enqueue README.md --iterations 1 --wait
            "$home/.local/bin/jobnode" drain

            # For the machine, and again to upgrade. Like sudo, this passes no variables on.
            unset -f sh
            sudo() { env -i HOME=/root PATH="$PATH" "$@"; }
            eval "$(grep "install.sh | sudo sh" README.md)"
            echo JOBNODE_THREADS=2 >>/etc/jobnode/jobnode.env
            # As if the file of that package had been another one, on a machine that asks what to do then.
            rm -f $(grep -rl force-conf /etc/apt /etc/dpkg)
            sed -i "s|^\( /etc/jobnode/jobnode.env\) .*|\1 $(printf %032d 0)|" /var/lib/dpkg/status
            eval "$(grep "install.sh | sudo sh" README.md)"
            kill %1
            stat -c "%n %U:%G %a" /etc/jobnode
            echo "service: $(systemctl is-enabled jobnode)"
            systemd-analyze verify --man=no jobnode.service
            systemd-analyze security --offline=yes --threshold=15 --no-pager jobnode.service | tail -n 1
            install -D /dev/null /var/lib/jobnode/data
            sh /srv/release/install.sh --uninstall
            tail -n 1 /etc/jobnode/jobnode.env
            find /var/lib/jobnode/data -printf "kept: %p\n"
            dpkg --purge jobnode
            find /etc /usr/bin /usr/lib/systemd /usr/share /var/lib -name "jobnode*" -printf "left: %p\n"
            """);
        byte[] readme = await File.ReadAllBytesAsync(Repository.PathOf("README.md"));
        Assert.Contains(Convert.ToHexStringLower(SHA512.HashData(readme)), output);
        Assert.Contains("/etc/jobnode root:jobnode 750", output);
        Assert.Contains("service: disabled", output);
        Assert.Contains("JOBNODE_THREADS=2", output);
        Assert.Contains("kept: /var/lib/jobnode/data", output);
        Assert.DoesNotContain("left:", output);
    }

    [MachineFact]
    public async Task Whatever_systemctl_refuses_such_as_a_masked_service_both_packages_can_be_upgraded_and_removed()
    {
        await s_packages.Value;
        string output = await RunInCopyAsync("""
            mkdir -p /run/systemd/system
            rm -f /usr/sbin/policy-rc.d
            install /dev/stdin /usr/bin/systemctl <<<$'#!/bin/sh\necho "systemctl $*" >>/asked; exit 1'
            dpkg -i /srv/release/jobnode_*_$(dpkg --print-architecture).deb
            dpkg -i /srv/release/jobnode_*_$(dpkg --print-architecture).deb
            dpkg --remove jobnode
            # Many have the data on a disk of its own.
            install -d /var/lib/jobnode
            mount -t tmpfs tmpfs /var/lib/jobnode
            touch /var/lib/jobnode/data
            dpkg --purge jobnode
            find /var/lib/jobnode/data -printf "left: %p\n" || true

            # A system without Debian's packages.
            rm /usr/bin/apt-get
            sh /srv/release/install.sh /srv/release
            sh /srv/release/install.sh /srv/release
            jobnode version
            sh /srv/release/install.sh --uninstall
            sort /asked | uniq -c
            find /usr -name "jobnode*" -printf "left: %p\n"
            """);
        Assert.Contains("2 systemctl try-restart jobnode\n", output);
        Assert.Contains("2 systemctl try-restart jobnode.service\n", output);
        Assert.DoesNotContain("left:", output);
    }

    [MachineFact]
    public async Task The_binary_runs_with_only_the_files_of_the_image()
    {
        string output = await Shell.RunAsync("""
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            bash deploy/image-tree.sh artifacts/jobnode / "$folder/tree"
            chown 65532 "$folder/tree/data"
            unshare --mount --net --pid --fork --kill-child bash -euc '
                ip link set lo up
                cd "$1"
                # What a container engine adds.
                mkdir proc dev
                mount -t proc proc proc
                mount --rbind /dev dev
                in_image() { JOBNODE_DATA_DIR=/data chroot --userspec=65532:65532 . /usr/bin/jobnode "$@"; }
                in_image serve &
                curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:5000/readyz
                echo abc >file
                in_image enqueue /file --iterations 2 --wait
                in_image drain
                wait
            ' in-image "$folder/tree"
            """);
        Assert.Contains(Convert.ToHexStringLower(SHA512.HashData(SHA512.HashData("abc\n"u8))), output);
    }

    /// <summary>Runs a script as root in a temporary copy of this machine, with a release in <c>/srv/release</c>.</summary>
    private static Task<string> RunInCopyAsync(string script) => Shell.RunAsync($$"""
        unshare --mount --net --pid --fork --kill-child bash -euc '
            copy=$(mktemp -d)
            mount -t tmpfs tmpfs "$copy"
            mkdir "$copy"/{upper,scratch,tree}
            mount -t overlay overlay -o "lowerdir=/,upperdir=$copy/upper,workdir=$copy/scratch" "$copy/tree"
            mount -t proc proc "$copy/tree/proc"
            mount --rbind /dev "$copy/tree/dev"
            ip link set lo up
            mkdir "$copy/tree/srv/release"
            cp README.md deploy/install.sh artifacts/jobnode_*.deb artifacts/jobnode-linux-*.tar.gz "$copy/tree/srv/release/"
            (cd "$copy/tree/srv/release" && sha256sum * >SHA256SUMS)
            # Otherwise, each installation indexes all manuals of the machine.
            rm -f "$copy/tree/var/lib/man-db/auto-update"
            # Nothing can be downloaded here.
            env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$copy/tree" bash -euo pipefail
        ' <<"IN_COPY"
        {{script}}
        IN_COPY
        """);
}
