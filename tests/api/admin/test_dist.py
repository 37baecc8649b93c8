"""What dist/ ships for Prometheus and Grafana: it names only series that there are, and each alerting rule fires when it should,
and not before. Prometheus judges the rules, over scrapes of a server under the test clock."""
import json
import re

import pytest

from lib.alert_rules import NAMES, RULES, firing
from lib.client import Client, at
from lib.metrics import metrics
from lib.server import ROOT

DASHBOARD = (ROOT / "dist" / "grafana.json").read_text()
FOR = {name: int(n or 0) * {"m": 1, "h": 60}[unit or "m"]
       for name, n, unit in re.findall(r"- alert: (\w+)\n +expr: [^\n]*\n(?: +for: (\d+)([mh])\n)?", RULES)}
TARGET = {"job": "any", "instance": "nixie:8072"}


# -- Prometheus -------------------------------------------------------------------------------------------------------------


def series(scrapes):
    """Those of the scrapes, one value a minute: {name and labels: values as promtool reads them}; and the last minute. The last
    values hold on."""
    minutes = []
    for seconds, _ in scrapes:
        minutes.append(max(seconds // 60, minutes[-1] + 1 if minutes else 0))
    found = {}
    for i, (_, families) in enumerate(scrapes):
        lasts = minutes[i + 1] - minutes[i] if i + 1 < len(scrapes) else 200
        for _, samples in families.values():
            for (name, labels), value in samples.items():
                text = name + "{" + ",".join(f"{k}={json.dumps(v)}" for k, v in [*labels, *TARGET.items()]) + "}"
                found.setdefault(text, [f"_x{minutes[i]}"] if minutes[i] else []).append(f"{value:.17g}+0x{lasts - 1}")
    return {text: " ".join(values) for text, values in found.items()}, minutes[-1]


# -- the scenarios ----------------------------------------------------------------------------------------------------------


class World:
    """A server, a queue, and what was scraped when."""

    def __init__(self, start, *flags, **options):
        self.client = Client(start(*flags, **options))
        self.queue = self.client.queue("orders")
        self.scrapes = []

    def scrape(self, seconds):
        """The time moves on, and the series are read: by a request that is none of a person's work."""
        self.client.get("/queues", now=at(seconds))
        self.scrapes.append((seconds, metrics(self.client)))

    def kill(self, n, seconds, **failure):
        for _ in range(n):
            self.queue.enqueue("x", now=at(seconds), max_retries=1)
            self.queue.fail(self.queue.claim(now=at(seconds)), now=at(seconds), **{"error": "boom", **failure})

    def firing(self, tmp_path, name):
        values, minute = series(self.scrapes)
        rule = RULES.split(f"- alert: {name}\n")[1].split("- alert:")[0]
        values = {text: v for text, v in values.items() if text.partition("{")[0] in rule}  # a day of all series is slow to evaluate
        return name in firing(tmp_path, values, minute + FOR[name])


def dead_letters(w):
    w.queue.put(now=at(0))
    w.kill(1, 1)
    w.scrape(10)
    yield
    w.scrape(3700)


def death_rate(w):
    w.queue.put(now=at(0))
    for t in range(0, 86401, 3600):
        w.scrape(t)
    w.kill(6, 86401)
    w.scrape(86460)
    yield
    w.kill(6, 86461)
    w.scrape(86520)


def new_cause(w):
    w.queue.put(now=at(0))
    w.kill(1, 1)
    w.scrape(2)
    w.scrape(1000)
    yield
    w.kill(1, 1001, error_class="Another")
    w.scrape(1100)


def retention(share):
    def scenario(w):
        w.queue.put(now=at(0), retention={"dead_seconds": 10000})
        w.kill(1, 0)
        w.scrape(int(share * 10000) - 10)
        yield
        w.scrape(int(share * 10000) + 10)
    return scenario


def expire_soon(w):
    w.queue.put(now=at(0), retention={"dead_seconds": 100000})
    w.kill(1, 0)
    w.scrape(13000)
    yield
    w.scrape(14000)


def expired(w):
    w.queue.put(now=at(0), retention={"dead_seconds": 100})
    w.kill(1, 0)
    w.scrape(50)
    yield
    w.scrape(200)


def dies_again(w):
    w.queue.put(now=at(0))
    w.kill(10, 0)
    w.scrape(1)
    letters = w.queue.letters(now=at(2))
    for m in letters:
        w.queue.replay(m, now=at(2))
    claimed = w.queue.claim_many(10, now=at(3))
    for m in claimed[:7]:
        w.queue.succeed(m, now=at(3))
    w.queue.fail(claimed[7], now=at(3), error="boom")
    w.scrape(4)
    yield
    w.queue.fail(claimed[8], now=at(5), error="boom")
    w.scrape(6)


def paused(w):
    w.queue.put(now=at(0))
    w.scrape(1)
    yield
    w.queue.pause(now=at(2))
    w.scrape(3)


def breaker(w):
    w.queue.put(now=at(0), breaker={"min_outcomes": 3, "open_seconds": 3600})
    w.kill(2, 1)
    w.scrape(2)
    yield
    w.kill(1, 3)
    w.scrape(4)


def outrun(w):
    w.queue.put(now=at(0))
    w.kill(3, 0)
    w.scrape(1)
    for m in w.queue.letters(now=at(2)):
        w.queue.replay(m, now=at(2))
    claimed = w.queue.claim_many(3, now=at(3))
    w.scrape(4)
    yield
    for m in claimed:
        w.queue.fail(m, now=at(5), error="boom")
    w.kill(1, 5)
    w.scrape(6)


def disk(w):
    w.queue.put(now=at(0))
    w.scrape(1)
    yield
    refused = 0
    for _ in range(100):
        refused += w.client.post(w.queue.path + "/messages", {"payload": "x" * 400000}).status == 507
    assert refused > 5
    w.scrape(2)


def objective_missed(w):
    w.queue.put(now=at(0), objectives={"finish_seconds": 300})
    w.queue.enqueue(now=at(0))
    w.scrape(290)
    yield
    w.scrape(310)


SCENARIOS = {
    "NixieObjectiveMissed": objective_missed,
    "NixieDeadLetters": dead_letters, "NixieDeathRateStep": death_rate, "NixieNewCause": new_cause,
    "NixieRetentionHalfUsed": retention(0.5), "NixieRetentionNearlyUsed": retention(0.8),
    "NixieDeadLettersExpireSoon": expire_soon, "NixieDeadLettersExpired": expired, "NixieRedriveDiesAgain": dies_again,
    "NixieQueuePaused": paused, "NixieBreakerOpen": breaker, "NixieDeathsOutrunRedrives": outrun, "NixieDiskNearlyFull": disk,
    "NixieLogFull": disk, "NixieServerErrors": disk}


def backlog(ready, claims="0+1000x60", **gauges):
    values = {"queue_ready": ready, "claims_total": claims, "queue_oldest_ready_age_seconds": "0+60x60", **gauges}
    return {f'nixie_{name}{{queue="q"}}': value for name, value in values.items()}


# What cannot be had in a test's time, or must not: values a minute, before and after.
ROOM = {"nixie_log_bytes{}": "64000000+0x120"}
READY = {'nixie_claims_total{queue="q"}': "7+0x20", 'nixie_queue_paused{queue="q"}': "0+0x20", 'nixie_queue_breaker_state{queue="q"}': "0+0x20"}
UP = {f'nixie_cluster_node_up{{job="j",node="{n}"}}': "1+0x60" for n in "abc"} | {'nixie_cluster_epoch{job="j"}': "3+0x60"}
VALUES = {
    "NixieDown": ({'up{job="a",instance="b"}': "1+0x9 0 1+0x9", 'up{job="other",instance="b"}': "0+0x20",
                   'nixie_build_info{job="a",instance="b"}': "1+0x9 _ 1+0x9"}, 11,
                  {'up{job="a",instance="b"}': "1+0x9 0+0x9", 'nixie_build_info{job="a",instance="b"}': "1+0x9 stale"}, 12),
    "NixieBackupStale": ({'nixie_backup_timestamp_seconds{job="never"}': "0+0x1600",
                          "nixie_backup_timestamp_seconds{}": "3600+0x1600"}, 1590,
                         {"nixie_backup_timestamp_seconds{}": "60+0x1600"}, 1590),
    "NixieBackupLag": ({"nixie_backup_lag_seconds{}": "0.3+0x8 1800 0.3"}, 9, {"nixie_backup_lag_seconds{}": "0.3+0x4 30+60x9"}, 9),
    "NixieClockJumped": ({"nixie_clock_grace{}": "1 0+0x20"}, 15, {"nixie_clock_grace{}": "0+0x12 1+0x5"}, 15),
    "NixieClockAhead": ({"nixie_clock_ahead_seconds{}": "90-6x15"}, 10, {"nixie_clock_ahead_seconds{}": "7200-6x15"}, 10),
    "NixieClockSkew": ({"nixie_clock_skew_seconds{}": "0+0x8 90 90 0"}, 10, {"nixie_clock_skew_seconds{}": "90+0x15"}, 10),
    "NixieRestoreHold": ({"nixie_restore_hold{}": "1+0x9 0+0x20"}, 20, {"nixie_restore_hold{}": "1+0x30"}, 20),
    "NixieScrubStale": ({"nixie_scrub_age_seconds{}": "86400+60x20"}, 15, {"nixie_scrub_age_seconds{}": "604800+60x20"}, 15),
    "NixieRestarts": ({"nixie_start_time_seconds{}": "1 200 400+0x15"}, 10, {"nixie_start_time_seconds{}": "1 200 400 600+0x15"}, 10),
    "NixieDiskHung": ({"nixie_disk_hung{}": "1 0+0x9"}, 5, {"nixie_disk_hung{}": "0+0x4 1+0x4"}, 5),
    "NixieDiskFillsUp": ({**ROOM, "nixie_log_capacity_bytes{}": "9000000000-1000000x120"}, 100,
                         {**ROOM, "nixie_log_capacity_bytes{}": "9000000000-50000000x120"}, 100),
    "NixieNobodyClaims": ({**READY, 'nixie_queue_oldest_ready_age_seconds{queue="q"}': "900+60x20",
                           'nixie_claims_total{queue="q"}': "7+1x20"}, 15,
                          {**READY, 'nixie_queue_oldest_ready_age_seconds{queue="q"}': "0+60x20"}, 15),
    "NixieWorkersBehind": (backlog("100000-1000x60"), 40, backlog("100000-10x60"), 40),
    "NixieFailingCause": ({'nixie_queue_failing_causes{queue="q"}': "0+0x9"}, 5, {'nixie_queue_failing_causes{queue="q"}': "0+0x4 1"}, 5),
    "NixieBalanceBroken": ({'nixie_queue_conservation_holds{queue="q"}': "1+0x9"}, 5,
                           {'nixie_queue_conservation_holds{queue="q"}': "1+0x3 0+0x9"}, 5),
    "NixieDataDamaged": ({"nixie_damaged_messages{}": "0+0x9", "nixie_damaged_records{}": "0+0x9"}, 5,
                         {"nixie_damaged_messages{}": "0+0x3 1+0x9", "nixie_damaged_records{}": "0+0x9"}, 5),
    "NixieDescriptorsRunOut": ({"nixie_open_fds{}": "800+0x20", "nixie_max_fds{}": "1024+0x20"}, 15,
                               {"nixie_open_fds{}": "900+0x20", "nixie_max_fds{}": "1024+0x20"}, 15),
    "NixieMemoryNearlyFull": ({"nixie_memory_retained_bytes{}": "900+0x20", "nixie_memory_capacity_bytes{}": "0+0x20"}, 15,
                              {"nixie_memory_retained_bytes{}": "900+0x20", "nixie_memory_capacity_bytes{}": "1000+0x20"}, 15),
    "NixieMemoryFull": ({"nixie_memory_full{}": "1 0+0x20"}, 15, {"nixie_memory_full{}": "0+0x12 1 0 0"}, 15),
    "NixieCertificateExpires": ({"nixie_tls_certificate_expiry_timestamp_seconds{}": f"{15 * 86400}+0x9"}, 5,
                                {"nixie_tls_certificate_expiry_timestamp_seconds{}": f"{13 * 86400}+0x9"}, 5),
    "NixieFailover": ({'nixie_cluster_failover_age_seconds{job="j",reason="timeout"}': "0+60x17 stale",
                       'nixie_cluster_failover_age_seconds{job="j",reason="operator"}': "_x18 0+60x5"}, 20,
                      {'nixie_cluster_failover_age_seconds{job="j",reason="timeout"}': "9000+60x16 20 stale"}, 20),
    "NixieNodeAway": (UP, 30, {**UP, 'nixie_cluster_node_up{job="j",node="b"}': "1+0x9 0+0x25"}, 30),
    "NixieNodeBehind": ({**UP, 'nixie_cluster_behind_bytes{job="j",node="b"}': "9000000000+0x4 0+0x50"}, 20,
                        {**UP, 'nixie_cluster_behind_bytes{job="j",node="b"}': "0+0x9 300000000+0x50"}, 20),
    "NixieKafkaErrors": ({'nixie_cluster_node_kafka_failing{job="j",node="b"}': "0+0x17 1+0x3"}, 20,
                         {'nixie_cluster_node_kafka_failing{job="j",node="b"}': "0+0x4 1+0x30"}, 20),
    "NixieLogMovedAside": ({'nixie_cluster_log_moved_aside{job="j",node="b"}': "0+0x30"}, 20,
                           {'nixie_cluster_log_moved_aside{job="j",node="b"}': "0+0x4 1+0x30"}, 20),
    "NixieSettingsDiffer": ({'nixie_cluster_settings_differ{job="j",node="b"}': "0+0x17 1+0x3"}, 20,
                            {'nixie_cluster_settings_differ{job="j",node="b"}': "0+0x4 1+0x30"}, 20),
    "NixieSourceFailing": ({"nixie_source_failing{}": "0+0x17 1+0x3"}, 20,
                           {"nixie_source_failing{}": "0+0x4 1+0x30"}, 20),
    "NixieSourceWarning": ({"nixie_source_warning{}": "0+0x9 1+0x30"}, 20,
                           {"nixie_source_warning{}": "1+0x30"}, 20),
    "NixieCredentialsFailing": ({"nixie_credentials_failing{}": "0+0x17 1+0x3"}, 20,
                                {"nixie_credentials_failing{}": "0+0x4 1+0x30"}, 20),
    "NixieSourceLag": ({"nixie_source_lag{}": "90000-100x30"}, 20,
                       {"nixie_source_lag{}": "10000+100x30"}, 20),
    "NixieSourceLostRecords": ({"nixie_source_lost_total{}": "7+0x30"}, 20,
                               {"nixie_source_lost_total{}": "_x15 7+0x15"}, 20),
    "NixieConsumerStalled": ({"nixie_source_stalled_partitions{}": "0+0x30"}, 20,
                             {"nixie_source_stalled_partitions{}": "0+0x9 2+0x30"}, 20),
    "NixieNothingConfirmed": ({'nixie_cluster_confirmed_age_seconds{job="j"}': "0.4+0x20"}, 15,
                              {'nixie_cluster_confirmed_age_seconds{job="j"}': "0.4+0x9 31+60x20"}, 15),
}


def test_every_rule_has_its_scenario():
    assert sorted(NAMES) == sorted([*SCENARIOS, *VALUES]) and RULES.count("- alert:") == len(NAMES)


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_rule_fires(start, tmp_path, name):
    flags = ["--payload-max", "512K", "--segment-bytes", "1M", "--data-max-bytes", "16M"] if SCENARIOS[name] is disk else []
    world = World(start, *flags)
    scenario = SCENARIOS[name](world)
    next(scenario)
    assert not world.firing(tmp_path, name), "too soon"
    assert next(scenario, "end") == "end"
    assert world.firing(tmp_path, name)
    world.client.close()


@pytest.mark.parametrize("name", VALUES)
def test_the_rule_fires_for_these_values(tmp_path, name):
    before, minute, after, later = VALUES[name]
    assert firing(tmp_path, before, minute) == set()
    assert firing(tmp_path, after, later) == {name}


def test_an_upload_that_has_never_succeeded_is_stale(tmp_path):
    values = {"nixie_backup_timestamp_seconds{}": "0+0x9", "nixie_backup_upload_age_seconds{}": f"{26 * 3600 - 300}+60x9"}
    assert firing(tmp_path, values, 4) == set()
    assert firing(tmp_path, values, 6) == {"NixieBackupStale"}


@pytest.mark.parametrize("days, left, fires", [(6, 6, False), (6, 1.6, False), (6, 1.4, True), (6, 0, True), (90, 15, False), (90, 13, True)])
def test_the_certificate_rule_follows_the_lifetime(tmp_path, days, left, fires):
    now = 5 * 60
    values = {f"nixie_tls_certificate_{end}_timestamp_seconds{{}}": f"{now + round(offset * 86400)}+0x9"
              for end, offset in (("start", left - days), ("expiry", left))}
    assert firing(tmp_path, values, 5) == ({"NixieCertificateExpires"} if fires else set())


@pytest.mark.parametrize("values, expected", [
    (backlog("500+0x60", claims="7+0x60"), {"NixieNobodyClaims"}), (backlog("500+0x60", queue_needs_consumers="0+0x60"), set()),
    (backlog("500+0x60", queue_paused="1+0x60"), set())])
def test_a_backlog_that_is_not_due_to_slow_workers(tmp_path, values, expected):
    assert firing(tmp_path, values, 40) == expected


def test_a_delay_queue_needs_no_consumers(start, tmp_path):
    w = World(start)
    arguments = {"x-message-ttl": 86400000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "orders"}
    delay = {"name": "delay", "vhost": "/", "durable": True, "auto_delete": False, "arguments": arguments}
    assert w.client.post("/definitions", {"queues": [delay]}, now=at(0)).status == 200
    w.client.queue("delay").enqueue(now=at(0))
    w.scrape(0)
    w.scrape(1800)
    assert not w.firing(tmp_path, "NixieNobodyClaims")
    w.queue.enqueue(now=at(1860))
    w.scrape(1860)
    w.scrape(3600)
    assert w.firing(tmp_path, "NixieNobodyClaims")
    w.client.close()


def test_all_are_silent_while_all_is_well(start, tmp_path):
    w = World(start)
    w.queue.put(now=at(0))
    for seconds in range(0, 7200, 60):
        w.queue.enqueue("x", now=at(seconds))
        w.queue.succeed(w.queue.claim(now=at(seconds)), now=at(seconds))
        w.scrape(seconds)
    values, minute = series(w.scrapes)
    assert firing(tmp_path, {**values, 'up{job="any",instance="nixie:8072"}': "1+0x119"}, minute) == set()
    w.client.close()


# -- the files --------------------------------------------------------------------------------------------------------------


def anchor(heading):
    return re.sub(r"[^a-z0-9 -]", "", heading.lower()).replace(" ", "-")


def test_each_rule_has_a_runbook_that_is_there():
    links = re.findall(r"- alert: (\w+)\n(?:.*\n)*?.*runbook_url: 'docs/runbook.md#([\w-]+)'", RULES)
    text = (ROOT / "docs" / "runbook.md").read_text()
    sections = re.findall(r"^## (.*)$", text, re.M)
    assert links == [(name, anchor(name)) for name in NAMES], "one section of one page, by the rule's name"
    assert sections == NAMES


def test_the_series_they_name_are_there(start):
    world = World(start)
    world.queue.put(now=at(0), retention={"dead_seconds": 1000}, objectives={"dead_share": 0})
    world.kill(1, 0)
    world.scrape(61)
    named = set(re.findall(r"\bnixie_(?!cluster_|credentials_|source_)[a-z_]+", RULES + DASHBOARD))  # see tests/cluster and tests/sources
    there = {name for _, samples in world.scrapes[-1][1].values() for name, _ in samples}
    assert named and named <= there, named - there
    world.client.close()


def test_the_dashboard():
    d = json.loads(DASHBOARD)
    assert [p["title"] for p in d["panels"] if p["type"] == "row"] == [
        "Now", "Inflow and depth", "Redrives", "Attempts, guards and ages", "The server"]
    assert {"queue", "reason"} <= {v["name"] for v in d["templating"]["list"]}
    assert len({p["id"] for p in d["panels"]}) == len(d["panels"])
    cells = set()
    for p in d["panels"]:
        g = p["gridPos"]
        mine = {(x, y) for x in range(g["x"], g["x"] + g["w"]) for y in range(g["y"], g["y"] + g["h"])}
        assert not mine & cells and g["x"] + g["w"] <= 24, p["title"]
        cells |= mine
        assert p["type"] == "row" or all(t["expr"] for t in p["targets"]), p["title"]
