#!/usr/bin/python3
"""The rules of the tree that need no compiler. One function a rule; `make lint` runs them all.

usage: scripts/check_source.py

Prints `file:line: what is wrong` for each finding, then `N passed, N failed` counting rules.
"""
import graphlib
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent

# -- who may include whom (ARCHITECTURE.md) --------------------------------------------------------
# A folder means all its headers, a path just that one. Every folder may include its own. A folder within another that
# is listed goes by its own line alone.
# The engine's interface is the headers in its root. Those that manage the log itself are listed for each folder that needs them.
LOG_MANAGEMENT = {f"engine/{name}.h" for name in ("checkpoint", "damage", "decode", "engine", "leader_audit", "lineage", "salvage", "upkeep")}
VERBS = {f"engine/{header.name}" for header in (ROOT / "src/engine").glob("*.h")} - LOG_MANAGEMENT
PROTOCOL = VERBS | {"base", "model", "net", "service/barrier.h", "service/failures.h", "service/front.h", "service/identity.h", "service/receipt.h",
                    "service/connections.h", "service/consumers/consumer.h", "service/consumers/long_poll.h", "service/consumers/settler.h",
                    "service/consumers/reply_limit.h", "service/consumers/auto_acks.h", "service/consumers/presence.h",
                    "service/http_call.h", "service/service.h", "service/setting.h", "service/settings.h", "service/principal.h",
                    "service/topic_access.h"}
