"""The layers of tests. Each is a function that yields steps, which should take at most about ten minutes on two cores.

inputs.py explains which files a step must list in `inputs`, and steps.py has the values of `load`.
"""
import dataclasses
import fnmatch
import os
import random
import subprocess
from collections.abc import Callable, Iterable, Sequence

from .pytest_settings import SKIPPED_FOLDERS
from .steps import ALONE, BACKGROUND, COMPILING, ONE_PROCESS, PARALLEL, ROOT, WAITING, Command, Step, build_command, pytest, single, totals

Steps = Iterable[Step]
Layer = Callable[[], Steps]

SIM_WORLDS = ["queues", "brokers", "subscriptions", "sources", "lifecycle", "clock", "delivery", "schedules", "uids"]
SLOW_SIM_WORLDS = ["queues", "brokers"]
FIRST_SEED = 1000
SIM_SEEDS = 15  # of 20000 steps, in each world
SIM_CLUSTER_SEEDS = 200  # of 5000 steps

# Each takes about a second of processor time, or more.
SLOW_UNIT_SUITES = """damage_sim differences fair large_messages lifecycle_sequences log log_cache log_damage log_pressure log_reuse
    pacing_sim park record record_triage return_time salvage settlement_model""".split()

QUICK_TESTS = {
    "api": "auth batch claim conservation discard enqueue fail groups guards_breaker lease redrive restart",
    "amqp": "both_ways dead_letter_queue properties",
    "sqs": "boto3 dead_letters fifo messages",
    "pubsub": "dead_letters",
    "servicebus": "servicebus_messages",
    "cli": "commands dead",
}

# Sources whose broker is a second Nixie, which are cheap enough to repeat under the sanitizers. They mostly wait.
LIGHT_SOURCE_TESTS = ["-n", "3", "--dist", "loadfile", "-k", "not Elastic and not TestEmulator",
                      *(f"tests/sources/{name}" for name in ("sqs", "pubsub", "servicebus"))]
OUTBOX_TESTS = ["-n", "2", "-k", "not failover", "tests/sources/postgres"]  # the failover needs Kafka
SOURCE_PARTS = {"kafka": 3, "pulsar": 2, "rabbitmq": 2}
# The tests of other suites that use the libraries. They have steps of their own, so that an edit of a library does not repeat those suites.
AMQP_WITH_PYTHON = "tests/amqp/test_error_class_advice.py"
CLI_WITH_PYTHON = ["tests/cli/test_try.py", "tests/cli/test_try_acknowledgements.py"]
CLUSTER_WITH_LIBRARIES = ["tests/cluster/test_blocked_workers.py", "tests/cluster/test_claim_failover.py"]
OTHER_SYSTEMS = "tests/dist/test_other_systems.py"
ROLLING_UPGRADE = "tests/release/test_rolling_upgrade.py"
DATA_WITH_SERVERS = [f"tests/release/test_{name}.py" for name in ("cluster_data", "source_data", "outbox_receipts")]

# These limit the server's peak memory, which AddressSanitizer multiplies.
WITHOUT_MEMORY_PEAKS = ["-k", "not test_many_queues_get_one and not test_128_MiB_by_one_setting"]

FOUR_AT_A_TIME = ["-n", "4"]  # for tests that wait for their servers more than they compute
FILES_APART = ["-n", "2", "--dist", "loadfile"]
HEAVY, NOT_HEAVY = ["-m", "heavy"], ["-m", "not heavy"]

# Patterns for `inputs`.
EVERYTHING = ["*"]
LIBRARIES = {"python": ["clients/nixie-queue"], "typescript": ["clients/typescript"], "go": ["clients/go"],
             "java": ["clients/java"]}
