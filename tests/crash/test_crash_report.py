"""A server that crashes logs its version, the thread and the stack, and then dies of the signal."""
import contextlib
import json
import os
import pathlib
import re
import resource
import signal
import subprocess

import pytest

from lib.client import Client
from lib.crash_reports import crash, failed_assertion, fault, functions, signal_thread, symbolize, thread_id
from lib.machine import output
from lib.release_files import ProgramServer
from lib.server import NIXIE, ROOT, Server, run

FRAME = r"FATAL stack frame=(unknown|[\w.+-]+\+0x[0-9a-f]+)"


@pytest.fixture
def serve(tmp_path):
    """Starts servers that may dump their core only where a test allows it."""
    with contextlib.ExitStack() as stack:
        def start(*flags, prefix=(), **options):
            server = ProgramServer(["prlimit", "--core=0:", "env", "--chdir", tmp_path, *prefix, NIXIE], tmp_path / "data", *flags,
                                   test_clock=False, **options)
            stack.callback(Server.kill, server)
            return server.start()
        yield start


def report(log):
    """The fatal lines, without their times."""
    return [line.split(" ", 2)[2] for line in log.splitlines() if " FATAL " in line]


def provoke(server, trigger):
    """Makes the loop accept a connection, and the log thread sync."""
    trigger.touch()
    with contextlib.suppress(OSError), server.connect() as connection:
        connection.sendall(b"PUT /queues/q HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
        connection.recv(1)


@pytest.mark.parametrize("name", ["SIGSEGV", "SIGBUS", "SIGFPE", "SIGILL", "SIGABRT"])
def test_the_report_has_the_build_and_the_stack_and_nothing_else(serve, tmp_path, name):
    server = serve("--log-level", "error")
    Client(server).queue("orders").enqueue("a secret payload")
    log = crash(server, signal.Signals[name])
    build = json.loads(run("version", "--json").stdout)
    [build_id] = re.findall(r"Build ID: (\w+)", output("readelf", "--notes", NIXIE))
    head, *frames = report(log)
    assert head == f"FATAL crashed signal={name} thread=loop version={build['version']} commit={build['commit']} build_id={build_id}"
    assert all(re.fullmatch(FRAME, frame) for frame in frames) and "secret" not in log
    assert any("frame=libuv.so.1+0x" in frame for frame in frames)
    stack = functions(log, NIXIE, tmp_path)
    assert ("serve_main", "serve.c") in stack and "crash.c" not in dict(stack).values()


@pytest.mark.parametrize(("thread", "function"), [("log", ("run", "log_thread.c")), ("scrub", ("run_thread", "scrubber.c"))])
def test_another_thread(serve, tmp_path, thread, function):
    server = serve("--scrub-interval", "1")
    Client(server).queue("orders").enqueue("x")
    log = crash(server, signal.SIGSEGV, thread)
    assert f" thread={thread} " in log and function in functions(log, NIXIE, tmp_path)


def test_the_background_thread(serve):
    server = serve()
    assert Client(server).get("/metrics").status == 200
    assert " thread=background " in crash(server, signal.SIGSEGV, "background")


@pytest.mark.parametrize("kind", ["null", "overflow"])
@pytest.mark.parametrize(("thread", "function"), [("loop", "accept4"), ("log", "fdatasync")])
def test_a_real_fault(serve, tmp_path, thread, function, kind):
    server = serve(env=fault(tmp_path / "trigger", function, kind))
    provoke(server, tmp_path / "trigger")
    assert server.wait() == -signal.SIGSEGV
    head, innermost, *_ = report(server.stderr())
    assert f"signal=SIGSEGV thread={thread} " in head
    offset = innermost.removeprefix("FATAL stack frame=fault.so+")
    assert output("addr2line", "-fe", ROOT / "build/fault.so", offset).split()[0] == {"null": "fault_in", "overflow": "recurse"}[kind]


def test_an_address_outside_the_code_is_not_written(serve, tmp_path):
    server = serve(env=fault(tmp_path / "trigger", "accept4", "wild call"))
    provoke(server, tmp_path / "trigger")
    assert server.wait() == -signal.SIGSEGV
    assert report(server.stderr())[1] == "FATAL stack frame=unknown"


def test_a_fault_in_the_unwinder_keeps_the_frames_before_it(serve, tmp_path):
    server = serve(env=fault(tmp_path / "trigger", "accept4", "damaged stack"))
    provoke(server, tmp_path / "trigger")
    assert server.wait() == -signal.SIGSEGV
    assert "frame=fault.so+0x" in report(server.stderr())[1] and "5ec2e7" not in server.stderr()


def test_two_threads_at_once_write_one_report(serve, tmp_path):
    server = serve()
    thread_id(server, "log")
    server.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, server.process.pid, os.WSTOPPED)
    signal_thread(server, "loop", signal.SIGSEGV)
    signal_thread(server, "log", signal.SIGBUS)
    server.process.send_signal(signal.SIGCONT)
    name = signal.Signals(-server.wait()).name
    thread, function = {"SIGSEGV": ("loop", ("serve_main", "serve.c")), "SIGBUS": ("log", ("run", "log_thread.c"))}[name]
    head, *frames = report(server.stderr())
    assert f"signal={name} thread={thread} " in head and all(re.fullmatch(FRAME, frame) for frame in frames)
    assert function in functions(server.stderr(), NIXIE, tmp_path)


