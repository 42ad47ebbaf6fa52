# Barnabas: two commands need Go and make alone: run and test.

GO        ?= go
DATA      ?= ./barnabas-data
DIST      ?= dist
LISTEN    ?= 127.0.0.1:9092
FUZZTIME  ?= 10s
COUNT     ?= 1
DAYS      ?= 30
SOAK      ?= 10m
RUNS      ?= 50
BUSY      ?= $(shell getconf _NPROCESSORS_ONLN)
CASES     ?= 1-2000
JOBS      ?= 1
WORLDS    ?= 100
SEEDS     ?= $(shell now=$$(date +%s); echo $${now}0001-$${now}$(NEW_SEEDS))
NEW_SEEDS  = 2000
BYTES     ?= 1e9
PKG       ?= ./...
MODULE     = github.com/barnabas-log/barnabas
REPORT     = bin/testreport
# The tag "ranked" checks the lock order: see internal/lib/lockorder. Vet has its own target. Without garbage
# collections, the compiler needs about a quarter less CPU.
TEST       = $(GO) test -json -tags ranked -vet off -toolexec 'env GOGC=off GOMEMLIMIT=1500MiB' -timeout 70m
SLOW_TESTS = ^($(shell grep ^Test internal/test/slow.txt | paste -s -d '|' -))$$
# The tag "integration" selects the tests that need more than Go: Java, Node, Python, kcat, Prometheus, root.
ALL_TAGS   = -tags ranked,integration
# Tests that start brokers and other clients, by default one package at a time.
BLACK_BOX  = export $(SHARED) && $(GO) build -tags ranked -o bin/barnabas-ranked ./cmd/barnabas && cd tests && $(TEST) $(ALL_TAGS) -count 1 -p 1
# These packages measure rates, have short timeouts or starve their nodes, so they cannot share the machine with others.
ALONE      = faults/cluster faults/passing faults/busy faults/overload faults/hostile faults/txn compat/quota clients/console
# The others mostly wait, so they overlap. These start first, because they take the longest.
LONGEST    = compat/released compat/access deploy/kubernetes deploy/manual clients/thirdparty compat/mixed compat/formats
SLOW       = BARNABAS_ROUNDS=500 BARNABAS_SLOW=1
FAILED     = || echo "FAIL: go test"
# These are separate modules, so that only the programs that use them get their dependencies.
OBSERVERS  = observe/metrics observe/traces
# In a workspace, these modules share what is compiled and analyzed of the root module. Otherwise each repeats that work.
WORKSPACE  = . tests examples $(OBSERVERS)
SHARED     = GOWORK="$(CURDIR)/bin/go.work"
MODULES    = $(WORKSPACE) tools
# These tests are long and use one core, so they start first.
SIMULATED  = ./internal/test/simulation ./internal/test/mirroring ./internal/test/sweep
# CI runs these checks for lost records with all their seeds and bounds. Other tests get those only in test-long.
THOROUGH   = ^Test(Combinations|Twins|Sweep|Model)$$
# Tests of state machines start no goroutines, so the race detector has nothing to find in them.
MACHINES   = $(shell grep -v '^\#' internal/test/lint/layers.txt | grep -o '[^ ]*\*' | tr -d '*')
# The packages of PKG, except for the given directories.
except     = $$($(GO) list $(PKG) | grep -v -x $(addprefix -e $(MODULE)/,$(1:./%=%)))

# Releases need -trimpath, and debug information costs a fifth of the compiler's time. Using the same flags everywhere
# lets all targets share one build cache. For a debugger, use "go build".
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=$(MODULE)/...=-dwarf=false -ldflags=-w

.PHONY: help run build static release test test-all test-unit test-clients tidy golden actionlint check vet cross staticcheck fmt lint race race-build race-simulated race-rest bench bench-compare bench-degraded bench-overload bench-go bench-kafka fuzz \
	test-simulated test-rest test-alone test-overlapping test-rounds test-long test-combinations test-twins test-model govulncheck \
	test-worlds test-slow test-stress test-later test-cluster test-images test-pairs cluster soak sweep record-kafka generate clean barnabas

