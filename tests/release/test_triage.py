"""Release 0.10 opens the data of a server with `triage_seconds`, and its acknowledgements keep their effect after an upgrade."""
import pytest

from lib.client import Client, at
from lib.on_call import DAY, HOUR
from lib.server import Server, StartFailed

from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["1c7c6cb1"], indirect=True)


def queue_at(server, seconds):
    queue = Client(server, now=at(seconds)).queue("payments")
    queue.client.get("/queues")
    return queue


def kinds_at(server, seconds):
    return [incident["kind"] for incident in queue_at(server, seconds).info()["health"].get("incidents", [])]


def test_the_release_ignores_a_page_about_unattended_letters(release, tmp_path):
    data, flags = tmp_path / "data", ("--default.objectives.triage_seconds", "1d")
    with Server(data, *flags) as server:
        queue_at(server, 0).dead()
        assert kinds_at(server, DAY) == ["unattended"]
    with Released(release / "build/nixie", data) as server:
        assert kinds_at(server, DAY) == [] and len(queue_at(server, DAY).letters()) == 1
    with Server(data, *flags) as server:
        kinds_at(server, DAY)
        assert kinds_at(server, 2 * DAY) == ["unattended"]


def test_an_acknowledgement_of_the_release_lasts_for_its_day(release, tmp_path):
    data = tmp_path / "data"
    with Released(release / "build/nixie", data) as server:
        queue = queue_at(server, 0)
        queue.put(objectives={"dead_share": 0})
        queue.dead()
        queue_at(server, 60).client.change_group(queue.groups()[0]["key"], state="acknowledged")
    with Server(data) as server:
        for seconds, incidents in (HOUR, 1), (23 * HOUR, 1), (26 * HOUR, 2):
            queue = queue_at(server, seconds - 2400)
            queue.enqueue()
            queue.succeed(queue.claim())
            queue_at(server, seconds).dead()
            assert kinds_at(server, seconds + 60) == ["dying"] * incidents


@pytest.mark.parametrize("options", [{}, {"for_seconds": HOUR}], ids=["default", "duration"])
def test_the_release_refuses_only_an_acknowledgement_with_a_duration(release, tmp_path, options):
    with Server(tmp_path / "data") as server:
        queue = queue_at(server, 0)
        queue.dead()
        queue.client.change_group(queue.groups()[0]["key"], state="acknowledged", **options)
    if options:
        with pytest.raises(StartFailed) as refusal:
            Released(release / "build/nixie", server.data).start()
        assert refusal.value.code > 0 and "Assertion" not in refusal.value.stderr
    else:
        with Released(release / "build/nixie", server.data) as released:
            assert queue_at(released, 0).groups()[0]["state"] == "acknowledged"
