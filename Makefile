# Meson and the scripts do the work. Each target first installs the Debian packages that it lacks, with sudo unless run as root.
#
#   make           build/nixie, the tests and the benchmarks
#   make optimized build-optimized/nixie with the package's optimization, and the benchmarks
#   make run       builds, starts the server on ./data
#   make test      the quick suite; the last line is "N passed, N failed"
#   make test-all  every test: also sanitizers, linters, a browser, Kafka, packaging, third-party clients and older releases
#   make release-check  the same steps, except those that have passed on the same inputs; MINUTES=n bounds the run
#   make release-status  the table of those steps
#   make analyze   the linters on the files that changed since the analyzed commit, which it then advances
#   make explore   searches for faults with new seeds, and then runs make fuzz
#   make drills    the incidents with real consumers; the last line is "N of M cells pass"
#   make conformance  all RabbitMQ clients; PEER=rabbitmq runs them against rabbitmq-server
#   make test-clients  the slow RabbitMQ and Amazon SQS clients
#   make test-cluster  three nodes on a Kafka cluster for ten minutes, while nodes and brokers are killed and frozen
#   make demo      a bug from the alert to the fix, with real webhooks and a killed server
#   make demo-outage  an outage, met by fixed retries and by a breaker
#   make demo-kafka  a Spring Kafka consumer with a bug: causes, redrive, and every record accounted for
#   make bench     throughput, latency, memory and restart beside Redis
#   make docs      the manual as a searchable site: build-docs/index.html
#   make lint      layers, headers, lengths, banned functions, format, static analysis
#   make sim       the simulator with a fresh seed, or with SEED=n
#   make fuzz      every fuzz target for FUZZ_SECONDS (60) each, keeping what it finds in build-fuzz/corpus
#   make asan      build-asan/nixie with AddressSanitizer and UBSan; make tsan: build-tsan/nixie with ThreadSanitizer
#   make format    clang-format over the tree
#   make deb       Debian's package of it: build-deb/nixie.deb, and its symbols in nixie-dbgsym.deb
#   make dist      all files of a release, in build-dist/
#   make install   the package's files by hand, below PREFIX (/usr/local); DESTDIR goes before it
#   make uninstall takes them away again

# The system's tools if it has them, and otherwise those on the PATH.
MESON = $(shell command -v /usr/bin/meson || echo meson)
PYTHON = $(shell command -v /usr/bin/python3 || echo python3)
NINJA = ninja $(NINJA_FLAGS)
# Stack traces have functions and line numbers, but no variables. The package has full debug information.
LINE_TABLES = -Ddebug=false -Dc_args=-g1
# Builds that only tests run.
FOR_TESTS = -Doptimization=1 $(LINE_TABLES)

WERROR ?= false
PREFIX ?= /usr/local
FUZZ_SECONDS ?= 60
ADDRESS ?= 127.0.0.1:8072
DATA ?= data

.PHONY: all program test-programs optimized run test test-all drills conformance test-clients test-cluster demo demo-outage bench lint sim fuzz asan \
	tsan without-amqp fuzz-build asan-quick demo-kafka docs format deb dist install uninstall clean release-check release-status explore \
	analyze
# One verb after the other: what builds has all cores.
.NOTPARALLEL:

all: build/build.ninja
	@$(NINJA) -C build

# Without the tests and benchmarks.
program: build/build.ninja
	@$(NINJA) -C build nixie

# What the tests run: without the benchmarks and the generated man pages.
test-programs: build/build.ninja
	@$(NINJA) -C build test-programs

optimized: build-optimized/build.ninja
	@$(NINJA) -C build-optimized bench-programs

run: program
	@scripts/run $(ADDRESS) $(DATA)

test: needs-quick
	@scripts/test quick_build unit quick contract docs

test-all: needs-conformance
	@scripts/test

release-check: needs-conformance
	@scripts/release_check $(if $(MINUTES),--minutes $(MINUTES))

release-status:
	@scripts/release_check --status

analyze: needs-lint
	@scripts/release_check --analyze

explore: needs-conformance
	@scripts/test build new_seeds
	@$(MAKE) fuzz

drills: needs-conformance program
	@tests/incidents/run