help:
	@echo 'make run           build ./barnabas and start one broker on $(LISTEN), data in $(DATA)'
	@echo 'make cluster       build ./barnabas and start three nodes on this machine'
	@echo 'make static        build ./barnabas without a C library, for any Linux'
	@echo 'make release       build archives, packages, images and checksums in $(DIST)'
	@echo 'make test          the quick tests; they need only Go'
	@echo 'make test-all      every test; needs root and the packages that .ci/run installs'
	@echo 'make test-long     more seeds and rounds, larger models, and all simulations under the race detector; needs only Go'
	@echo 'make test-combinations  simulated moves under random features and faults, for 2,000 new seeds or SEEDS=N-M'
	@echo 'make test-twins    simulated faults with node health and without it, for 1,000 new seeds or SEEDS=N-M'
	@echo 'make govulncheck   look for known vulnerabilities; needs the internet'
	@echo 'make golden        regenerate golden files and generated pages'
	@echo 'make check         what a commit has to pass: vet (here and for other systems), staticcheck, gofumpt, lint, tests, race detector'
	@echo 'make bench         measure a broker against the limits of this machine'
	@echo 'make bench-compare run the headline loads on this tree and on the previous release in turn; half of them need root'
	@echo 'make bench-degraded  measure a cluster with a slow or half-reachable node (PARTITIONS=10000 FLAGS=-kafka); needs root'
	@echo 'make bench-overload  measure nodes that thousands of clients overload, on one core (FLAGS=-kafka); needs root'
	@echo 'make bench-go      benchmarks of the hot paths (PKG=./record COUNT=10)'
	@echo 'make bench-kafka   run the same loads on Barnabas and Apache Kafka; needs Java and Maven'
	@echo 'make fuzz          every fuzz target for $(FUZZTIME) (FUZZTIME=1m PKG=./wire)'
	@echo 'make test-worlds   the seeded tests with many more seeds'
	@echo 'make test-slow     the black-box tests with many more rounds'
	@echo 'make test-stress   the tests that need only Go and start goroutines, RUNS=$(RUNS) times in random order beside BUSY=$(BUSY) busy loops'
	@echo 'make test-cluster  fault injection on clusters of real processes; needs root'
	@echo 'make soak          the same for SOAK=$(SOAK) each'
	@echo 'make test-images   run the images of make release in namespaces; needs root'
	@echo 'make test-pairs    buggy and correct applications under injected faults, 100 runs each; needs Java and Python'
	@echo 'make sweep         damage one file of a simulated cluster in each of CASES=$(CASES)'
	@echo 'make test-later    run every test as if it were $(DAYS) days later; needs libfaketime'
	@echo 'make record-kafka  record the responses of a real Apache Kafka again; needs Java and Maven'
	@echo 'make generate      regenerate the protocol code; needs Java and Maven'
	@echo 'make clean         remove build output, but no data'

# Binaries

build: barnabas

barnabas:
	@test -e barnabas || echo 'Compiling ./barnabas. The first build takes a few minutes.' >&2
	@$(GO) build -o barnabas ./cmd/barnabas

# A static binary, for any Linux and for a scratch container.
static:
	@CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w' -o barnabas ./cmd/barnabas

release:
	@cd tools/release && $(GO) run . -top $(CURDIR) -out $(abspath $(DIST)) $(if $(SYSTEMS),-systems "$(SYSTEMS)")

run: barnabas
	@exec ./barnabas serve --data-dir $(DATA) --listen $(LISTEN)

cluster: barnabas
	@exec ./barnabas dev cluster -n 3

