# The stages of .ci/run. The Makefile's test-all, test-long, lint and check run some of them.

TAGS = $(or $(RANKED_TAGS),ranked)
include Makefile

# These packages measure rates, have short timeouts or starve their nodes, so they cannot share the machine with others.
ALONE   = smoke faults/cluster faults/passing faults/busy faults/overload faults/hostile faults/txn compat/quota clients/console
# The others mostly wait, so they overlap. These start first, because they take the longest.
LONGEST = compat/released compat/access deploy/manual clients/thirdparty compat/mixed compat/formats
# A range of seeds that no earlier run has used.
newSeeds = $(shell now=$$(date +%s); echo $${now}0001-$${now}$(1))

.PHONY: test-rest test-simulated test-tools test-alone test-overlapping long-combinations long-twins long-model long-mutants long-worlds long-rounds long-releases \
	race-build race-simulated race-rest conventions types vet cross staticcheck fmt tidy actionlint govulncheck

# The two halves of test, with the slow tests and without sampling. The second runs in virtual time, so CI can run it beside other tests.
test-rest: TEST_PKG = $(call except,$(SIMULATED))
test-rest: TEST_ARGS = -skip '$(call marked,thorough)'
test-rest: SAMPLED =
test-rest: SHORT =
test-rest: test

test-simulated: $(REPORT)
	@{ $(TEST) -skip '$(call marked,thorough)' $(SIMULATED) $(FAILED); \
	BARNABAS_WORLDS=1 $(TEST) -run '$(call marked,thorough)' $(SIMULATED) ./internal/kraft/election $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=1

test-tools: $(REPORT)
	@{ (cd tools && $(TEST) ./...) $(FAILED); } 2>&1 | $(REPORT)

test-alone: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) $(ALONE:%=./%)) $(FAILED); } 2>&1 | $(REPORT)

test-overlapping: PKG = $(ALL_TAGS) ./...
test-overlapping: $(REPORT) bin/go.work
	@{ ($(BLACK_BOX) -p 4 $(LONGEST:%=./%) $(call except,$(addprefix tests/,$(ALONE) $(LONGEST)))) $(FAILED); } 2>&1 | $(REPORT)

# The parts of test-long

long-combinations: SEEDED = TestCombinations
long-combinations: SEEDS = $(call newSeeds,2000)
long-twins: SEEDED = TestTwins
long-twins: SEEDS = $(call newSeeds,1000)
long-combinations long-twins:
	@$(STAGES) repeat RUN=$(SEEDED) SEED=$(SEEDS) TWICE=100

long-model: $(REPORT)
	@{ $(TEST) -timeout 0 ./internal/kraft/election -run '^TestModel$$' -bound 1,3,1,0 $(FAILED); } 2>&1 | $(REPORT)

# The state machines that decide about records, leaders and rights. The skipped tests turn off rules themselves, or are too
# long to run for each mutant. The order of a map can let a mutant through, so the score need not be 100%.
MUTATED = security/acl replication/isr storage/producerstate kraft/nodehealth kraft/election kraft/controller kraft/raft \
	membership/serving coordinator/txn coordinator/txn/late storage/commitlog/gaps dafka/bridgestate dafka/rfc46 handling
MUTATE_FLAGS_kraft/controller = -only '^(acls|alterpartition|brokerchanges|elections|failover|handover|liveness|logreports|partitionupdate|restartloss|storage|verdicts)\.go'
MUTATE_WITH_kraft/nodehealth  = internal/kraft/controller
# The limit is what the package's own tests catch. Each seed of a fuzz target would be a process for each mutant.
MUTATE_FLAGS_dafka/rfc46      = -min 74 -skip '^Fuzz.*/'
MUTATE_WITH_dafka/rfc46       = internal/dafka/simulation
long-mutants:
	@cd tools && $(GO) build -o ../bin/ ./mutate
	@status=0; $(foreach p,$(MUTATED),bin/mutate -min 99 -skip 'IsNeeded|WithoutEach|Week|Month' \
		$(MUTATE_FLAGS_$p) internal/$p $(MUTATE_WITH_$p) || status=1;) exit $$status

