"""Collected letters are compared with neighboring records, else with other causes, else only with their error."""
import json
import subprocess

import pytest

from lib.kafka_source import KafkaSource, spring
from lib.server import NIXIE, Server

GOOD = {"currency": "EUR", "address": "Main Street"}
BUGS = {4: ({"currency": "XTS"}, "no exchange rate"), 9: ({"address": None}, "the address is required")}


@pytest.fixture
def collect(kafka, tmp_path):
    """Returns a source with the letters of 200 records in two partitions. The consumer has yet to reach 20 further bad records."""
    def add(bugs=BUGS, allows_topic=True, offset_error=0, **settings):
        topic, dlt = kafka.create_topic(partitions=2), kafka.create_topic()
        records, letters = [], []
        for partition in range(2):
            for offset in range(110):
                changes, error = bugs.get(offset % 10, ({}, None)) if offset < 100 else (BUGS[4][0], None)
                value = json.dumps({"id": offset, **GOOD, **changes})
                records.append({"value": value, "partition": partition})
                if error:
                    trace = f"shop.Bug{offset % 10}Exception: {error}\n\tat shop.Orders.step{offset % 10}(Orders.java:7)\n"
                    letters.append({"value": value,
                                    "headers": [("host", "a"), *spring(topic, offset + offset_error, partition, trace=trace)]})
        kafka.produce(topic, records)
        kafka.produce(dlt, letters)
        source = KafkaSource(server, kafka, dead=[dlt], allow=[topic if allows_topic else "other"], **settings).add()
        source.letters(len(letters))
        return source

    with Server(tmp_path / "data", test_clock=False) as server:
        yield add


def key_of(source, title):
    (key,) = (group["key"] for group in source.call("GET", "/groups")["groups"] if title in group["title"])
    return key


def compare(source, title="Bug4"):
    comparison = source.call("GET", f"/groups/{key_of(source, title)}/differences")
    assert all(d["succeeded"]["compared"] > 0 for d in comparison["differences"])
    return comparison.get("baseline"), comparison["succeeded"], [d["filter"] for d in comparison.get("hints", comparison["differences"])]


def page(source, title="Bug4"):
    command = [NIXIE, "--server", f"127.0.0.1:{source.server.port}", "group", key_of(source, title), "-o", "table"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def test_neighbors_are_the_records_that_were_passed_without_a_failure(collect):
    source = collect()
    counts = source.counts()
    assert compare(source) == ("neighbors", 152, ['payload.currency:"XTS"'])
    assert compare(source, "Bug9") == ("neighbors", 160, ["payload.address:null"])
    assert 'is "XTS" in 100% of these letters and 0% of neighboring records without a failure' in page(source)
    assert source.counts() == counts


def test_the_record_of_a_redriven_letter_is_no_neighbor(collect):
    source = collect()
    source.call("POST", f"{source.queue_path}/messages/{source.letters(40)[0]['id']}/replay", {})
    source.wait_status(sent=1)
    assert compare(source)[:2] == ("neighbors", 152)


def test_masks_apply(collect):
    assert compare(collect(policy={"mask": ["payload.currency"]})) == ("neighbors", 152, [])


@pytest.mark.parametrize("settings, reason", [
    ({"allows_topic": False}, "could not be read: the source does not allow"),
    ({"options": {"originals": "none"}}, "could not be read: the source's option"),
    ({"offset_error": 1}, "Differences between 20 dead letters and 20 letters of other causes"),
])
def test_without_neighbors_the_other_causes_are_compared(collect, settings, reason):
    source = collect(**settings)
    assert compare(source) == ("other_causes", 0, ['payload.currency:"XTS"'])
    assert compare(source, "Bug9")[2][0] == "payload.address:null"
    assert reason in page(source)


def test_a_range_sets_a_cause_apart_from_several_others(collect):
    bugs = {n: ({"items": [1]}, "boom") for n in range(3)} | {4: ({"items": [1] * 9}, "boom")}
    assert "payload.items has at least 9 items" in page(collect(bugs, allows_topic=False))


@pytest.mark.parametrize("error, filters", [("unknown currency", ['payload.currency:"XTS"']), ("boom", []),
                                            ("the currency service is unavailable", [])])
def test_a_single_cause_shows_the_fields_that_its_error_names(collect, error, filters):
    source = collect({4: ({"currency": "XTS"}, error)}, allows_topic=False)
    assert compare(source) == ("none", 0, filters)
    assert "There are no succeeded messages to compare with. The error points to" in page(source)
