"""`GET /queues/{queue}/effective?all=true` also lists the settings that are off or have no effect, with their origins."""
import pytest

from lib.client import Client

BUILT_IN = "default", None


def settings(client, queue, query=""):
    listed = client.get(f"/queues/{queue}/effective{query}").json["settings"]
    by_name = {s["name"]: (s["value"], s["origin"], s["source"]) for s in listed}
    assert len(by_name) == len(listed)
    return by_name


def added_by_all(client, queue):
    usual = settings(client, queue)
    return {name: shown for name, shown in settings(client, queue, "?all=true").items() if usual.get(name) != shown}


@pytest.fixture
def serve(start):
    def serve(*flags, **policy):
        client = Client(start(*flags))
        client.queue("jobs").put(**policy)
        return client
    return serve


def test_all_adds_the_built_in_values(serve):
    assert added_by_all(serve(), "jobs") == {
        "protect": (False, *BUILT_IN), "retry_rejected": (False, *BUILT_IN), "outage_share": (0.5, *BUILT_IN),
        "outage_seconds": (3600, *BUILT_IN), "keep_sent_seconds": (7 * 86400, *BUILT_IN)}


def test_all_adds_a_default_that_has_no_effect_without_protect(serve):
    client = serve("--default.outage_seconds=4h", protect=False, retry_rejected=False, outage_share=0.2, keep_sent_seconds=60)
    assert added_by_all(client, "jobs") == {"outage_seconds": (4 * 3600, "server", "default.outage_seconds")}


def test_all_names_the_older_settings_as_origins(serve):
    added = added_by_all(serve("--protect", "--objectives-default", '{"dead_share": 0}'), "jobs")
    assert added["protect"] == (True, "server", "protect")
    assert added["objectives.dead_share"] == (0, "server", "objectives-default")


def test_the_queue_of_alerts_inherits_protect_but_no_retries_or_time_limit(serve):
    client = serve("--default.protect=true", "--default.max_attempt_seconds=5", "--default.max_retries=9")
    client.queue("nixie.alerts").put()
    shown = settings(client, "nixie.alerts", "?all=true")
    assert shown["protect"] == (True, "server", "default.protect")
    assert shown["max_retries"] == (3, *BUILT_IN) and "max_attempt_seconds" not in shown


def test_unknown_parameters_are_ignored_as_released_but_a_wrong_value_is_refused(serve):
    client = serve()
    assert settings(client, "jobs", "?cache=1&all=false") == settings(client, "jobs")
    assert client.get("/queues/jobs/effective?all=perhaps").status == 422