MAY_INCLUDE = {
    "base": set(),
    "model": {"base"},
    "model/stacktrace": {"base", "model/fields.h"},
    "diagnosis": {"base", "model"},
    "protection": {"base", "model"},
    "health": {"base", "model", "diagnosis/fingerprint/fingerprint.h", "diagnosis/fingerprint/title.h", "protection"},
    "doctor": {"base", "model", "protection/slowdown.h"},
    "wire": {"base", "model"},
    "log": {"base", "model"},
    "engine": {"base", "model", "protection", "health", "diagnosis", "log/log.h", "log/log_damage.h", "log/log_fetch.h", "log/log_part.h",
               "log/log_pressure.h", "log/log_prefetch.h", "log/record.h", "log/record_fields.h", "wire/amqp1/native.h"},
    "engine/admin/checkpoint": {"base", "engine", "log/checkpoint_file.h", "log/log.h"},
    "engine/state": {"base", "model", "protection", "health", "engine/holders.h", "log/log.h", "log/log_cache.h", "log/record.h"},
    "net": {"base"},
    "service": {"base", "model", "health", "diagnosis", "net", "http/server.h", "log/log.h", "log/log_health.h", "log/log_pressure.h",
                "log/log_thread.h", "outbound/address.h"} | VERBS,
    "credentials": {"base", "outbound/answer.h", "outbound/proxy.h", "model/xsd.h", "wire/atom/xml.h", "wire/sqs/sign.h"},
    "replica": {"base", "credentials", "engine/checkpoint.h", "engine/cluster_members.h", "engine/upkeep.h", "log/log.h",
                "log/log_health.h", "log/log_tail.h", "log/log_repair.h", "log/record.h"},
    "backup": {"base", "model", "log", "engine/damage.h", "engine/lineage.h", "engine/upkeep.h", "api/view.h",
               "api/messages/story.h", "engine/decode.h"} | VERBS,
    "outbound": {"base", "net/loop.h", "wire/atom/xml.h"},
    "alerts": {"base", "model", "diagnosis", "health", "doctor/doctor.h", "sources/runner/sources.h", "net", "outbound",
               "service/cluster.h", "service/diagnosis.h", "service/dispatcher.h", "service/service.h"} | VERBS,
    "sources": PROTOCOL | {"diagnosis", "amqp1", "credentials", "outbound/answer.h", "outbound/proxy.h",
                           "service/dispatcher.h", "wire"},
    "push": PROTOCOL | {"engine/lineage.h", "log/log_part.h", "outbound", "service/dispatcher.h", "wire/pubsub"},
    "history": {"base", "model", "net", "service/service.h"} | VERBS,
    "doctor/live": VERBS | {"base", "model", "diagnosis", "doctor", "credentials/cluster.h", "engine/damage.h",
                            "engine/upkeep.h", "log/log_damage.h", "net/forwarded.h", "net/refusals.h", "service/cluster.h",
                            "service/identity.h", "service/service.h", "sources/runner/sources.h", "push/push.h"},
    "app": VERBS | LOG_MANAGEMENT | {
            "base", "model", "doctor/resources.h", "log", "net", "service", "replica", "alerts", "history", "http", "api", "desk", "cli",
            "backup", "outbound/proxy.h", "push", "sources",
            "protocols/amqp", "protocols/sqs", "protocols/otlp/otlp.h", "protocols/pubsub/pubsub.h", "protocols/servicebus/servicebus.h"},
    "app/init": {"base", "app", "backup/files.h", "cli/build_options.h", "doctor/doctor.h", "net/tls.h", "replica/files.h"},
    "http": {"base", "net"},
    "api": PROTOCOL | {"doctor", "diagnosis", "alerts/alerts.h", "engine/upkeep.h", "history/history.h", "http", "log/log_copy.h",
                       "service/cluster.h", "engine/damage.h", "log/log_damage.h", "log/format.h", "service/diagnosis.h", "credentials",
                       "service/session.h", "service/sso.h", "push/push.h", "engine/lineage.h", "sources", "wire/amqp1/native.h",
                       "wire/pubsub"},
    "amqp1": {"base", "wire/amqp1"},
    "protocols/amqp": PROTOCOL | {"wire/amqp"},
    "protocols/servicebus": PROTOCOL | {"amqp1", "http", "wire/atom", "wire/amqp1"},
    "protocols/sqs": PROTOCOL | {"http", "wire/sqs"},
    "protocols/grpc": {"base", "http", "net"},
    "protocols/pubsub": PROTOCOL | {"alerts/alerts.h", "protocols/grpc", "http", "push/push.h", "wire/pubsub"},
    "protocols/otlp": PROTOCOL | {"diagnosis", "http"},
    "desk": {"base", "http", "service/front.h"},
    "cli": {"base", "model", "diagnosis", "doctor/doctor.h", "backup/export.h", "wire/amqp1/sas.h", "wire/atom"},
    "cli/guard": {"base", "cli", "sources/kafka/group.h", "sources/kafka/trial_topic.h"},
    "cli/backup": {"base", "model", "backup", "cli", "log/format.h"},
}

# These folders build on the rest of their parent folder, which may not include them.
ABOVE_THEIR_PARENT = ("doctor/live/", "sources/runner/")

# The folders of src/engine/, lowest first. Each uses only itself, lower ones, and the types of the headers in the engine's root.
ENGINE_LAYERS = ["state", "store", "inspect", "delivery", "publish", "redrive", "admin"]

