# Builds, tests and benchmarks Weir. `make help` lists the targets.

GO       ?= go
STATICCHECK = honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK = golang.org/x/vuln/cmd/govulncheck@v1.11.0
RUNNER      = $(GO) run ./tests/runner

# One build mode lets the product, the linters and the tests share the build cache.
export CGO_ENABLED = 0
# It leaves out the information for debuggers, which stack traces and profiles do not need. The runner sets the same flags.
export GOFLAGS += -trimpath -gcflags=all=-dwarf=false -ldflags=-w
# The compiler and the linters are faster with fewer garbage collections. The runner builds with the same settings.
TOOL_GC = GOGC=600 GOMEMLIMIT=2GiB

# Number of power failures that test-vm simulates; 0 means one at each flush.
POWER_ROUNDS  ?= 100
# Numbers of gateway power failures and of clean restarts that test-vm runs while hosts keep writing.
HOST_ROUNDS   ?= 100
RESTARTS      ?= 50
SOAK_ROUNDS   ?= 1000
# The tables that `make bench` measures, and the number of turns that each contender takes.
BENCH_JOBS    ?= link-speed way-back link databases replay migration life cells pgbench journal class-paths demo
BENCH_ROUNDS  ?= 3
# Duration of each test of `make fuzz`, and the packages whose tests it runs.
FUZZ_TIME     ?= 5s
FUZZ_PACKAGES ?= $$($(GO) list ./... | grep -v /weir/tests)

# Where the image is built.
IMAGE         ?= build/image

# The version and timestamp of images and packages. A suffix such as +1 marks a rebuild of the same release.
VERSION       ?= 0.10.0$(VERSION_SUFFIX)
export SOURCE_DATE_EPOCH ?= 1767225600

.DEFAULT_GOAL := help
.PHONY: help build image image-check stripped deb release release-check demo model learned clean
.PHONY: packages modules next-clients vet analyze vulnerabilities lint unit system browser test test-extra test-image test-full test-vm bench wire truth soak fuzz

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 22

build: ## build the static binary bin/weir
	@test -e bin/weir || echo "Building bin/weir. The first build downloads and compiles all libraries, which takes about 5 minutes on two cores."
	$(TOOL_GC) $(GO) build -o bin/weir ./cmd/weir

image: build ## build the appliance (raw, qcow2, OVA, OCI) and its bill of materials in build/image; needs root
	tests/install.sh appliance/image/builder/packages.txt
	appliance/image/builder/build.sh bin/weir $(IMAGE) $(VERSION)
	SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) $(GO) run ./appliance/image/builder/artifact sbom -binary bin/weir -packages $(IMAGE)/packages.tsv \
		-version $(VERSION) -out $(IMAGE)/weir.spdx.json
	SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) $(GO) run ./appliance/image/builder/artifact oci -binary bin/weir -notices $(IMAGE)/NOTICES.txt \
		-version $(VERSION) -out $(IMAGE)/weir.oci.tar

image-check: image ## build the appliance a second time, and compare the two part by part
	$(MAKE) image IMAGE=build/image-again
	appliance/image/builder/compare.sh $(IMAGE) build/image-again
	rm -r build/image-again

# Debian requires stripped programs. Go's stack traces and profiles do not need the symbols.
stripped:
	$(GO) build -ldflags='-s -w' -o build/stripped/weir ./cmd/weir

deb: stripped ## build only the Debian package, in build/deb
	appliance/package/build.sh build/stripped/weir build/deb $(VERSION)

release: stripped ## build the static binary, the Debian package, the licence notices and their checksums in build/release
	rm -rf build/release
	appliance/package/release.sh build/stripped/weir build/release $(VERSION)

