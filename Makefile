# Builds, runs and tests jobnode. Requires the .NET 11 SDK, and Node.js 26 for JavaScript. Other tools are installed on demand.

SHELL := /bin/bash
.DEFAULT_GOAL := help
.NOTPARALLEL:

PORT ?= 5000
CLUSTER_PORT ?= 5001
DATA ?= artifacts/data
PREFIX ?= $(HOME)/.local

# Only Linux has a native binary. Everything here that a Mac needs must work with its make 3.81 and bash 3.2.
SYSTEM := $(shell uname -s)
override PORTABLE := $(if $(filter Linux,$(SYSTEM)),$(filter-out 0,$(PORTABLE)),1)
export PORTABLE

# MSBuild reads this from the environment, so it reaches every build of a release.
override ManualUrl := $(MANUAL:%/=%)
export ManualUrl

export DOTNET_CLI_TELEMETRY_OPTOUT := 1
export DOTNET_NOLOGO := 1
# MSBuild's server and worker nodes would outlive make and hold its output open.
export DOTNET_CLI_USE_MSBUILD_SERVER := 0
export MSBUILDDISABLENODEREUSE := 1
# The compiler does not run long enough to gain from profiling itself.
export DOTNET_TieredPGO := 0

SOURCES := $(shell find src/JobNode src/JobNode.Client src/JobNode.Kernel512 docs/http.md *.props global.json -type f \
	-not -path '*/obj/*' -not -path '*/bin/*' -not -name README.md)

.PHONY: help run test test-system test-tools stress promise reference chaos interruptions upgrade journeys siege bench publish \
	mistakes soak kernels archive deb deb-tools dist ec2 machines kubernetes alerts lint clean install uninstall windows linux \
	native libraries bench-hashing bare

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' Makefile

# In a variable, because even 'make -n' runs a recipe that names $(MAKE).
CHOOSE_BUILD = $$(MAKEFLAGS= $(MAKE) -sq artifacts/jobnode && echo published || echo quick)

run: ## start one node on port 5000, from a quick build unless 'make publish' is up to date (PORT=, CLUSTER_PORT=, DATA=)
	@bash scripts/run.sh "$(PORT)" "$(CLUSTER_PORT)" "$(DATA)" "$(CHOOSE_BUILD)"

# On Linux, PORTABLE is set only on request.
ifeq ($(SYSTEM),Linux)
run: $(if $(PORTABLE),publish)
PORTABLE_TESTS := $(if $(PORTABLE),Suite!=System|Binary=Published)
endif

test: ## run the quick tests, which need no native build (FILTER= selects among all tests, such as FILTER=Jobs; PORTABLE=1)
	@bash scripts/require-sdk.sh
	@bash scripts/test.sh "$(or $(FILTER),$(PORTABLE_TESTS))"

test-system: test-tools ## run the slow tests, and those that need the native binary, a browser, Python or Node.js (FILTER=)
	@bash scripts/require-sdk.sh
	@bash scripts/test.sh "$(or $(FILTER),Suite=System)"

stress: ## repeat the tests beside busy loops, and count the failures of each (ROUNDS=3, LOOPS=one per core, FILTER=)
	@ROUNDS="$(ROUNDS)" LOOPS="$(LOOPS)" bash scripts/stress.sh "$(FILTER)"

# A test whose program cannot be installed is skipped, or fails with REQUIRE_TOOLS=1. Not every distribution packages the browser.
test-tools:
	@! command -v node >/dev/null || bash scripts/require-node.sh
ifeq ($(SYSTEM),Linux)
	@bash scripts/install-tools.sh --optional age busybox chromium-headless-shell curl dash gcc git ip=iproute2 jq openssl \
		promtool=prometheus python3 readelf=binutils script=bsdutils strace systemctl=systemd zsh \
		/usr/bin/pip3=python3-pip /usr/lib/python3/dist-packages/hatchling=python3-hatchling \
		/etc/OpenCL/vendors/pocl.icd=pocl-opencl-icd /usr/share/doc/ocl-icd-libopencl1=ocl-icd-libopencl1
endif

install: publish ## install jobnode with its man page and shell completions (PREFIX=~/.local, DESTDIR=)
	@bash scripts/install-build.sh install "$(PREFIX)" "$(DESTDIR)"

uninstall: ## remove what 'make install' has installed (PREFIX=~/.local, DESTDIR=)
	@bash scripts/install-build.sh uninstall "$(PREFIX)" "$(DESTDIR)"

promise: ## add new commands, flags, routes, fields and metrics to the compatibility promise
	@PROMISE=add bash scripts/test.sh PromiseTests

reference: ## regenerate docs/reference.md from the program
	@REFERENCE=write bash scripts/test.sh ReferenceTests