# Headers of other projects, by their beginning, and the files of src/ that may know them.
FOREIGN = {
    "uv.h": "net/",
    "openssl/evp.h": ("base/hmac.c", "credentials/google_file.c", "net/crypto.c", "service/identity.c", "service/principal.c",
                      "wire/sqs/sign.c"),
    "openssl/pem.h": ("net/tls.c", "credentials/google_file.c"),
    "openssl/err.h": ("outbound/socket.c", "net/crypto.c", "net/tls.c", "credentials/google_file.c"),
    "openssl/md5.h": "wire/sqs/md5.c",
    "openssl/crypto.h": ("net/crypto.c", "service/identity.c", "service/principal.c", "service/session.c", "wire/amqp1/sas.c",
                         "service/sso.c", "wire/sqs/sign.c"),
    "openssl/": ("outbound/socket.c", "net/crypto.c", "net/tls.c"),
    "llhttp.h": ("http/", "outbound/response.h"),
    "xxhash.h": "base/hash.c",
    "curl/": ("sources/", "cli/", "outbound/", "credentials/http.c"),
    "curses.h": "cli/commands/top.c",
    **dict.fromkeys(("lz4.h", "snappy-c.h", "zstd.h"), "sources/pulsar/entry.c"),
    "execinfo.h": "base/crash.c",
    "link.h": "base/loaded_code.c",
    "malloc.h": ("sources/runner/budget.c",),
    "zlib.h": ("base/gzip.c", "sources/pulsar/entry.c"),
    "expat.h": "wire/atom/xml.c",
    "nghttp2/": "protocols/grpc/",
    "pcre2.h": "model/expression.c",
    "utf8proc.h": "base/text_search.c",
    "yaml.h": "cli/shared/yaml.c",
    "amqp.h": ("protocols/amqp/", "wire/amqp/"),
    "amqp_framing.h": ("protocols/amqp/", "wire/amqp/"),
    "rabbitmq-c/": "wire/amqp/",
    "libpq-fe.h": "sources/postgres/",
    "librdkafka/": ("replica/kafka", "credentials/kafka", "sources/kafka/"),
}
STANDARD = set("""
    assert.h complex.h ctype.h errno.h fenv.h float.h inttypes.h iso646.h limits.h locale.h math.h
    setjmp.h signal.h stdalign.h stdarg.h stdatomic.h stdbool.h stddef.h stdint.h stdio.h stdlib.h
    stdnoreturn.h string.h tgmath.h threads.h time.h uchar.h wchar.h wctype.h
    dirent.h endian.h fcntl.h fnmatch.h ftw.h getopt.h glob.h grp.h libgen.h netdb.h paths.h poll.h
    pthread.h pwd.h sched.h semaphore.h spawn.h strings.h sysexits.h syslog.h termios.h unistd.h
""".split())
STANDARD_FOLDERS = ("arpa/", "linux/", "net/", "netinet/", "sys/")

# -- lengths ---------------------------------------------------------------------------------------
FILE_LINES_MAX = 700
FUNCTION_LINES_MAX = 70
PROSE_COLUMNS = 140

# -- functions with no bound on what they write, hidden state, or no way to see an error -----------
BANNED = ("strcpy strcat sprintf vsprintf strtok gmtime localtime atoi atol rand alloca").split()

# -- what is left to do ----------------------------------------------------------------------------
MARKERS = re.compile(r"\b(TO" r"DO|FIX" r"ME|X" r"XX)\b")  # in pieces: this file is checked too
MARKERS_NAMED_IN = {"CONTRIBUTING.md"}  # it forbids them


def tree(*patterns):
    """Files under version control and new ones, without those that are ignored or gone."""
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns],
        cwd=ROOT, check=True, capture_output=True, text=True).stdout
    return sorted(name for name in set(listed.split("\0")) if name and (ROOT / name).is_file())


def text_of(name):
    return (ROOT / name).read_text(encoding="utf-8", errors="replace")


COMMENT_OR_TEXT = re.compile(r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.S)


def code_of(name):
    """The file with comments and string literals blanked, line numbers kept."""
    return COMMENT_OR_TEXT.sub(lambda m: re.sub(r"[^\n]", " ", m.group()), text_of(name))


def folder_of(path):
    """The innermost folder of MAY_INCLUDE that the file is in, or its first one."""
    return max((f for f in MAY_INCLUDE if path.startswith(f + "/")), key=len, default=path.split("/")[0])