release-check: release ## also check the package with lintian
	tests/install.sh appliance/package/packages.txt
	lintian --fail-on error build/release/*.deb

demo: build ## replicate a volume, restore an earlier second, and cut over
	bin/weir demo

packages: ## install the Debian packages that the tests need
	@tests/install.sh

modules: ## download the Go modules of the product, the tests and the S3 server
	$(GO) mod download
	$(GO) -C tests/s3server mod download

# If the download fails, the script and the tests that need these clients say so.
next-clients: packages
	-tests/nextclients.sh

vet: ## run go vet on all code, tests included
	$(TOOL_GC) $(GO) vet ./...

analyze: ## run staticcheck on all code, tests included, and look for dead code
	$(TOOL_GC) $(GO) run $(STATICCHECK) ./...
	GO=$(GO) tests/lint/deadcode.sh

vulnerabilities: ## look for published vulnerabilities in the code that the binary uses; needs the internet
	$(TOOL_GC) $(GO) run $(GOVULNCHECK) ./cmd/weir

lint: vet analyze ## run vet and analyze, and check formatting, imports and docs
	$(GO) test -count=1 ./tests/lint

unit: ## run the quick tier of the unit tests
	$(RUNNER) $$($(GO) list ./... | grep -v -e /tests/system -e /tests/lint -e /tests/browser)

system: ## the quick tier of the system tests: real binaries, real clients and crashes
	$(RUNNER) ./tests/system

browser: ## one scenario in Chromium; screenshots are left in build/browser
	$(RUNNER) -extra ./tests/browser

# The installation mostly waits for the network and the disk, so the compiler works beside it.
test: ## install what is missing, and run go vet and the quick tier of all tests
	$(MAKE) -j2 packages vet
	$(RUNNER)

test-extra: packages analyze ## run more of CI: the other linters, the race detector, Linux guests, the browser and S3
	$(RUNNER) -extra

test-image: packages image ## build the appliance, boot it under UEFI with only a screen, and set it up in the browser; needs root
	WEIR_REQUIRE_TOOLS=1 $(GO) test -count=1 -v -timeout 30m ./tests/image -run '^TestSetupUnderUEFI$$' -image=$(abspath $(IMAGE))

test-full: next-clients ## run the linters and every test at full length; continues an unfinished run
	$(MAKE) vet analyze
	$(RUNNER) -full -resume

test-vm: build next-clients image ## test dm-multipath, power failures, the shutdown and boot of hosts, the appliance in VMs, the package on a minimal Debian, and KVM
	WEIR_BINARY=$(CURDIR)/bin/weir WEIR_REQUIRE_TOOLS=1 $(GO) test -count=1 -v -timeout 240m ./tests/system \
		-run 'Multipath|PowerLoss|HostGoesOn|RestartsUnderLoad|Appliance|DebianPackage|NextSuiteOverISCSI|ProtectServerUnderFaults' \
		-vm -each-scsi-test -power-rounds=$(POWER_ROUNDS) -goes-on-rounds=$(HOST_ROUNDS) -restarts=$(RESTARTS)
	WEIR_REQUIRE_TOOLS=1 $(GO) test -count=1 -v -timeout 180m ./tests/image -run . -image=$(abspath $(IMAGE))
	WEIR_BINARY=$(CURDIR)/bin/weir WEIR_REQUIRE_TOOLS=1 $(GO) test -count=1 -v -timeout 70m ./tests/packaged -run UnderKVM -kvm
	WEIR_BINARY=$(CURDIR)/bin/weir WEIR_REQUIRE_TOOLS=1 $(GO) test -count=1 -v -timeout 130m ./tests/packaged -run HostSituations -situations .

bench: build packages ## measure the tables of docs/dev/benchmarks.md, or only those of BENCH_JOBS; needs root and an idle computer
	tests/install.sh tests/bench/packages.txt
	$(MAKE) -j1 $(addprefix bench-,$(BENCH_JOBS))

bench-%:
	WEIR_BINARY=$(CURDIR)/bin/weir $(GO) run ./tests/bench -rounds $(BENCH_ROUNDS) $(BENCH_FLAGS) -out docs/dev/benchmarks.md $*

bench-link-speed: BENCH_ROUNDS = 1
bench-link:       BENCH_ROUNDS = 1
bench-databases:  BENCH_FLAGS = -seconds 60 -cell 'default$$|(pages|WAL|btrfs|zstd)$$'
bench-migration:  BENCH_FLAGS = -seconds 80 -cell PostgreSQL
bench-life:       BENCH_FLAGS = -image-mib 512
bench-cells:      BENCH_FLAGS = -seconds 2
bench-pgbench:    BENCH_FLAGS = -seconds 4 -scale 5
bench-pgbench:    BENCH_ROUNDS = 5
bench-journal:    BENCH_FLAGS = -seconds 120 -cell size

model: build ## retrain the built-in model, and evaluate it; needs root
	$(GO) run ./tests/record build/writes
	bin/weir train --writes build/writes/train --judge-writes build/writes/judge --out classify/engine/model.json

learned: ## regenerate the initial compression model for short packs; the output is reproducible
	$(GO) run ./tests/learned

truth: build ## check the five change classes against workloads whose changes are known; needs root
	WEIR_BINARY=$(CURDIR)/bin/weir $(GO) run ./tests/bench truth

wire: build ## only count the bytes on the wire, step by step
	WEIR_BINARY=$(CURDIR)/bin/weir $(GO) run ./tests/bench wire

soak: ## the crash and cluster tests with many rounds, and the long tests with the race detector
	$(RUNNER) -soak ./... -- -test.short=false
	$(RUNNER) -full -run 'Crash|TenGroups|OrderOfWrites|Cluster|Nemesis|AllAddresses|AllNodesMove|^TestPair$$' ./tests/system -- \
		-pair-rounds=$(SOAK_ROUNDS) -rounds=$(SOAK_ROUNDS) -cluster-rounds=$(SOAK_ROUNDS) -nemesis-rounds=$(SOAK_ROUNDS) -group-rounds=$(SOAK_ROUNDS)
	WEIR_SOAK=1 $(GO) test -count=$(SOAK_ROUNDS) -timeout 12h ./raftstore -run ExactlyOnceWalk
	$(GO) test -count=1 -timeout 2h ./raftstore -run TestManyPoints -points 100000
	WEIR_SOAK=1 $(GO) test -count=$$(($(SOAK_ROUNDS) / 10 + 1)) -timeout 12h ./intercept ./raftstore/raftdisk ./raftstore/clone ./raftstore/packs \
		./raftstore/replica -run 'PowerLoss|Kill|NeighboursCrash|ErrorAtEvery|MoveCutOff'

fuzz: ## run each fuzz test briefly, and list those that failed
	tests/fuzz.sh $(FUZZ_TIME) $(FUZZ_PACKAGES)

clean: ## remove what was built
	rm -rf bin build