conformance: needs-conformance $(if $(filter rabbitmq,$(PEER)),,all)
	@PEER=$(or $(PEER),nixie) scripts/test amqp clients

test-clients: needs-conformance all
	@scripts/test clients

test-cluster: needs-test all
	@CLUSTER_SECONDS=$(or $(CLUSTER_SECONDS),600) scripts/test cluster

demo: needs-demo program
	@examples/demo/run

demo-outage: needs-demo program
	@examples/demo-outage/run

demo-kafka: needs-demo-kafka program
	@examples/demo-kafka/run

bench: needs-test optimized
	@bench/run

docs: needs-docs
	@/usr/bin/python3 -B -m mkdocs build --strict
	@echo 'To read and search it: python3 -m http.server --bind 127.0.0.1 --directory build-docs'

lint: needs-lint
	@scripts/lint

sim: all
	@build/tests/sim/sim $(if $(SEED),--seed $(SEED))

fuzz: fuzz-build
	@scripts/fuzz $(FUZZ_SECONDS)

asan: build-asan/build.ninja
	@$(NINJA) -C build-asan

asan-quick: build-asan-quick/build.ninja
	@$(NINJA) -C build-asan-quick nixie fuzz-targets

tsan: build-tsan/build.ninja
	@$(NINJA) -C build-tsan nixie

without-amqp: build-without-amqp/build.ninja
	@$(NINJA) -C build-without-amqp nixie

fuzz-build: build-fuzz/build.ninja
	@$(NINJA) -C build-fuzz

NEEDS = $(addprefix needs-,build asan deb dist docs lint fuzz demo demo-kafka quick test conformance release)
.PHONY: $(NEEDS)
$(NEEDS): needs-%:
	@scripts/setup $*

build/build.ninja build-optimized/build.ninja build-tsan/build.ninja build-without-amqp/build.ninja: | needs-build
build-asan/build.ninja build-asan-quick/build.ninja: | needs-asan
build-fuzz/build.ninja: | needs-fuzz

build/build.ninja:
	@$(MESON) setup $(LINE_TABLES) -Doptimization=g -Dhot_lto=true -Dwerror=$(WERROR) build

build-optimized/build.ninja:
	@$(MESON) setup $(LINE_TABLES) -Db_lto=true build-optimized

build-asan/build.ninja:
	@$(MESON) setup $(FOR_TESTS) -Db_sanitize=address,undefined build-asan

# For the gate's short sample, where optimization costs more time than it saves. Undefined behavior traps, and AddressSanitizer prints the
# stack: UBSan's own messages need tables that slow down every start. Checks compile faster as calls than inline.
build-asan-quick/build.ninja:
	@$(MESON) setup -Doptimization=0 -Ddebug=false -Db_sanitize=address,undefined build-asan-quick \
		-Dc_args="-g1 -fsanitize-undefined-trap-on-error --param=asan-instrumentation-with-call-threshold=0"

build-without-amqp/build.ninja:
	@$(MESON) setup $(FOR_TESTS) -Doptimization=0 -Damqp=false build-without-amqp

build-tsan/build.ninja:
	@$(MESON) setup $(FOR_TESTS) -Db_sanitize=thread build-tsan

# b_lundef: the sanitizer's symbols come with the program that clang links.
build-fuzz/build.ninja:
	@CC=clang CXX=clang++ $(MESON) setup $(FOR_TESTS) -Dfuzz=true -Db_sanitize=address,undefined -Db_lundef=false build-fuzz

format: needs-lint
	@git ls-files --cached --others --exclude-standard '*.[ch]' '*.cc' | xargs -r ls 2>/dev/null | xargs -r clang-format -i

deb: needs-deb
	@scripts/deb

dist: needs-dist
	@scripts/dist

install: build-optimized/build.ninja
	@$(PYTHON) scripts/install "$(PREFIX)" "$(DESTDIR)"

uninstall: build-optimized/build.ninja
	@$(PYTHON) scripts/install --remove "$(PREFIX)" "$(DESTDIR)"

clean:
	rm -rf build build-optimized build-asan build-asan-quick build-tsan build-without-amqp build-fuzz build-lint build-deb build-dist build-docs