$(REPORT): $(wildcard tools/testreport/*.go)
	@cd tools && $(GO) build -o ../$@ ./testreport

bin/staticcheck bin/gofumpt: tools/go.mod
	@cd tools && $(GO) build -o ../bin/ honnef.co/go/tools/cmd/staticcheck mvdan.cc/gofumpt
	@touch bin/staticcheck bin/gofumpt

bin/go.work: $(WORKSPACE:%=%/go.mod)
	@mkdir -p bin && rm -f $@ && cd bin && $(SHARED) $(GO) work init $(WORKSPACE:%=../%)

# Tests

TEST_PKG  = $(SIMULATED) ./...
TEST_SKIP = $(SLOW_TESTS)

# One report at the end names every test that skipped itself.
test: $(REPORT) bin/go.work
	@{ $(TEST) -p 4 -skip '$(TEST_SKIP)' $(TEST_PKG) $(FAILED); \
	$(SHARED) $(TEST) $(OBSERVERS:%=./%/...) $(FAILED); \
	(cd tools && $(TEST) ./...) $(FAILED); \
	($(BLACK_BOX) ./smoke) $(FAILED); } 2>&1 | $(REPORT)

test-all:
	@$(MAKE) test-rest
	@$(MAKE) test-simulated
	@$(MAKE) test-clients

# The two halves of test, with the slow tests. The first runs in virtual time, so CI can run it beside other tests.
# It has the election model too.
test-simulated: $(REPORT)
	@{ $(TEST) -skip '$(THOROUGH)' $(SIMULATED) $(FAILED); \
	BARNABAS_WORLDS=1 $(TEST) -run '$(THOROUGH)' $(SIMULATED) ./internal/kraft/election $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=1

test-rest: TEST_PKG = $(call except,$(SIMULATED))
test-rest: TEST_SKIP = ^TestModel$$
test-rest: test

test-long:
	@$(MAKE) -k test-combinations test-twins test-model test-worlds test-rounds race-simulated WORLDS=3 RACE_SAMPLE=.

test-rounds: $(REPORT) bin/go.work
	@{ (export BARNABAS_ROUNDS=50; $(BLACK_BOX) -run '^Test(AckedRecordsSurviveKill|ExactlyOnce)' ./faults/crash ./faults/txn) $(FAILED); } 2>&1 | $(REPORT) BARNABAS_ROUNDS=50

test-combinations: SEEDED = TestCombinations
test-twins: SEEDED = TestTwins
test-twins: NEW_SEEDS = 1000
test-combinations test-twins: $(REPORT)
	@seeds=$(SEEDS); echo "seeds $$seeds"; \
	{ BARNABAS_SEED=$$seeds $(TEST) -timeout 0 -count 1 -run '^$(SEEDED)$$' ./internal/test/simulation $(FAILED); } 2>&1 | $(REPORT) BARNABAS_SEED=$$seeds

test-model: $(REPORT)
	@{ $(TEST) -timeout 0 ./internal/kraft/election -run '^TestModel$$' -bound 1,3,1,0 $(FAILED); } 2>&1 | $(REPORT)

test-unit: $(REPORT)
	@{ $(TEST) $(PKG) $(FAILED); } 2>&1 | $(REPORT)

test-clients:
	@$(MAKE) -k -j 1 test-alone test-overlapping

test-alone: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) $(ALONE:%=./%)) $(FAILED); } 2>&1 | $(REPORT)

test-overlapping: PKG = $(ALL_TAGS) ./...
test-overlapping: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) -p 4 $(LONGEST:%=./%) $(call except,$(addprefix tests/,smoke $(ALONE) $(LONGEST)))) $(FAILED); } 2>&1 | $(REPORT)

test-worlds: PKG = $(SIMULATED) ./...
test-worlds: $(REPORT)
	@{ BARNABAS_WORLDS=$(WORLDS) $(TEST) -timeout 60m -count 1 $(PKG) $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=$(WORLDS)

test-slow: $(REPORT) bin/go.work
	@{ (export $(SLOW); $(BLACK_BOX) -timeout 120m -count 1 ./...) $(FAILED); } 2>&1 | $(REPORT) $(SLOW)

# State machines are left out, because a seed decides their results. In a simulated cluster, the order of goroutines
# matters too. Each run is a new process with a new order, so a test that panics or hangs costs only that run. A failed
# package prints its order as "-test.shuffle SEED". The busy loops end with the shell that started them. Setting PKG
# leaves out tests/smoke.
test-stress: $(REPORT) bin/go.work
	@packages=$(call except,$(RACE_OMIT)) || exit 1; \
	for i in $$(seq $(BUSY)); do while kill -0 $$$$ 2>/dev/null; do :; done & done; \
	for i in $$(seq $(RUNS)); do \
		$(TEST) -p 4 -count 1 -shuffle on $$packages $(FAILED); \
		$(if $(filter ./...,$(PKG)),($(BLACK_BOX) -shuffle on ./smoke) $(FAILED);) \
	done 2>&1 | $(REPORT)

test-cluster: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) ./faults/cluster) $(FAILED); } 2>&1 | $(REPORT)

test-images: bin/go.work
	@cd tests && $(SHARED) $(GO) test -tags ranked,images -vet off -count 1 -parallel 4 ./deploy/images -dist $(abspath $(DIST)) $(ARGS)

test-pairs: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) -parallel 5 ./clients/faultpairs -run Pairs -runs 100) $(FAILED); } 2>&1 | $(REPORT)

soak:
	@cd tests && BARNABAS_SOAK=$(SOAK) $(GO) test $(ALL_TAGS) -count 1 -timeout 0 -v ./faults/cluster

sweep:
	@$(GO) test -vet off -count 1 -timeout 0 -v -run '^TestSweep$$' ./internal/test/sweep -cases $(CASES) -jobs $(JOBS)

# No test may depend on the day on which it runs.
test-later: $(REPORT)
	@tools/later $(DAYS) $(MAKE) test-all

# The race detector finds races by ordering, not by chance, so one seed and one processor are enough. With more
# processors, virtual-time timers can crash the detector (golang/go#78156). The tests of settings start hundreds of
# brokers in sequence, and cover no concurrency that other tests do not. The detector's one-second sleep at exit is
# turned off, because the command tests start hundreds of processes.
RACE_OMIT = $(MACHINES) internal/test/lint
RACE_PKG  = $(call except,$(RACE_OMIT))
# Under the detector all simulations take half an hour, so only test-long runs more than these.
RACE_SAMPLE = Combinations|RandomFaults|UnderFaults|AreAtomic|SurvivesCrashes|AllNodesStartAtOnce|RepairsDataLoss|RestoredStateIs|TestSweep|$(MIRROR_SAMPLE)
MIRROR_SAMPLE = CrashesOnBothSides|AgainstAModel|FailoverAndFailback|EveryReplicaIsReconciled|VerifyPasses
# These tests try every input or a huge one from a single goroutine, which takes minutes under the detector.
EVERY_INPUT = CrashAtEveryOperation|AnyFlippedBit|AgreesWithFullScan|IndependentOfWindowBoundaries|DamagedStoresAreRejected|HasValidExamples
HUGE_INPUT  = BombsCostAWindow|BombsAreBounded|StreamsLargeBatches|ZstdWithLargeWindow|FieldsInLargeBatches|$(HUGE_SCHEMA)
HUGE_SCHEMA = LargeOrdinaryValuesAreConverted|ValuesThatExpandAreRejected|DynamicScopesAreBounded

race-build:
	@$(GO) list -race -tags ranked -export -test -f '{{""}}' $(RACE_PKG)

race: race-rest race-simulated

race-simulated: PKG = $(SIMULATED)
race-simulated: RACE_RUN = -run '$(RACE_SAMPLE)'
# These take the longest, so they start first.
race-rest: PKG = ./internal/test/httpapi ./internal/replication/replicas ./...
race-rest: RACE_OMIT += $(SIMULATED)
race-simulated race-rest: $(REPORT)
	@{ BARNABAS_SEED=$${BARNABAS_SEED:-1} $(TEST) -timeout 70m -race -p 3 -parallel 2 -exec 'env GOMAXPROCS=1 GORACE=atexit_sleep_ms=0' \
		$(RACE_RUN) -skip '(Settings|$(EVERY_INPUT)|$(HUGE_INPUT))$$' $(RACE_PKG) $(FAILED); } 2>&1 | $(REPORT) -race

# Checks

check: vet cross staticcheck fmt tidy test race

vet: bin/go.work
	@$(SHARED) $(GO) vet $(ALL_TAGS),images $(WORKSPACE:%=./%/...)
	@cd tools && $(GO) vet $(ALL_TAGS) ./...

# Files that only other systems build.
cross:
	@cd tools && $(GO) build -o ../bin/ ./crosscheck
	@GOGC=300 bin/crosscheck "darwin/arm64 freebsd/amd64 linux/arm64" ./...
	@bin/crosscheck windows/amd64 ./cmd/barnabas

staticcheck: bin/staticcheck bin/go.work
	@$(SHARED) bin/staticcheck $(ALL_TAGS),images $(WORKSPACE:%=./%/...)
	@cd tools && ../bin/staticcheck $(ALL_TAGS) ./...

# The tables of settings have two lines per row, which gofumpt would spread over four.
fmt: bin/gofumpt
	@out=$$(git ls-files -co --exclude-standard '*.go' | grep -v -e _gen.go -e 'internal/config/.*_keys' | xargs bin/gofumpt -l); \
	if [ -n "$$out" ]; then echo "bin/gofumpt -w would change:"; echo "$$out"; exit 1; fi

lint:
	@$(GO) test ./internal/test/lint

tidy:
	@for m in $(MODULES) tools/release; do (cd $$m && $(GO) mod tidy -diff) || exit 1; done

actionlint:
	@$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7

govulncheck: bin/go.work
	@GOBIN="$(CURDIR)/bin" $(GO) install golang.org/x/vuln/cmd/govulncheck@v1.11.0
	@$(SHARED) bin/govulncheck ./... $(OBSERVERS:%=./%/...)

# The packages whose tests have the flag -rewrite.
golden:
	@$(GO) test $$(git grep -l 'flag.Bool("rewrite"' -- '*_test.go' ':!tests' ':!tools' | xargs -n 1 dirname | sort -u | sed 's|^|./|') -rewrite

# Long runs

bench: barnabas
	@cd tests && $(GO) run ./bench
	@cd tests && BARNABAS_TEST_BINARY=$(CURDIR)/barnabas $(GO) test -tags integration ./faults/growth -count 1 -timeout 2h -measure

# AGAINST is a commit, by default that of the newest release in the changelog.
AGAINST ?= $(shell sed -n 's/^## .*(commit \([0-9a-f]*\)).*/\1/p' CHANGELOG.md | head -n 1)

bin/release-%:
	@rm -rf $@.src && mkdir -p $@.src && git archive $* | tar -x -C $@.src
	@cd $@.src && GOWORK=off $(GO) build -buildvcs=false -o $(CURDIR)/$@ ./cmd/barnabas
	@rm -rf $@.src

bench-compare: barnabas bin/release-$(AGAINST)
	@cd tests && $(GO) run ./bench -against ../bin/release-$(AGAINST) -scale 0.25
	@if [ "$$(id -u)" != 0 ]; then echo 'Not run: the loads on emulated cloud volumes, which need root.'; else \
		cd tests && $(GO) run ./bench -against ../bin/release-$(AGAINST) -scale 0.5 -cloud ext4 \
		-only '^(default|against)\.(few|backfill|backfill_alone|bulk|rebuild|small|small_few|large|compaction)$$' && \
		$(GO) run ./bench -against ../bin/release-$(AGAINST) -cloud xfs -fast -stretch 80 \
		-only '^(default|against)\.(few|bulk_wide|rebuild|wide)$$'; fi

PARTITIONS ?= 12
bench-degraded: barnabas
	@cd tests && $(GO) run ./bench -degraded $(PARTITIONS) $(FLAGS)

bench-overload: barnabas bin/release-$(AGAINST)
	@cd tests && $(GO) run -exec 'taskset -c 0' ./bench -overload -against ../bin/release-$(AGAINST) $(FLAGS)

bench-kafka: barnabas
	@cd tests && $(GO) run ./bench -kafka
	@cd tests && $(GO) run ./bench -kafka -production

bench-go:
	@$(GO) test -run '^$$' -bench . -benchmem -count $(COUNT) $(PKG)

fuzz:
	@for p in $$($(GO) list $(PKG)); do \
		for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
			$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) $$p || exit 1; \
		done; \
	done

# Generated from Apache Kafka

record-kafka:
	@cd tests && $(GO) test -tags integration ./compat/access ./compat/differential ./compat/kafkatools -record -count 1 -timeout 30m

generate:
	@$(GO) generate ./...

clean:
	rm -rf barnabas bin dist
	$(GO) clean -testcache