LIBRARY_INPUTS: dict[str, list[str]] = LIBRARIES | {"all": ["clients"], "none": []}  # by the value of pytest's --library
SOURCE_INPUTS = {"sqs": LIBRARIES["python"], "kafka": ["examples/demo-kafka"]}
SIM_SOURCES = ["tests/sim"]
UNIT_SOURCES = ["tests/unit", *SIM_SOURCES]
FUZZ_SOURCES = ["tests/fuzz", *SIM_SOURCES]
C_SOURCES = ["*.[ch]", "*.cc", "*meson.build"]
NO_PYTHON_TESTS = [*EVERYTHING, "!tests/*/test_*.py"]
MESON_PROJECT = [*EVERYTHING, "!*.md", "!tests", "!clients", *C_SOURCES, "CHANGELOG.md"]  # Meson installs the changelog
PACKAGED = [*EVERYTHING, "!tests", "!clients", *C_SOURCES, "tests/contract", "clients/.gitignore"]
MAN_SCRIPTS = ["man", "scripts/man", "scripts/man_pages", "docs/reference/commands.md", "docs/reference/settings.md"]
GUIDES_AND_GIT = ["docs/workers", "clients/.gitignore"]  # the libraries' tests run the guides, and install from a Git repository


def paths(pattern: str) -> list[str]:
    """Omits the folders that pytest skips. Test files of downloaded packages would make a step's command depend on the clone."""
    found = (path.relative_to(ROOT) for path in ROOT.glob(pattern))
    return sorted(str(path) for path in found if not any(fnmatch.filter(path.parent.parts, folder) for folder in SKIPPED_FOLDERS))


def test_files(**names_by_folder: str) -> list[str]:
    """Finds files in any subfolder. A name without a file stays in the list, so that pytest fails."""
    patterns = [f"tests/{folder}/**/test_{name}.py" for folder, names in names_by_folder.items() for name in names.split()]
    return [path for pattern in patterns for path in paths(pattern) or [pattern]]


def other_test_files(folder: str, *taken: str) -> list[str]:
    """Those directly in the folder. With pytest's --ignore, the whole folder would be an input."""
    return [path for path in paths(f"{folder}/test_*.py") if path not in taken]


def with_library(library: str, *arguments: str, name: str = "", parts: int = 1, inputs: Sequence[str] = ()) -> Steps:
    """The tests whose mark `library` has this value. The step is named after it by default."""
    return pytest(f"--library={library}", *arguments, name=name or library, parts=parts, inputs=[*inputs, *LIBRARY_INPUTS[library]])


def without_slow() -> list[str]:
    lines = (ROOT / "tests/slow.txt").read_text().splitlines()
    return [f"--deselect={line}" for line in lines if line and not line.startswith("#")]


def not_in_gate() -> list[str]:
    """pytest's options that omit the slow tests, and those that `make test` has just run."""
    return without_slow() + [f"--ignore={path}" for path in test_files(**QUICK_TESTS)]


def is_peer_nixie() -> bool:
    return os.environ.get("PEER", "nixie") == "nixie"


def is_quick_sanitized() -> bool:
    return os.environ.get("SANITIZE") == "1"


# -- Unit tests, simulators and fuzz targets


def unit_suites(folder: str) -> dict[str, Command]:
    """Taken from the sources, so that a suite that is not built fails."""
    names = sorted(source.stem.removeprefix("test_") for source in ROOT.glob("tests/unit/**/test_*.c"))
    if b"built without AMQP" in subprocess.run(f"{folder}/nixie serve --help", shell=True, cwd=ROOT, capture_output=True).stdout:
        names = [name for name in names if not name.startswith("amqp_")]
    return {name: totals(f"{folder}/tests/unit/unit", name) for name in names}


def unit() -> Steps:
    yield Step("", {name: command for name, command in unit_suites("build").items() if name not in SLOW_UNIT_SUITES}, inputs=UNIT_SOURCES)


def slow_unit() -> Steps:
    yield Step("", {name: totals("build/tests/unit/unit", name) for name in SLOW_UNIT_SUITES}, inputs=UNIT_SOURCES, load=BACKGROUND)


