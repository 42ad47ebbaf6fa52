# Barnabas: two commands need Go and make alone: run and test.

GO        ?= go
DATA      ?= ./barnabas-data
DIST      ?= dist
LISTEN    ?= 127.0.0.1:9092
FUZZTIME  ?= 10s
COUNT     ?= 1
DAYS      ?= 30
SOAK      ?= 10m
BYTES     ?= 1e9
PKG       ?= ./...
REPORT     = bin/testreport
# Tests hold locks to their order: see internal/lib/lockorder.
TEST       = $(GO) test -json -tags ranked -timeout 40m
# The tag "integration" selects the tests that need more than Go: Java, Node, Python, kcat, Prometheus, root.
ALL_TAGS   = -tags ranked,integration
# Tests that start brokers and foreign clients: one package after the other.
BLACK_BOX  = $(GO) build -tags ranked -o bin/barnabas-ranked ./cmd/barnabas && cd tests && $(TEST) $(ALL_TAGS) -count 1 -p 1
SLOW       = BARNABAS_ROUNDS=500 BARNABAS_SLOW=1
FAILED     = || echo "FAIL: go test"
# Each has its own dependencies, so that nobody links what they do not use.
OBSERVERS  = observe/metrics observe/traces
MODULES    = . tools tests $(OBSERVERS)

.PHONY: help run build static release test test-all test-unit test-clients tidy golden actionlint check vet cross staticcheck fmt lint race bench bench-go bench-kafka fuzz \
	test-worlds test-slow test-later test-cluster cluster soak record-kafka generate clean barnabas

help:
	@echo 'make run           build ./barnabas and start one broker on $(LISTEN), data in $(DATA)'
	@echo 'make cluster       build ./barnabas and start three nodes on this machine'
	@echo 'make static        build ./barnabas without a C library, for any Linux'
	@echo 'make release       build what people install into $(DIST): archives, packages, images, checksums'
	@echo 'make test          the quick tests; they need only Go'
	@echo 'make test-all      every test, with all seeds; needs root and the packages that .ci/run installs'
	@echo 'make golden        regenerate golden files and generated pages'
	@echo 'make check         what a commit has to pass: vet (here and for other systems), staticcheck, gofumpt, lint, tests, race detector'
	@echo 'make bench         what a broker costs, beside what this machine can do at best'
	@echo 'make bench-go      benchmarks of the hot paths (PKG=./record COUNT=10)'
	@echo 'make bench-kafka   the same work done by Barnabas and by Apache Kafka; needs Java and Maven'
	@echo 'make fuzz          every fuzz target for $(FUZZTIME) (FUZZTIME=1m PKG=./wire)'
	@echo 'make test-worlds   the seeded tests with many more seeds'
	@echo 'make test-slow     the black-box tests with many more rounds'
	@echo 'make test-cluster  clusters of real processes, harmed a hundred times; needs root'
	@echo 'make soak          the same for SOAK=$(SOAK) each'
	@echo 'make test-later    run every test as if it were $(DAYS) days later; needs libfaketime'
	@echo 'make record-kafka  record the answers of a real Apache Kafka anew; needs Java and Maven'
	@echo 'make generate      write generated code anew; needs Java and Maven'
	@echo 'make clean         remove what was built; data stays'

# Binaries

build: barnabas

barnabas:
	@$(GO) build -o barnabas ./cmd/barnabas

# One file without a C library, for any Linux and for an empty container.
static:
	@CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w' -o barnabas ./cmd/barnabas

# What people install, from a tag: archives, packages, images, checksums.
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

# Tests

# One report at the end names every test that was not run.
test: $(REPORT)
	@{ $(TEST) ./... $(FAILED); \
	for m in tools $(OBSERVERS); do (cd $$m && $(TEST) ./...) $(FAILED); done; \
	($(BLACK_BOX) ./smoke) $(FAILED); } 2>&1 | $(REPORT)

test-all:
	@BARNABAS_WORLDS=1 $(MAKE) test
	@$(MAKE) test-clients

test-unit: $(REPORT)
	@{ $(TEST) $(PKG) $(FAILED); } 2>&1 | $(REPORT)

