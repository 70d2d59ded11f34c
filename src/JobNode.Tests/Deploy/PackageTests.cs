using System.Security.Cryptography;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests of the Debian package and the container image.</summary>
[SystemTest("dpkg", "ip", "python3", "readelf", "systemctl")]
[BinaryTest]
public sealed class PackageTests
{
    /// <summary>Compressing the package and unpacking it for each installation would take longer than all the rest.</summary>
    private static readonly Lazy<Task> s_packages =
        new(() => Shell.RunAsync("DPKG_DEB_COMPRESSOR_TYPE=none bash scripts/release/deb.sh"));

    public PackageTests()
    {
        Needs.NativeBinary();
        Needs.Namespaces("--mount", "--net", "--pid", "--fork");
    }

    [Fact]
    public async Task The_documented_commands_install_a_working_jobnode_that_uninstalls_cleanly()
    {
        await s_packages.Value;
        string output = await RunInCopyAsync("""
            cd /srv/release
            RELEASE=http://127.0.0.1:8000
            python3 -m http.server --bind 127.0.0.1 8000 >/dev/null 2>&1 &
            curl -fs --retry 60 --retry-delay 1 --retry-connrefused -o /dev/null $RELEASE

            # Install as an unprivileged user, and compute one result.
            home=$(mktemp -d)
            chown nobody "$home"
            user() { setpriv --reuid=nobody --regid=nogroup --clear-groups env -C "$home" HOME="$home" "$@"; }
            sh() { user /bin/sh "$@"; }
            eval "$(grep -m 1 "install.sh | sh" installing.md)"
            user .local/bin/jobnode serve &
            curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:5000/readyz
            "$home/.local/bin/jobnode" enqueue README.md --iterations 1 --wait
            "$home/.local/bin/jobnode" drain

            # Install system-wide, then again to upgrade. Like sudo, the stub clears the environment.
            unset -f sh
            sudo() { env -i HOME=/root PATH="$PATH" "$@"; }
            eval "$(grep "install.sh | sudo sh" installing.md)"
            echo JOBNODE_THREADS=2 >>/etc/jobnode/jobnode.env
            # Simulate a conffile that changed between versions, on a machine where dpkg would prompt about it.
            rm -f $(grep -rl force-conf /etc/apt /etc/dpkg)
            sed -i "s|^\( /etc/jobnode/jobnode.env\) .*|\1 $(printf %032d 0)|" /var/lib/dpkg/status
            eval "$(grep "install.sh | sudo sh" installing.md)"
            kill %1
            stat -c "%n %U:%G %a" /etc/jobnode
            echo "service: $(systemctl is-enabled jobnode)"
            echo "timer: $(systemctl is-enabled jobnode-backup.timer)"
            systemctl enable jobnode-backup.timer
            systemd-analyze verify --man=no jobnode.service jobnode-backup.{service,timer}
            systemd-analyze security --offline=yes --threshold=15 --no-pager jobnode.service | tail -n 1
            eval "$(sed -n "s/^#   sudo install/install/p" /usr/lib/jobnode/gpu.conf)"
            systemd-analyze verify --man=no --recursive-errors=no jobnode.service
            systemd-analyze security --offline=yes --threshold=30 --no-pager jobnode.service | grep DeviceAllow=
            rm -r /etc/systemd/system/jobnode.service.d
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
        Assert.Contains("timer: disabled", output);
        Assert.Contains("char-drm:rw", output);
        Assert.Contains("JOBNODE_THREADS=2", output);
        Assert.Contains("kept: /var/lib/jobnode/data", output);
        Assert.DoesNotContain("left:", output);
    }

    [Fact]
    public async Task The_service_starts_no_second_cluster_whoever_has_set_up_the_machines_node()
    {
        await s_packages.Value;
        string output = await RunInCopyAsync("""
            dpkg -i /srv/release/jobnode_*_$(dpkg --print-architecture).deb
            install -d -o jobnode -g jobnode -m 700 /var/lib/jobnode
            install -d -o nobody -m 700 /srv/nobody
            as() { setpriv --reuid="$1" --regid=nogroup --clear-groups env -C "$2" HOME="$2" timeout 20 jobnode "${@:3}" 2>&1; }
            service() { as jobnode /var/lib/jobnode serve --data-dir /var/lib/jobnode || true; }

            as nobody /srv/nobody init >/dev/null
            service
            rm -r /srv/nobody/jobnode-data /var/lib/jobnode-state/users/node-*

            (umask 077 && jobnode init --data-dir /var/lib/jobnode)
            as nobody /srv/nobody serve || true
            as nobody /srv/nobody status || true
            rm -r /var/lib/jobnode/*
            service
            dpkg --purge jobnode
            find /var/lib -name "jobnode*" -printf "left: %p\n"
            """);
        Assert.Contains("To found a cluster here:  sudo jobnode init", output);
        Assert.Contains("another user of this machine has a node on port 5000", output);
        Assert.Contains("is the service. Start it with 'sudo systemctl enable --now jobnode'", output);
        Assert.Contains("which this user may not read. Use sudo", output);
        Assert.Contains("has lost its data in /var/lib/jobnode", output);
        Assert.DoesNotContain("left:", output);
    }

    [Fact]
    public async Task Both_packages_can_be_upgraded_and_removed_even_if_systemctl_fails()
    {
        await s_packages.Value;
        string output = await RunInCopyAsync("""
            mkdir -p /run/systemd/system
            rm -f /usr/sbin/policy-rc.d
            install /dev/stdin /usr/bin/systemctl <<<$'#!/bin/sh\necho "systemctl $*" >>/asked; exit 1'
            dpkg -i /srv/release/jobnode_*_$(dpkg --print-architecture).deb
            dpkg -i /srv/release/jobnode_*_$(dpkg --print-architecture).deb
            dpkg --remove jobnode
            # The data directory is often a mount point.
            install -d /var/lib/jobnode
            mount -t tmpfs tmpfs /var/lib/jobnode
            touch /var/lib/jobnode/data
            dpkg --purge jobnode
            find /var/lib/jobnode/data -printf "left: %p\n" || true

            # A system without apt.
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

    [Theory]
    [InlineData("tar -xzf artifacts/jobnode-linux-*.tar.gz -C")]
    [InlineData("dpkg-deb --extract artifacts/jobnode_*_$(dpkg --print-architecture).deb")]
    public async Task The_packaged_manual_has_every_linked_page_and_the_libraries_of_its_examples(string unpack)
    {
        await s_packages.Value;
        string output = await Shell.RunAsync($"""
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            {unpack} "$folder"
            cd "$folder/usr/share/doc/jobnode"
            grep -rPo --include='*.md' '\]\(\K[^):#]+\.(md|png)(?=[)#])|from "\K\.\./[^"]+' --include='*.mjs' . |
                while IFS=: read -r file target; do
                    [ -f "$(dirname "$file")/$target" ] || echo "$file lacks $target"
                done
            PYTHONPATH=clients/python python3 examples/folder.py 2>&1 | grep -o '^Usage'
            ls README.md
            """);
        Assert.Equal("Usage\nREADME.md\n", output);
    }

    [Fact]
    public async Task The_documented_docker_command_runs_with_only_the_files_of_the_image()
    {
        string output = await Shell.RunAsync("""
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            bash deploy/image-tree.sh artifacts/jobnode / "$folder/tree"
            chown 65532 "$folder/tree/data"
            export $(grep -o 'JOBNODE_[^"]*' scripts/release/image.sh)
            arguments=$(sed -n 's/^ *docker run .* jobnode //p' docs/installing.md)
            unshare --mount --net --pid --fork --kill-child bash -euc '
                ip link set lo up
                cd "$1"
                # The mounts that a container runtime would add.
                mkdir proc dev
                mount -t proc proc proc
                mount --rbind /dev dev
                in_image() { chroot --userspec=65532:65532 . /usr/bin/jobnode "$@"; }
                in_image $2 &
                curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:5000/readyz
                echo abc >file
                in_image enqueue /file --iterations 2 --wait
                in_image drain
                wait
            ' in-image "$folder/tree" "$arguments"
            """);
        Assert.Contains(Convert.ToHexStringLower(SHA512.HashData(SHA512.HashData("abc\n"u8))), output);
    }

    /// <summary>Runs a script as root in a throwaway overlay of this machine, with a release in <c>/srv/release</c>.</summary>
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
            cp README.md docs/installing.md "$copy/tree/srv/release/"
            cp deploy/install.sh artifacts/jobnode_*.deb artifacts/jobnode-linux-*.tar.gz "$copy/tree/srv/release/"
            (cd "$copy/tree/srv/release" && sha256sum * >SHA256SUMS)
            # Keep man-db from reindexing all man pages on each install.
            rm -f "$copy/tree/var/lib/man-db/auto-update"
            # The namespace has no network, so nothing can be downloaded.
            env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$copy/tree" bash -euo pipefail
        ' <<"IN_COPY"
        {{script}}
        IN_COPY
        """);
}