long-worlds: $(REPORT)
	@{ BARNABAS_WORLDS=3 $(TEST) -count 1 $(SIMULATED) ./... $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=3

long-rounds: $(REPORT) bin/go.work
	@{ (export BARNABAS_ROUNDS=50; $(BLACK_BOX) -run '^Test(AckedRecordsSurviveKill|ExactlyOnce|FaultsOn)' \
		./faults/crash ./faults/txn ./faults/cluster) $(FAILED); } 2>&1 | $(REPORT) BARNABAS_ROUNDS=50

# Upgrades with each layout of listeners, twenty schedules of faults on this release and the previous one, and pauses with further clients.
long-releases: $(REPORT) bin/go.work
	@{ (export BARNABAS_WORLDS=1; $(BLACK_BOX) -skip '^$$' -timeout 4h -run '$(call marked,nightly)' \
		./compat/released ./compat/access ./clients/thirdparty) $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=1

# The race detector finds races by ordering, not by chance, so one seed and one processor are enough. With more
# processors, virtual-time timers can crash the detector (golang/go#78156). The detector's one-second sleep at exit is
# turned off, because the command tests start hundreds of processes.
RACE_OMIT = $(SEQUENTIAL) $(RACE_SERIAL)
# The tests of these packages compute on one goroutine, or count work. Only test-long runs them under the detector.
RACE_SERIAL = internal/config internal/test/agedconsole \
	$(addprefix internal/schema/,connectjson jsonschema protocodec protoschema registry serde) \
	$(addprefix internal/ops/records/,changeevent jqfilter recordfield recordfile recordview table)
RACE_PKG  = $(call except,$(RACE_OMIT))
# Tests of whole brokers spend most of their time in the same housekeeping, and all of them take an hour under the detector. So in
# these packages and the simulations, only test-long runs more than a sample.
RACE_SAMPLED = ./internal/test/incident ./internal/test/httpapi ./internal/cli ./internal/cli/recordcmd ./internal/test/client ./internal/broker \
	./internal/test/mirrorcommands
RACE_SAMPLE  = $(call marked,race)
RACE_TEST    = BARNABAS_SEED=$${BARNABAS_SEED:-1} $(TEST) -race -p 3 -parallel 2 -exec 'env GOMAXPROCS=1 GORACE=atexit_sleep_ms=0 $(TIMED)' \
	$(SHORT) -skip '$(call marked,norace)'

# These builds share nothing with the others, so they keep the C library's resolver, which "go build" links by default.
race-build race-simulated race-rest: TAGS = ranked

race-build:
	@$(GO) list -race -tags $(TAGS) -export -test -f '{{""}}' $(RACE_PKG)

race-simulated: SHORT =
race-simulated: $(REPORT)
	@{ $(RACE_TEST) -run '$(RACE_SAMPLE)' $(SIMULATED) $(FAILED); } 2>&1 | $(REPORT) -race

# This takes the longest, so it starts first.
race-rest: PKG = ./internal/replication/replicas ./...
race-rest: RACE_OMIT += $(SIMULATED) $(RACE_SAMPLED)
race-rest: $(REPORT)
	@{ $(RACE_TEST) -run '$(RACE_SAMPLE)' $(RACE_SAMPLED) $(FAILED); $(RACE_TEST) $(RACE_PKG) $(FAILED); } 2>&1 | $(REPORT) -race $(SHORT)

# Checks

# Each tool is built alone, so that the first check does not wait for the others.
bin/staticcheck: TOOL = honnef.co/go/tools/cmd/staticcheck
bin/gofumpt: TOOL = mvdan.cc/gofumpt
bin/crosscheck: TOOL = ./crosscheck
bin/crosscheck: $(wildcard tools/crosscheck/*.go)
bin/staticcheck bin/gofumpt bin/crosscheck: tools/go.mod
	@cd tools && $(GO) build -o ../$@ $(TOOL)
	@touch $@

conventions: $(REPORT)
	@{ $(TEST) ./internal/test/lint $(FAILED); } 2>&1 | $(REPORT)

# This finds the compiler's errors in all code, tests too, in a fraction of the compiler's time. It leaves the few tests with cgo to vet.
types: CHECK_TYPES = GOGC=300 GOFLAGS=-tags=integration,platforms,race,$(TAGS) "$(CURDIR)/bin/crosscheck" linux/amd64
types: bin/crosscheck bin/go.work
	@$(SHARED) $(CHECK_TYPES) $(WORKSPACE:%=./%/...)
	@cd tools && $(CHECK_TYPES) ./...
	@cd tools/release && $(CHECK_TYPES) ./...

vet: bin/go.work
	@$(SHARED) $(GO) vet $(ALL_TAGS),platforms $(WORKSPACE:%=./%/...)
	@cd tools && $(GO) vet $(ALL_TAGS) ./...

# Files that only other systems build, or only a build without tags.
cross: bin/crosscheck bin/go.work
	@$(SHARED) GOGC=300 bin/crosscheck "darwin/arm64 freebsd/amd64 linux/arm64" ./... ./tests/bench
	@bin/crosscheck windows/amd64 ./cmd/barnabas

staticcheck: bin/staticcheck bin/go.work
	@$(SHARED) GOGC=300 GOMEMLIMIT=6GiB bin/staticcheck $(ALL_TAGS),platforms $(WORKSPACE:%=./%/...)
	@cd tools && ../bin/staticcheck $(ALL_TAGS) ./...

fmt: bin/gofumpt
	@out=$$(find . \( -name .git -o -name node_modules -o -path ./bin \) -prune -o -name '*.go' ! -name '*_gen.go' -exec bin/gofumpt -l {} +) || exit 1; \
	if [ -n "$$out" ]; then echo "bin/gofumpt -w would change:"; echo "$$out"; exit 1; fi

tidy:
	@for m in $(WORKSPACE) tools tools/release; do (cd $$m && $(GO) mod tidy -diff) || { echo "Run: go -C $$m mod tidy"; exit 1; }; done

actionlint:
	@$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7

govulncheck: bin/go.work
	@GOBIN="$(CURDIR)/bin" $(GO) install golang.org/x/vuln/cmd/govulncheck@v1.11.0
	@$(SHARED) bin/govulncheck ./... $(OBSERVERS:%=./%/...)