test-clients: $(REPORT)
	@{ ($(BLACK_BOX) $$($(GO) list $(ALL_TAGS) ./... | grep -v /smoke$$)) $(FAILED); } 2>&1 | $(REPORT)

test-worlds: $(REPORT)
	@{ BARNABAS_WORLDS=100 $(TEST) -timeout 60m -count 1 $(PKG) $(FAILED); } 2>&1 | $(REPORT) BARNABAS_WORLDS=100

test-slow: $(REPORT)
	@{ (export $(SLOW); $(BLACK_BOX) -timeout 120m -count 1 ./...) $(FAILED); } 2>&1 | $(REPORT) $(SLOW)

test-cluster: $(REPORT)
	@{ ($(BLACK_BOX) ./cluster) $(FAILED); } 2>&1 | $(REPORT)

soak:
	@cd tests && BARNABAS_SOAK=$(SOAK) $(GO) test $(ALL_TAGS) -count 1 -timeout 0 -v ./cluster

# No test may depend on the day on which it runs.
test-later: $(REPORT)
	@tools/later $(DAYS) $(MAKE) test-all

# Tests of settings start whole brokers by the hundred, one after the other: no
# race is in them that other tests do not have. Each test
# program has one processor: with more, timers in virtual time can crash the detector
# itself (golang/go#78156). It finds races by order, not by chance. Nor does it need the second
# that it waits at each exit, of which tests of commands have hundreds. Package raft has no
# goroutine, and would take minutes.
race: $(REPORT)
	@{ $(TEST) -race -parallel 2 -exec 'env GOMAXPROCS=1 GORACE=atexit_sleep_ms=0' -skip 'Settings$$' \
		$$($(GO) list $(PKG) | grep -v /internal/kraft/raft$$) $(FAILED); } 2>&1 | $(REPORT) -race

# Rules

check: vet cross staticcheck fmt tidy test race

vet:
	@for m in $(MODULES); do (cd $$m && $(GO) vet -tags integration ./...) || exit 1; done

# What other systems build differently.
cross:
	@for t in darwin/arm64 freebsd/amd64 linux/arm64; do GOOS=$${t%/*} GOARCH=$${t#*/} CGO_ENABLED=0 $(GO) vet ./... || exit 1; done
	@GOOS=windows CGO_ENABLED=0 $(GO) vet ./cmd/barnabas

staticcheck: bin/staticcheck
	@for m in $(MODULES); do (cd $$m && $(CURDIR)/bin/staticcheck -tags integration ./...) || exit 1; done

# Tables of settings have two lines a row; gofumpt would make four.
fmt: bin/gofumpt
	@out=$$(git ls-files -co --exclude-standard '*.go' | grep -v -e _gen.go -e 'internal/config/.*_keys' | xargs bin/gofumpt -l); \
	if [ -n "$$out" ]; then echo "bin/gofumpt -w would change:"; echo "$$out"; exit 1; fi

lint:
	@$(GO) test ./internal/test/lint

tidy:
	@for m in $(MODULES) tools/release; do (cd $$m && $(GO) mod tidy -diff) || exit 1; done

actionlint:
	@$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7

# The packages whose tests have the flag -rewrite.
golden:
	@$(GO) test $$(git grep -l 'flag.Bool("rewrite"' -- '*_test.go' ':!tests' ':!tools' | xargs -n 1 dirname | sort -u | sed 's|^|./|') -rewrite

# Long runs

bench: barnabas
	@cd tests && $(GO) run ./bench
	@cd tests && BARNABAS_TEST_BINARY=$(CURDIR)/barnabas $(GO) test -tags integration ./growth -count 1 -timeout 2h -measure

bench-kafka: barnabas
	@cd tests && $(GO) run ./bench -kafka

bench-go:
	@$(GO) test -run '^$$' -bench . -benchmem -count $(COUNT) $(PKG)

fuzz:
	@for p in $$($(GO) list $(PKG)); do \
		for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
			$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) $$p || exit 1; \
		done; \
	done

# Made from Apache Kafka

record-kafka:
	@cd tests && $(GO) test -tags integration ./differential -record -count 1 -timeout 30m

generate:
	@$(GO) generate ./...

clean:
	rm -rf barnabas bin dist
	$(GO) clean -testcache