def includes_follow_the_layers():
    for name in tree("src/*.[ch]"):
        path = name.removeprefix("src/")
        folder = folder_of(path)
        for number, line in enumerate(text_of(name).splitlines(), 1):
            m = re.match(r'\s*#\s*include\s+([<"])([^>"]+)[>"]', line)
            if not m:
                continue
            kind, header = m.groups()
            if kind == '"':
                allowed = MAY_INCLUDE.get(folder, set()) | {folder}
                is_allowed = any(header == a or header.startswith(a + "/") for a in allowed)
                is_allowed &= not any(header.startswith(upper) and upper.startswith(folder + "/") and not path.startswith(upper)
                                      for upper in ABOVE_THEIR_PARENT)
                sources = header.replace(".pb-c.h", ".proto"), header + ".in"
                if not (is_allowed and any((ROOT / "src" / source).is_file() for source in sources)):
                    yield f"{name}:{number}: src/{folder}/ may not include \"{header}\""
                continue
            where = next((w for start, w in FOREIGN.items() if header.startswith(start)), None)
            if where is not None:
                if not path.startswith(where):
                    yield f"{name}:{number}: <{header}> is not for this file, but for {where} in src/"
            elif header not in STANDARD and not header.startswith(STANDARD_FOLDERS):
                yield f"{name}:{number}: <{header}> is no header this project uses"


def folders_have_no_cycle() -> Iterator[str]:
    """Includes follow MAY_INCLUDE, so it must have no cycle. A subfolder counts as part of its folder; only protocols are separate."""
    def component(path: str) -> str:
        return "/".join(path.split("/")[:2 if path.startswith("protocols/") else 1])

    graph: graphlib.TopologicalSorter[str] = graphlib.TopologicalSorter()
    for folder, allowed in MAY_INCLUDE.items():
        graph.add(component(folder), *sorted({component(path) for path in allowed} - {component(folder)}))
    try:
        graph.prepare()
    except graphlib.CycleError as error:
        yield f"scripts/check_source.py:1: MAY_INCLUDE allows a cycle: {' -> '.join(reversed(error.args[1]))}"


def engine_layer(name: str) -> int:
    """The index in ENGINE_LAYERS, or -1 for the root and for an unknown folder."""
    folder = name.removeprefix("src/").split("/")[1]
    return ENGINE_LAYERS.index(folder) if folder in ENGINE_LAYERS else -1


def engine_functions() -> dict[str, str]:
    """The file that defines each function with external linkage. Relies on the format, like files_and_functions_are_short."""
    head = re.compile(r"^(?!static)\w[^;{}(=]*\b(\w+)\([^;{]*\{$", re.M)
    return {function: name for name in tree("src/engine/*.c") for function in head.findall(code_of(name))}


def engine_uses_only_lower_layers() -> Iterator[str]:
    """Calls are checked too, because any layer may include a header of the root."""
    defined_in = engine_functions()
    for name in tree("src/engine/*.[ch]"):
        layer = engine_layer(name)
        if layer < 0 and not re.fullmatch(r"src/engine/\w+\.h", name):
            yield f"{name}:1: belongs in one of {', '.join(ENGINE_LAYERS)}"
        code = code_of(name)
        statics = set(re.findall(r"^static [^;{}(=]*\b(\w+)\(", code, re.M))
        for number, (line, code_line) in enumerate(zip(text_of(name).splitlines(), code.splitlines(), strict=True), 1):
            used = {header: header for header in re.findall(r'^\s*#\s*include\s+"(engine/[^"]+)"', line)}
            if layer >= 0:
                words = re.findall(r"(?<![.>])\b(engine_\w+|\w+(?=\())", code_line)
                used |= {word: defined_in[word] for word in words if word in defined_in and word not in statics}
            for subject, owner in used.items():
                if engine_layer(owner) > layer:
                    yield f"{name}:{number}: {subject} is in a higher layer, {ENGINE_LAYERS[engine_layer(owner)]}/"


def engine_modules_have_their_own_headers() -> Iterator[str]:
    """A function is declared beside its source file, or in the root if it is part of the engine's interface."""
    defined_in = engine_functions()
    for name in tree("src/engine/*/*.h"):
        for function in re.findall(r"^(?!static|typedef)\w[^;{}(=]*\b(\w+)\(", code_of(name), re.M):
            if (source := defined_in.get(function)) and source.removesuffix(".c") != name.removesuffix(".h"):
                yield f"{name}:1: {function} belongs in the header of {source}"