def simulators(folder: str, first: int, count: int, cluster_count: int, *options: object) -> dict[str, Command]:
    sim = f"{folder}/tests/sim/sim"
    worlds = {world: totals(sim, "--world", world, "--seed", first, "--seeds", count, *options) for world in SIM_WORLDS}
    cluster = (f"{sim}-cluster", "--seed", first, *options, "--seeds")
    return worlds | {"cluster": totals(*cluster, cluster_count), "cluster schedule": totals(*cluster, cluster_count // 10 + 1, "--schedule")}


def sim_step(name: str, commands: dict[str, Command]) -> Step:
    return Step(name, commands, inputs=SIM_SOURCES, load=BACKGROUND)


def recorded_seeds(worlds: Iterable[str]) -> dict[str, Command]:
    return {world: totals("build/tests/sim/sim", "--world", world, "--fixed") for world in worlds}


def seeds() -> Steps:
    """The simulators' recorded seeds and negative controls."""
    yield sim_step("", recorded_seeds(SIM_WORLDS) | {"cluster": totals("build/tests/sim/sim-cluster", "--fixed")})


def quick_seeds() -> Steps:
    yield sim_step("", recorded_seeds(world for world in SIM_WORLDS if world not in SLOW_SIM_WORLDS))


def further_seeds(first: int) -> Steps:
    yield sim_step("further", simulators("build", first, SIM_SEEDS, SIM_CLUSTER_SEEDS))
    yield sim_step("ratio 6", simulators("build", first, SIM_SEEDS // 3, SIM_CLUSTER_SEEDS // 3, "--compaction-ratio", 6))


def simulation() -> Steps:
    yield from further_seeds(FIRST_SEED)
    yield single("all sequences", totals("build/tests/unit/unit", "lifecycle_sequences", "--all"), UNIT_SOURCES, BACKGROUND)


def new_seeds() -> Steps:
    """The simulators and the random tests with a new seed."""
    seed = random.randrange(10**12)
    yield from further_seeds(seed)
    for file in test_files(api="stateful", crash="kill", incidents="follower_kills", fleet="seeds", cluster="chaos"):
        yield from pytest(f"--seed={seed}", file, name=f"{file} --seed={seed}")


def fuzz() -> Steps:
    """A few seconds of new inputs for each target. `make fuzz` searches for longer."""
    yield single("", totals("scripts/fuzz", 5))


def corpora(folder: str = "build-asan") -> Steps:
    """Each fuzz target on its stored inputs, under AddressSanitizer. A target without inputs fails."""
    names = sorted(source.stem.removeprefix("fuzz_") for source in ROOT.glob("tests/fuzz/fuzz_*.c"))
    commands = {name: totals(f"{folder}/tests/fuzz/fuzz_{name}", *paths(f"tests/fuzz/corpus/{name}/*")) for name in names}
    yield Step("", commands, inputs=FUZZ_SOURCES, load=BACKGROUND)


def quick_corpora() -> Steps:
    return corpora("build-asan-quick")


# -- The server and the command line


def quick() -> Steps:
    """A sample of the simulators and of every protocol. Needs neither root nor the network."""
    nixie = "build-asan-quick/nixie" if is_quick_sanitized() else "build/nixie"
    yield from pytest(*FOUR_AT_A_TIME, "--dist", "loadfile", *without_slow(), *test_files(**QUICK_TESTS), nixie=nixie)
    yield sim_step("sim", simulators("build", FIRST_SEED, 1, 10))


def contract() -> Steps:
    yield single("", totals("tests/contract/run"), ["tests/contract", "tests/lib"], WAITING)


def api() -> Steps:
    return pytest(*FOUR_AT_A_TIME, "tests/api")


def crash() -> Steps:
    return pytest(*FILES_APART, "tests/crash")


def cli() -> Steps:
    yield from pytest(*FOUR_AT_A_TIME, *(f"--ignore={path}" for path in CLI_WITH_PYTHON), "tests/cli", inputs=MAN_SCRIPTS)
    yield from pytest(*FOUR_AT_A_TIME, *CLI_WITH_PYTHON, name="python", inputs=LIBRARIES["python"])


def quick_api() -> Steps:
    return pytest(*FOUR_AT_A_TIME, *not_in_gate(), "tests/api")


def quick_crash() -> Steps:
    return pytest(*FILES_APART, *not_in_gate(), "tests/crash")


def quick_cli() -> Steps:
    return pytest(*FOUR_AT_A_TIME, *not_in_gate(), "tests/cli")


def desk() -> Steps:
    return pytest("tests/desk", parts=2)


def cluster() -> Steps:
    """CLUSTER_SECONDS makes the chaos test longer."""
    yield from pytest(*(f"--ignore={path}" for path in CLUSTER_WITH_LIBRARIES), "tests/cluster", parts=3, load=ALONE)
    yield from pytest(*CLUSTER_WITH_LIBRARIES, name="all libraries", inputs=LIBRARY_INPUTS["all"], load=ALONE)


def sources() -> Steps:
    """The connectors against real brokers. The outages run all their scenarios at once, against real timeouts."""
    folders = sorted(conftest.parent.name for conftest in ROOT.glob("tests/sources/*/conftest.py"))
    for folder in folders:
        yield from pytest(f"tests/sources/{folder}", name=folder, parts=SOURCE_PARTS.get(folder, 1), inputs=SOURCE_INPUTS.get(folder, []),
                          load=ALONE if folder == "outages" else WAITING)
    yield from pytest(*other_test_files("tests/sources"), name="common", load=WAITING)


def drills() -> Steps:
    """Every incident with every consumer."""
    options = [*FOUR_AT_A_TIME, "--split-files", "tests/incidents"]
    for library in LIBRARIES:
        yield from with_library(library, *options, parts=4 if library == "python" else 1)
    yield from with_library("none", *options, name="others", parts=2)


def quick_drills() -> Steps:
    return pytest(*FOUR_AT_A_TIME, "-m", "quick", "tests/incidents")


def fleet() -> Steps:
    return pytest("-n", "2", "--split-files", "tests/fleet", parts=2)


def quick_fleet() -> Steps:
    return pytest("-n", "2", "tests/fleet/test_sample.py")


# -- Protocols and clients


def amqp(*options: str) -> Steps:
    if is_peer_nixie():
        yield from pytest(*FOUR_AT_A_TIME, "--dist", "loadfile", *NOT_HEAVY, *options, f"--ignore={AMQP_WITH_PYTHON}", "tests/amqp",
                          name="both ways")
        yield from pytest(AMQP_WITH_PYTHON, name="python", inputs=LIBRARIES["python"])
    yield from pytest(*FILES_APART, *NOT_HEAVY, "tests/conformance", name="conformance")


def sqs(*options: str) -> Steps:
    return pytest(*FILES_APART, *NOT_HEAVY, *options, "tests/sqs")


def pubsub(*options: str) -> Steps:
    return pytest(*FILES_APART, *NOT_HEAVY, *options, "tests/pubsub")


def servicebus(*options: str) -> Steps:
    return pytest(*FILES_APART, *NOT_HEAVY, *options, "tests/servicebus")


def quick_protocols() -> Steps:
    for layer in (amqp, sqs, pubsub, servicebus):
        yield from (dataclasses.replace(step, name=f"{layer.__name__} {step.name}") for step in layer(*not_in_gate()))


def matrix() -> Steps:
    return pytest(*FOUR_AT_A_TIME, "tests/matrix")


def conformance() -> Steps:
    return pytest("tests/openapi")


def clients() -> Steps:
    """The slow third-party clients of each protocol."""
    for folder in ["conformance", *(["amqp", "sqs", "pubsub", "servicebus"] if is_peer_nixie() else [])]:
        yield from pytest(*HEAVY, f"tests/{folder}", name=folder)


def libraries() -> Steps:
    """tests/libraries/conftest.py assigns each test to a library."""
    folders = {library: f"tests/libraries/{library}" for library in LIBRARIES}
    shared = [path for path in paths("tests/libraries/**/test_*.py") if not path.startswith(tuple(f"{f}/" for f in folders.values()))]
    for library, folder in folders.items():
        yield from with_library(library, folder, *shared, parts=3 if library == "python" else 1, inputs=GUIDES_AND_GIT)
    yield from with_library("all", *shared, inputs=GUIDES_AND_GIT)
    yield from with_library("none", *shared, name="others", inputs=GUIDES_AND_GIT)


# -- Other builds


def asan() -> Steps:
    """AddressSanitizer, leaks and UBSan."""
    nixie = "build-asan/nixie"
    yield Step("unit", unit_suites("build-asan"), inputs=UNIT_SOURCES)
    yield sim_step("sim", simulators("build-asan", FIRST_SEED, 1, SIM_CLUSTER_SEEDS // 20))
    yield from pytest(*FOUR_AT_A_TIME, "tests/api", name="api", parts=2, nixie=nixie)
    yield from pytest(*FOUR_AT_A_TIME, "--dist", "loadfile", *NOT_HEAVY, *WITHOUT_MEMORY_PEAKS, f"--ignore={AMQP_WITH_PYTHON}",
                      "tests/amqp", name="amqp", nixie=nixie)
    yield from pytest(AMQP_WITH_PYTHON, name="amqp python", nixie=nixie, inputs=LIBRARIES["python"])
    yield from pytest(*FOUR_AT_A_TIME, *NOT_HEAVY, "tests/sqs", "tests/pubsub", "tests/servicebus", "tests/matrix",
                      name="protocols", nixie=nixie)
    yield from pytest(*test_files(cli=QUICK_TESTS["cli"]), name="cli", nixie=nixie)
    yield from pytest(*test_files(crash="cold_*"), name="cold log", nixie=nixie)
    yield from pytest(*LIGHT_SOURCE_TESTS, name="sources", nixie=nixie, load=ONE_PROCESS)
    yield from pytest(*OUTBOX_TESTS, name="outbox", nixie=nixie, load=ONE_PROCESS)


def tsan() -> Steps:
    """ThreadSanitizer, on the tests in which the server's threads interact most."""
    nixie, inputs = "build-tsan/nixie", ["scripts/tsan-suppressions"]
    yield from pytest(*test_files(api="background_search claim idempotency otlp outbound raw restart shutdown tls"),
                      name="api", nixie=nixie, inputs=inputs)
    yield from pytest(*test_files(crash="cold_*"), name="cold log", nixie=nixie, inputs=inputs)
    yield from pytest(*LIGHT_SOURCE_TESTS, name="sources", nixie=nixie, inputs=inputs, load=ONE_PROCESS)
    yield from pytest(*OUTBOX_TESTS, name="outbox", nixie=nixie, inputs=inputs, load=ONE_PROCESS)


def without_amqp() -> Steps:
    return pytest(*FOUR_AT_A_TIME, *test_files(api="alerts auth claim enqueue metrics redrive serve"), nixie="build-without-amqp/nixie")


def package() -> Steps:
    """Divided so that the image and the Debian package are each built once."""
    image_tests = test_files(package="chart_in_image container")
    yield from pytest(*image_tests, name="image", inputs=PACKAGED, load=COMPILING)
    yield from pytest(*other_test_files("tests/package", *image_tests), name="others", inputs=PACKAGED, load=COMPILING)


def dist() -> Steps:
    """The files of `make dist`."""
    return pytest(*other_test_files("tests/dist", OTHER_SYSTEMS), parts=2, inputs=[*PACKAGED, *LIBRARY_INPUTS["all"]], load=PARALLEL)


def other_systems() -> Steps:
    return pytest(OTHER_SYSTEMS, inputs=PACKAGED, load=COMPILING)


def release() -> Steps:
    """The data of every release, and the programs and clusters of the previous one."""
    yield from pytest(*FOUR_AT_A_TIME, *other_test_files("tests/release", ROLLING_UPGRADE), name="data")
    yield from pytest("-n", "2", "tests/release/programs", name="programs", inputs=[*LIBRARY_INPUTS["all"], "dist/helm", "dist/alerts.yml"])
    yield from pytest(ROLLING_UPGRADE, name="upgrade", load=ALONE)


def stored_data() -> Steps:
    """The part of `release data` that needs neither Kafka nor PostgreSQL."""
    return pytest("-n", "2", *without_slow(), *other_test_files("tests/release", ROLLING_UPGRADE, *DATA_WITH_SERVERS))


# -- The manual, the scripts and the linters


def docs() -> Steps:
    return pytest(*NOT_HEAVY, "tests/docs", inputs=EVERYTHING)


def site() -> Steps:
    return pytest(*HEAVY, "tests/docs", inputs=NO_PYTHON_TESTS)


def demo() -> Steps:
    return pytest("tests/demo", inputs=["examples", *LIBRARIES["python"]])


def tooling() -> Steps:
    return pytest("tests/tooling", inputs=EVERYTHING, load=PARALLEL)


def lint() -> Steps:
    yield single("sources", totals("scripts/lint", "sources"), EVERYTHING)  # it installs packages under a lock that tests wait for
    yield single("compilers", totals("scripts/lint", "compilers"), MESON_PROJECT, BACKGROUND)
    yield single("analyzers", totals("scripts/lint", "--quick", "analyzers"), MESON_PROJECT, BACKGROUND)


def quick_lint() -> Steps:
    yield single("", totals("scripts/lint", "--quick"))


# -- Builds and lists of layers


def make(target: str) -> Command:
    return build_command("make", target)


def build() -> Steps:
    """Only builds; see builds_of."""
    return []


def quick_build() -> Steps:
    """Only builds the programs of `make test`."""
    return []


def builds_of(layer: Layer) -> list[Command]:
    """Most layers also need the layer `build`."""
    builds: dict[Layer, list[Command]] = {
        build: [make("all")],
        quick_build: [make("test-programs")],
        quick: [make("asan-quick")] if is_quick_sanitized() else [],
        quick_lint: [make("all")],
        corpora: [make("asan")],
        quick_corpora: [make("asan-quick")],
        asan: [make("asan")],
        tsan: [make("tsan")],
        without_amqp: [make("without-amqp")],
        package: [make("optimized")],  # otherwise `make install` compiles it within a test's time limit
        dist: [make("needs-release"), make("dist")],
        other_systems: [make("needs-release")],
        fuzz: [make("fuzz-build")],
        release: [build_command("scripts/released")],
        drills: [build_command("tests/incidents/run", "--prepare")],
        quick_drills: [build_command("tests/incidents/run", "--prepare", "--quick")],
    }
    return builds.get(layer, [])


def steps_of(layer: Layer) -> list[Step]:
    builds = builds_of(build) + builds_of(layer)
    return [dataclasses.replace(step, name=f"{layer.__name__} {step.name}".strip(), builds=builds) for step in layer()]


# The layers of `make test-all` and of the release check. The cheap ones, and those that most often require a change, come first.
ALL: list[Layer] = [build, unit, contract, docs, site, lint, slow_unit, seeds, api, cli, crash, amqp, sqs, pubsub, servicebus, matrix,
                    corpora, asan, tsan, simulation, release, drills, fleet, sources, cluster, libraries, clients,
                    conformance, desk, demo, package, dist, other_systems, without_amqp, tooling]
GATE: list[Layer] = [quick_lint, quick_api, quick_cli, quick_crash, quick_protocols, matrix, quick_seeds, quick_corpora, slow_unit,
                     stored_data, quick_drills, quick_fleet]
BY_NAME: dict[str, Layer] = {layer.__name__: layer for layer in [*ALL, *GATE, quick_build, quick, new_seeds, fuzz]}
