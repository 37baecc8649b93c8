"""nixie export and the letters that consumers of a dead-letter queue hold."""
from lib.client import Client
from lib.server import run


def test_an_export_warns_of_letters_in_flight(start):
    client = Client(start(test_clock=False), timeout=90)
    work, dead = client.queue("work"), client.queue("dead")
    dead.put()
    work.put(max_retries=1, dead_target={"queue": dead.name})
    work.enqueue()
    work.fail(work.claim())

    def export():
        return run("export", work.name, "--server", f"{client.server.host}:{client.server.port}", timeout=90)

    whole = export()
    assert (whole.returncode, whole.stderr) == (0, "nixie: export: work: 1 letter exported\n")
    dead.claim(lease_seconds=600)
    partial = export()
    assert partial.returncode == 3 and "they held 1 at its start" in partial.stderr