def includes_stay_in_the_tree_or_its_folder():
    """Outside src/, a quoted header is one of src/ or one beside the file."""
    for name in tree("tests/*.[ch]", "bench/*.[ch]"):
        for number, line in enumerate(text_of(name).splitlines(), 1):
            m = re.match(r'\s*#\s*include\s+"([^"]+)"', line)
            if m and not any((base / m.group(1)).is_file()
                             for base in (ROOT / "src", ROOT / "tests", (ROOT / name).parent)):
                yield f"{name}:{number}: there is no \"{m.group(1)}\""


def no_test_is_imported() -> Iterator[str]:
    statement = re.compile(r"^[ \t]*(?:from [\w.]+ )?import (?:\([^)]*\)|(?:\\\n|[^#\n])*)", re.M)
    tests = {pathlib.PurePath(name).stem for name in tree("tests/*/test_*.py")}
    for name in tree("*.py"):
        text = text_of(name)
        for m in statement.finditer(text):
            for module in sorted(tests.intersection(re.findall(r"\w+", m.group()))):
                number = text.count("\n", 0, m.start()) + 1
                yield f"{name}:{number}: {module} is a test; move the shared code to tests/lib/"


def every_source_is_built():
    listed = {str(pathlib.PurePath(build).parent / name)
              for build in tree("src/*/meson.build") for name in re.findall(r"'([^']+\.c)'", text_of(build))}
    for name in tree("src/*.c"):
        if name not in listed and name != "src/app/main.c":
            yield f"{name}:1: not in a meson.build"


def files_and_functions_are_short():
    """Relies on the format: a function ends with a brace in the first column, and what stands in the first column before it is its
    head, a label or a directive."""
    for name in tree("*.[ch]"):
        lines = code_of(name).splitlines()
        if len(lines) > FILE_LINES_MAX:
            yield f"{name}:1: {len(lines)} lines, more than {FILE_LINES_MAX}"
        head = 0
        for number, line in enumerate(lines, 1):
            if line.rstrip() == "}" and "(" in lines[head - 1]:
                if number - head + 1 > FUNCTION_LINES_MAX:
                    yield (f"{name}:{head}: a function of {number - head + 1} lines, "
                           f"more than {FUNCTION_LINES_MAX}")
            elif re.match(r"[A-Za-z_]", line) and not re.match(r"\w+:", line):
                head = number


def no_banned_function():
    pattern = re.compile(r"\b(" + "|".join(BANNED) + r")\s*\(")
    for name in tree("*.[ch]"):
        for number, line in enumerate(code_of(name).splitlines(), 1):
            for m in pattern.finditer(line):
                yield f"{name}:{number}: {m.group(1)} is banned (CONTRIBUTING.md)"


def engine_reads_only_the_effective_policy():
    """A protocol's queue settings reach the engine's operations only through model/policy/effective_policy.h."""
    may_use = {  # the files that compile, store or display the sources
        r"\bQUEUE_QUORUM\b": (),
        r"(?<!\br)->amqp\b": ("state/declaration.c",),
        r"\br->amqp\b": ("state/",),
        r"\.amqp\.\w+": ("state/",),
        r"\bqueue_(declaration|merged_settings)\b": ("state/", "topology.c"),
    }
    for name in tree("src/engine/*.[ch]"):
        for number, line in enumerate(code_of(name).splitlines(), 1):
            for pattern, files in may_use.items():
                if (m := re.search(pattern, line)) and not any(f"/{f}" in name for f in files):
                    yield f"{name}:{number}: {m.group()} is protocol-specific; read the effective policy"


def only_the_consumer_service_claims():
    """Front ends get messages through service/consumers/consumer.h, so that its rules hold for every protocol."""
    pattern = re.compile(r"\bengine_(claim(?!_info\b)\w*|key_lock\w*|watch|woken)\b")
    for name in tree("src/*.[ch]"):
        if not name.startswith(("src/engine/", "src/service/consumers/")):
            for number, line in enumerate(code_of(name).splitlines(), 1):
                if m := pattern.search(line):
                    yield f"{name}:{number}: {m.group()} is only for the engine and service/consumers/"