libraries: ## regenerate jobnode.py, jobnode.mjs and jobnode.d.mts from the modules in clients
	@bash scripts/install-tools.sh python3
	@bash scripts/libraries.sh

chaos: linux publish ## inject node, disk and network faults into a loaded cluster (TIME=10m, SEED=, NODES=3, VOTERS=, FAULTS=all)
	@bash scripts/install-tools.sh ip=iproute2 gcc /usr/include/stdio.h=libc6-dev
	@SEED="$(SEED)" NODES="$(NODES)" VOTERS="$(VOTERS)" FAULTS="$(FAULTS)" bash scripts/chaos.sh "$(or $(TIME),10m)"
	@[ -n "$(FAULTS)" ] || $(MAKE) --no-print-directory interruptions
	@[ -n "$(FAULTS)" ] || $(MAKE) --no-print-directory mistakes SEED=

interruptions: ## inject faults at every step of every membership change; 'make chaos' ends with this unless FAULTS is set
	@HANG_AFTER=1h STEPS=all bash scripts/test.sh "$(or $(FILTER),InterruptionTests)" all

mistakes: ## play an operator's mistakes on real nodes, as 'make chaos' does last (SEEDS=200, SEED=, JOBNODE_BINARY=)
	@HANG_AFTER=1h SEEDS="$(or $(SEEDS),200)" SKIP_PUBLISH="$(JOBNODE_BINARY)" bash scripts/test.sh MistakeTests

upgrade: linux ## test a rolling upgrade under load (FROM=COMMIT, or FROM_BINARY=; SEED=, NODES=3, VOTERS=, FULL_DISKS=1)
	@bash scripts/install-tools.sh git ip=iproute2 gcc /usr/include/stdio.h=libc6-dev
	@FROM_BINARY="$(FROM_BINARY)" SEED="$(SEED)" NODES="$(NODES)" VOTERS="$(VOTERS)" FULL_DISKS="$(FULL_DISKS)" \
		bash scripts/upgrade.sh "$(FROM)"

siege: linux ## run hostile clients against three nodes alongside a well-behaved one (TIME=600, in seconds)
	@HANG_AFTER=2h SIEGE_SECONDS="$(or $(TIME),600)" bash scripts/test.sh SiegeTests all

soak: linux $(if $(JOBNODE_BINARY),,publish) ## keep three small voters at their limits (TIME=20m, SEED=, JOBNODE_BINARY=)
	@SEED="$(SEED)" bash scripts/soak.sh "$(or $(TIME),20m)"

journeys: ## test scaling out, scaling in and moving to new addresses and machines, with jobs queued
	@bash scripts/test.sh JourneyTests all

publish: artifacts/jobnode ## build artifacts/jobnode: the native binary on Linux, or the portable build (PORTABLE=1)

lint: linux ## run static checks on the code, scripts and docs
	@bash scripts/install-tools.sh shellcheck flake8 mypy
	@bash scripts/lint.sh

bench: linux publish ## run the benchmarks (QUICK=1, ONLY="whole order", KILLS=, ROUNDS=, VERSUS=other/jobnode, PEER="command {port}")
	@[[ ! "$(or $(ONLY),folder)" =~ folder|lengths|python ]] || bash scripts/install-tools.sh /usr/bin/python3=python3
	@[[ "$(or $(ONLY),python)" != *python* ]] || bash scripts/require-node.sh
	@[[ "$(or $(ONLY),whole)" != *whole* ]] || bash scripts/install-tools.sh wrk /usr/bin/gunicorn=gunicorn \
		/usr/lib/python3/dist-packages/flask=python3-flask
	@[[ "$(or $(ONLY),multibuffer)" != *multibuffer* || $$(uname -m) != x86_64 ]] || \
		bash scripts/install-tools.sh /usr/include/intel-ipsec-mb.h=libipsec-mb-dev
	@[[ "$(or $(ONLY),peers)" != *peers* ]] || PATH=$$PATH:/usr/sbin bash scripts/install-tools.sh redis-server nats-server \
		etcd=etcd-server rabbitmq-server
	@VERSUS="$(VERSUS)" PEER="$(PEER)" QUICK="$(QUICK)" ONLY="$(ONLY)" KILLS="$(KILLS)" ROUNDS="$(ROUNDS)" \
		bash scripts/bench.sh

bench-hashing: ## compare the hashing with .NET's in BenchmarkDotNet, without the native build (QUICK=1)
	@bash scripts/require-sdk.sh
	@echo "bench: compiling the benchmarks. They then run for about three minutes." >&2
	@dotnet run --project bench -c Release -p:RunAnalyzers=false -- run --only hashing \
		$(if $(QUICK),--quick --page artifacts/bench-quick.md)

