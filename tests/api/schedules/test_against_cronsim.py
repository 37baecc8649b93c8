"""Random expressions around every transition of two years. cronsim imitates Debian's cron."""
import bisect
import datetime
import json
import pathlib
import random
import subprocess
import zoneinfo

import pytest

from lib import sdk
from lib.client import Client
from lib.observe import eventually

ZONES = "Europe/Dublin Australia/Lord_Howe America/Santiago Pacific/Chatham Antarctica/Troll Europe/Berlin America/Havana".split()
HOUR, DAY = 3600, 86400
BEGIN = int(datetime.datetime(2027, 1, 1, tzinfo=datetime.UTC).timestamp())
MONTHS, WEEKDAYS = "- jan Feb MAR apr may jun jul aug sep oct nov dec".split(), "sun Mon TUE wed thu fri sat 7".split()


def utc(seconds):
    return f"{datetime.datetime.fromtimestamp(seconds, datetime.UTC):%F %T}"


def transitions(zone):
    def offset(seconds):
        return datetime.datetime.fromtimestamp(seconds, zoneinfo.ZoneInfo(zone)).utcoffset()

    return [seconds for seconds in range(BEGIN, BEGIN + 731 * DAY, HOUR) if offset(seconds) != offset(seconds - HOUR)]


def random_field(rng, values, wildcard_share, names=None):
    def item():
        first, last = (names[n] if names and rng.random() < 0.5 else n for n in sorted(rng.sample(values, 2)))
        return rng.choice([f"{first}", f"{last}", f"{first}-{last}", f"{first}-{last}/{rng.randint(1, 7)}"])

    if rng.random() < wildcard_share:
        return rng.choice(["*", "*", "*", f"*/{rng.randint(2, 5)}"])
    return ",".join(item() for _ in range(rng.randint(1, 2)))


def random_expression(rng):
    """Most hours are those in which clocks change."""
    return " ".join([random_field(rng, range(60), 0.3), random_field(rng, [0, 1, 2, 3, 4, 12, 23], 0.25), random_field(rng, range(1, 30), 0.8),
                     random_field(rng, range(1, 13), 0.9, MONTHS), random_field(rng, range(8), 0.7, WEEKDAYS)])


@pytest.mark.parametrize("zone", ZONES)
def test_times_runs_and_counts_agree(start, zone):
    oracle, rng = sdk.python(pathlib.Path(__file__).parent / "oracle"), random.Random(zone)
    client = Client(start("--durability", "none"))
    changes = transitions(zone)
    assert len(changes) >= 2
    for change in changes:
        expressions = [random_expression(rng) for _ in range(60)]
        moments = [change - 3 * DAY, *(change + n * 900 + rng.choice([0, 0, -1, 437]) for n in range(-14, 11)), change + 3 * DAY]
        question = json.dumps([zone, expressions, moments[0], moments[-1]])
        expected = json.loads(subprocess.check_output(oracle, input=question, text=True, timeout=60))
        queue = client.queue(f"at-{change}")
        queue.put(utc(moments[0]), schedules=[{"name": f"s{n}", "cron": cron, "time_zone": zone} for n, cron in enumerate(expressions)])
        runs = [set() for _ in expressions]
        for moment in moments:
            client.now = utc(moment)
            passed = [bisect.bisect(times, moment) for times in expected]
            for ran, count in zip(runs, passed, strict=True):
                ran |= {count} - {0}
            eventually(lambda queue=queue, runs=runs: queue.counts()["pending"] >= sum(map(len, runs)))
            views = client.get(f"/queues/{queue.name}/schedules").json["schedules"]
            for view, times, count, ran in zip(views, expected, passed, runs, strict=True):
                context = view["cron"], utc(moment)
                assert [time["at"] for time in view["next"]] == [utc(time) for time in times[count:count + 3]], context
                assert (view["last_run"] or {}).get("due_at") == (utc(times[count - 1]) if count else None), context
                assert view["missed"] == count - len(ran), context
        assert queue.counts()["pending"] == sum(map(len, runs))
        queue.delete(discard=True)
