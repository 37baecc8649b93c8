"""The package of symbols turns a crash report of the packaged program into functions."""
import resource
import signal

from lib.crash_reports import crash, functions
from lib.machine import output
from lib.release_files import ProgramServer


def test_a_crash_of_the_packaged_program_names_the_function(package, tmp_path):
    output("dpkg-deb", "--extract", package, tmp_path)
    program, script = tmp_path / "usr/bin/nixie", tmp_path / "usr/share/nixie/symbolize"
    assert ".symtab" not in output("readelf", "--sections", program)
    with ProgramServer([program], tmp_path / "data") as server:
        resource.prlimit(server.process.pid, resource.RLIMIT_CORE, (0, 0))
        log = crash(server, signal.SIGSEGV)
    assert ("serve_main", "serve.c") in functions(log, package.with_name("nixie-dbgsym.deb"), tmp_path, script=script)