def only_the_transition_table_changes_messages():
    """Phases, removals and outcomes in jobs are decided in engine/store/transition.c. Apply, checkpoints and salvage only copy them."""
    may_use = {
        r"(image\.|image->)state =(?!=)": ("inspect/causes/groups.c", "inspect/causes/group_change.c", "inspect/causes/regroup.c",
                                          "delivery/reports/late_error.c"),  # of causes
        r"(\.|->)state =(?!=)[^;,]*\bSTATE_(?!WAITING)\w+": ("redrive/sources/sent_view.c",),
        r"(\.|->)(job_part|job_was|job_outcome) =(?!=)": ("inspect/message_views.c", "redrive/sources/sent_view.c"),  # these fill views
        r"(letter\.(dead_seq|redrive_count|is_outbound)|image(\.|->)is_unroutable) *([-+]{2}|[-+|]?=(?!=))": (),
        r"\b(emit|append)_gone\(e": ("store/append.c",),
        r"counts\.(succeeded|died_again|open) *([-+]{2}|[-+]?=(?!=))": (),
    }
    everywhere = ("store/transition.c", "state/", "admin/checkpoint/", "admin/storage/salvage_")
    for name in tree("src/engine/*.[ch]"):
        code = code_of(name)
        for pattern, files in may_use.items():
            if not name.removeprefix("src/engine/").startswith(everywhere + files):
                for m in re.finditer(pattern, code):
                    number = code.count("\n", 0, m.start()) + 1
                    yield f"{name}:{number}: {m.group()} is only for engine/store/transition.c"


def job_decisions_take_plain_inputs():
    for name in tree("src/engine/redrive/jobs/decision.[ch]", "src/engine/redrive/jobs/phase.[ch]"):
        for header in re.findall(r'#include "(engine/[^"]+)"', text_of(name)):
            if header not in ("engine/redrive/jobs/decision.h", "engine/redrive/jobs/phase.h"):
                yield f"{name}: a pure module may not include \"{header}\""


def prose_wraps():
    """Tables, headings and code are as wide as they are; so is one word, which a code span is, too."""
    for name in tree("*.md"):
        text = re.sub(r"^```.*?^```", lambda m: re.sub(r"[^\n]", "", m.group()), text_of(name), flags=re.M | re.S)
        for number, line in enumerate(text.splitlines(), 1):
            is_prose = not line.startswith(("|", "#", "    "))
            if is_prose and len(line) > PROSE_COLUMNS and " " in re.sub(r"`[^`]*`", "", line).strip():
                yield f"{name}:{number}: {len(line)} columns, more than {PROSE_COLUMNS}"


def nothing_is_left_to_do():
    for name in tree():
        if name in MARKERS_NAMED_IN or name.endswith(".png"):
            continue
        for number, line in enumerate(text_of(name).splitlines(), 1):
            m = MARKERS.search(line)
            if m:
                yield f"{name}:{number}: {m.group()}"


RULES = [
    includes_follow_the_layers,
    folders_have_no_cycle,
    engine_uses_only_lower_layers,
    engine_modules_have_their_own_headers,
    includes_stay_in_the_tree_or_its_folder,
    no_test_is_imported,
    every_source_is_built,
    files_and_functions_are_short,
    no_banned_function,
    engine_reads_only_the_effective_policy,
    only_the_consumer_service_claims,
    only_the_transition_table_changes_messages,
    job_decisions_take_plain_inputs,
    prose_wraps,
    nothing_is_left_to_do,
]


def main():
    if not tree("src/*.[ch]"):
        sys.exit("check_source.py: no sources found")
    failed = 0
    for rule in RULES:
        findings = list(rule())
        failed += bool(findings)
        for finding in findings:
            print(finding)
    print(f"{len(RULES) - failed} passed, {failed} failed")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