kernels: ## regenerate the hash kernels (tools/KernelGenerator)
	@dotnet run --project tools/KernelGenerator -- src/JobNode/Hashing/Kernels/Generated

archive: native ## build the tar archive for EC2, and for any Linux distribution
	@bash scripts/release/archive.sh

deb: deb-tools native ## build the Debian package, and the tar archive
	@bash scripts/release/deb.sh
	@lintian --fail-on=error,warning --allow-root artifacts/jobnode_*.deb

# A prerequisite, so that a missing tool is reported before the build.
deb-tools: linux
	@command -v dpkg-deb >/dev/null || \
		{ echo "make: '$(MAKECMDGOALS)' needs dpkg. For EC2 and other distributions, 'make archive' is enough." >&2; exit 1; }
	@bash scripts/install-tools.sh lintian

dist: native ## build a release in artifacts/dist (RELEASE=its download URL, IMAGE=its repository, MANUAL=the URL of its manual)
	@bash scripts/require-node.sh
	@bash scripts/install-tools.sh readelf=binutils aarch64-linux-gnu-gcc=gcc-aarch64-linux-gnu qemu-aarch64=qemu-user xxd curl \
		/usr/aarch64-linux-gnu/lib/Scrt1.o=libc6-dev-arm64-cross \
		zip /usr/lib/python3/dist-packages/hatchling=python3-hatchling
	@RELEASE="$(RELEASE)" IMAGE="$(IMAGE)" bash scripts/release/dist.sh

# Make must not expand the command, or pass it on to its own children.
unexport COMMAND
bare: export BARE_COMMAND := $(value COMMAND)
bare: linux ## run a command in a fresh clone on a minimal Debian 12, as the workflows do (COMMAND=, JOB=test)
	@bash scripts/bare.sh "$(or $(JOB),test)" "$$BARE_COMMAND"

windows: linux publish ## test the Windows build under Wine, also in a cluster with Linux nodes
	@bash scripts/install-tools.sh wine /usr/lib/wine/wine64=wine64 curl jq python3
	@bash scripts/rehearsals/windows.sh

ec2: archive ## follow docs/ec2.md on simulated hosts, with a mock of AWS
	@bash scripts/install-tools.sh ip=iproute2 python3
	@bash scripts/rehearsals/ec2.sh

machines: linux $(if $(JOBNODE_BINARY),,native) ## follow the manual on simulated hosts, with faults (SEED=, JOBNODE_BINARY=)
	@bash scripts/install-tools.sh ip=iproute2 nft=nftables dnsmasq=dnsmasq-base networkctl=systemd dbus-daemon=dbus \
		pgrep=procps python3 sudo chromium
	@SEED="$(SEED)" JOBNODE_BINARY="$(JOBNODE_BINARY)" bash scripts/rehearsals/machines.sh

kubernetes: native ## test the Helm chart under load, against a real control plane
	@bash scripts/install-tools.sh ip=iproute2 iptables python3 curl jq openssl socat readelf=binutils promtool=prometheus
	@bash scripts/rehearsals/kubernetes.sh

alerts: ## test the Prometheus alerts
	@bash scripts/install-tools.sh promtool=prometheus
	@cd deploy/prometheus && promtool check config prometheus.yml && promtool test rules jobnode.rules.test.yml

clean: ## delete all build output, but keep the data of 'make run'
	@find src tools -type d \( -name bin -o -name obj \) -prune -exec rm -rf {} +
	@[ ! -d artifacts ] || find artifacts -mindepth 1 -maxdepth 1 -not -name data -exec rm -rf {} +

linux:
	@[ "$(SYSTEM)" = Linux ] || { echo "make: '$(MAKECMDGOALS)' needs Linux. See docs/installing.md." >&2; exit 1; }

ifeq ($(PORTABLE),)
native: publish
else
native: linux
	@echo "make: '$(MAKECMDGOALS)' needs the native binary. Run it without PORTABLE." >&2; exit 1
endif

# The wrong kind of build is out of date. The quick one is a link, and the file artifacts/jobnode.portable marks a portable one.
ifeq ($(shell readlink artifacts/jobnode),quick/jobnode)
.PHONY: artifacts/jobnode
endif
ifneq ($(if $(PORTABLE),artifacts/jobnode.portable),$(wildcard artifacts/jobnode.portable))
.PHONY: artifacts/jobnode
endif
# So is a build for another MANUAL, which artifacts/jobnode.manual records.
ifneq ($(ManualUrl),$(shell cat artifacts/jobnode.manual 2>/dev/null))
.PHONY: artifacts/jobnode
endif
artifacts/jobnode: $(SOURCES)
	@bash scripts/publish.sh "$@"
	@$(if $(PORTABLE),touch,rm -f) artifacts/jobnode.portable
	@echo "$$ManualUrl" >artifacts/jobnode.manual