def test_a_hung_unwinder_does_not_prevent_the_death(serve, tmp_path):
    server = serve(env={**fault(tmp_path / "trigger", "none", "none"), "HUNG_UNWINDER": "1"})
    (tmp_path / "trigger").touch()
    [head] = report(crash(server, signal.SIGBUS))
    assert "signal=SIGBUS" in head


def test_a_full_pipe_does_not_prevent_the_death(tmp_path):
    reader, writer = os.pipe2(os.O_NONBLOCK)
    with open(reader), open(writer):
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(writer, bytes(4096))
        os.set_blocking(writer, True)
        assert failed_assertion(NIXIE, tmp_path, stderr=writer).returncode == -signal.SIGABRT


def test_the_core_is_dumped_like_that_of_any_program(serve, tmp_path):
    def ending(process):
        _, limit = resource.getrlimit(resource.RLIMIT_CORE)
        resource.prlimit(process.pid, resource.RLIMIT_CORE, (limit, limit))
        process.send_signal(signal.SIGSEGV)
        return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT).si_code

    with subprocess.Popen(["sleep", "600"], cwd=tmp_path) as other:
        assert ending(other) == ending(serve().process)


@pytest.mark.skipif(os.geteuid() != 0, reason="a PID namespace needs root")
def test_the_first_process_of_a_container_ends_too(serve, tmp_path):
    """The kernel ignores a signal that it raises."""
    options = {"prefix": ["unshare", "--pid", "--kill-child"], "env": fault(tmp_path / "trigger", "accept4", "null")}
    server = serve(**options)
    os.kill(int(pathlib.Path(f"/proc/{server.process.pid}/task/{server.process.pid}/children").read_text()), signal.SIGABRT)
    assert server.wait() == 128 + signal.SIGABRT and "signal=SIGABRT" in server.stderr()
    server = serve(**options)
    provoke(server, tmp_path / "trigger")
    assert server.wait() == -signal.SIGSEGV and server.stderr().count("signal=SIGSEGV") == 1


def test_a_failed_assertion_in_json(tmp_path):
    done = failed_assertion(NIXIE, tmp_path, "--log-format", "json")
    assert done.returncode == -signal.SIGABRT
    _, head, assertion, *frames = map(json.loads, done.stderr.splitlines())
    assert (head["level"], head["message"], head["signal"], head["thread"]) == ("fatal", "crashed", "SIGABRT", "loop")
    assert assertion["message"] == "assertion failed" and assertion["file"].endswith("src/net/loop.c")
    assert f"assert({assertion['expression']})" in (ROOT / "src/net/loop.c").read_text().splitlines()[assertion["line"] - 1]
    assert {frame["message"] for frame in frames} == {"stack"}
    assert re.search(rf"loop_new at \S*loop\.c:{assertion['line']}\b", symbolize(done.stderr, NIXIE, tmp_path).stdout)


@pytest.mark.parametrize("form", ["text", "json"])
@pytest.mark.parametrize("prefix", ["Jan 08 09:45:02 host nixie[812]: ", "nixie-1  | 2027-01-08T09:45:02.123456789Z "])
def test_the_command_reads_lines_with_prefixes(serve, tmp_path, form, prefix):
    server = serve("--log-format", form)
    assert Client(server).get("/healthz").status == 200  # the loop is running
    log = crash(server, signal.SIGSEGV)
    printed = symbolize("".join(prefix + line for line in log.splitlines(keepends=True)), NIXIE, tmp_path).stdout
    assert "SIGSEGV" in printed and "libuv.so.1+0x" in printed and "serve_main at " in printed


def test_the_command_refuses_the_symbols_of_another_build(serve, tmp_path):
    log = crash(serve(), signal.SIGSEGV)
    other = re.sub(r"build_id=\w+", "build_id=0123abcd", log)
    done = symbolize(other, NIXIE, tmp_path)
    assert done.returncode == 1 and "0123abcd" in done.stderr and " at " not in done.stdout
    assert symbolize(other + log, NIXIE, tmp_path).stdout.count("serve_main at ") == 1


def test_the_command_needs_a_crash_and_symbols(serve, tmp_path):
    done = symbolize("INFO stopped\n", NIXIE, tmp_path)
    assert done.returncode == 1 and "no crash" in done.stderr
    output("strip", "-o", tmp_path / "stripped", NIXIE)
    done = symbolize(crash(serve(), signal.SIGSEGV), tmp_path / "stripped", tmp_path)
    assert done.returncode == 1 and "no symbols" in done.stderr
