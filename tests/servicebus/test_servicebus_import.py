"""nixie import-servicebus."""
import json
import pathlib

import pytest

from lib.atom import Atom
from lib.client import Client
from lib.server import Server, run

SAMPLE = pathlib.Path(__file__).with_name("Config.json").read_text(encoding="utf-8")
SECTIONS = {"queues": 2, "topics": 1, "subscriptions": 2, "rules": 2}
PLACE = "UserConfig.Namespaces[0]."


@pytest.fixture
def load(tmp_path):
    def call(server, content, *flags, **options):
        (tmp_path / "Config.json").write_bytes(content if isinstance(content, bytes) else content.encode())
        return run("import-servicebus", str(tmp_path / "Config.json"), "--server", f"http://127.0.0.1:{server.port}", *flags, **options)

    return call


@pytest.fixture(scope="module")
def imported(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("import") / "data") as server:
        result = run("import-servicebus", str(pathlib.Path(__file__).with_name("Config.json")), "--server",
                     f"http://127.0.0.1:{server.port}")
        assert counts(result, "made") == SECTIONS
        yield server


def report(result):
    assert result.returncode in (0, 3), result.stderr
    found = json.loads(result.stdout)
    assert result.returncode == (3 if found["not_carried"] else 0)
    return found


def counts(result, column):
    return {section: report(result)[section][column] for section in SECTIONS}


def skipped(result):
    return {item["what"]: item["why"] for item in report(result)["not_carried"]}


def config(**members):
    return json.dumps({"UserConfig": {"Namespaces": [members]}})


def test_settings_rules_and_the_emulators_defaults(imported):
    atom = Atom(imported)
    names = ("LockDuration", "MaxDeliveryCount", "DefaultMessageTimeToLive", "DuplicateDetectionHistoryTimeWindow")
    assert [atom.get("orders")[name] for name in names] == ["PT45S", "5", "PT30M", "PT20S"]
    assert [atom.get("intake")[name] for name in names] == ["PT1M", "3", "PT1H", "PT20S"]
    assert atom.get("intake")["ForwardTo"].endswith("/orders")
    assert atom.get("events/subscriptions/audit/rules").titles == ["$Default"]
    rules = atom.get("events/subscriptions/billing/rules")
    assert (rules.titles, rules["Label"], rules["Value"]) == (["local", "large"], "http://shop/paid", "Zürich")


@pytest.mark.parametrize("content", [
    SAMPLE, SAMPLE.replace("\n", "\r\n").encode("utf-8-sig"), SAMPLE.replace('"File"}', '"File",},') + "// end",
    SAMPLE.replace('"MaxDeliveryCount": 5', '"maxDeliveryCount": "5", "Status": null').replace('"Queues"', '"queues"'),
    SAMPLE.replace('"city": "Zürich", "tier": 2', '"tier": 2, "city": "Zürich"'),
], ids=["same", "BOM and CRLF", "trailing commas", "case and quotes", "order"])
def test_a_second_import_changes_nothing(imported, load, content):
    before = Client(imported).audit()
    assert counts(load(imported, content), "there") == SECTIONS
    assert Client(imported).audit() == before


def test_differences_are_reported_and_kept(imported, load):
    changed = SAMPLE.replace("PT45S", "PT50S").replace("> 100", "> 200").replace('"RequiresSession"', '"RequireSession"')
    assert set(skipped(load(imported, changed))) == {
        "LockDuration of queue 'orders'", "rule 'large' of subscription 'events/Subscriptions/billing'",
        PLACE + "Topics[0].Subscriptions[0].Properties.RequireSession", "RequiresSession of subscription 'events/Subscriptions/audit'"}
    assert load(imported, changed).returncode == 3
    assert Atom(imported).get("orders")["LockDuration"] == "PT45S"


def test_a_dry_run_counts_and_warns(broker, load):
    result = load(broker, SAMPLE, "--dry-run")
    assert counts(result, "made") == SECTIONS and Atom(broker).get("orders")["content"] is None
    assert "subscription 'events/Subscriptions/audit' and 1 more will discard messages" in report(result)["warnings"][0]


@pytest.mark.parametrize("flags", [["--dry-run"], []])
def test_entities_that_cannot_be_created(imported, load, flags):
    queues = [{"Name": name, "Properties": {"ForwardTo": to}} for name, to in (("a", "b"), ("b", "a"), ("c", "nowhere"))]
    assert skipped(load(imported, config(Queues=queues, Topics=[{"Name": "orders", "Subscriptions": [{"Name": "s"}]}]), *flags)) == {
        "queue 'a'": "its forwarding target 'b' was not imported", "queue 'b'": "its forwarding target 'a' forwards back to it",
        "queue 'c'": "its forwarding target 'nowhere' does not exist", "topic 'orders'": "a queue has this name",
        "subscription 'orders/Subscriptions/s'": "its topic 'orders' was not imported"}


@pytest.mark.parametrize(("content", "words"), [
    (SAMPLE.replace('"PT45S",', '"PT45S"'), "Config.json:16:"), ("{}", "no UserConfig"),
    (SAMPLE.replace("PT45S", "00:00:45"), PLACE + "Queues[1].Properties.LockDuration: must be a positive ISO 8601 duration"),
    (SAMPLE.replace(": 5,", ": 0,"), PLACE + "Queues[1].Properties: MaxDeliveryCount must be"),
    (SAMPLE.replace("> 100", ">"), PLACE + "Topics[0].Subscriptions[1].Rules[1]: invalid filter"),
    (SAMPLE.replace('"Sql"', '"SQLFilter"'), "Rules[1].Properties.FilterType: must be"), (SAMPLE.replace("intake", "ORDERS"), "same name"),
    (config(Queues=[{}]), PLACE + "Queues[0].Name: is required"), (config(Queues={}), PLACE + "Queues: must be an array"),
], ids=lambda value: value[-20:])
def test_errors_name_the_place(broker, load, content, words):
    result = load(broker, content)
    assert result.returncode == 1 and words in result.stderr
    assert Atom(broker).get("events")["content"] is None


def test_a_server_with_a_shared_access_key(tmp_path, load):
    with Server(tmp_path / "data", "--servicebus-key", "Root:a+b=") as server:
        refused = load(server, SAMPLE)
        assert refused.returncode != 0 and "SERVICEBUS_CONNECTION_STRING" in refused.stderr
        env = {"SERVICEBUS_CONNECTION_STRING": "Endpoint=sb://localhost;SharedAccessKeyName=Root;SharedAccessKey=a+b="}
        assert counts(load(server, SAMPLE, env=env), "made") == SECTIONS
