"""Reads a zone, expressions and a period. Writes cronsim's times for each expression, including three after the period."""
import bisect
import datetime
import json
import sys
import zoneinfo

from cronsim import CronSim

# For a minute or hour with an asterisk, cronsim advances by whole hours. It then misses times, or never returns, in these zones, whose
# transitions do not lead from one full hour to another.
UNEVEN_ZONES = "Australia/Lord_Howe", "Pacific/Chatham"
# It also advances to a matching day's midnight without checking that this time exists, and so runs "* 0 * * 0" at 01:00.
SKIPPED_MIDNIGHT_ZONES = ("America/Havana",)
MARGIN = 2 * 3600

name, expressions, begin, end = json.load(sys.stdin)
zone = zoneinfo.ZoneInfo(name)


def local_time(instant):
    return datetime.datetime.fromtimestamp(instant, zone).replace(tzinfo=None)


def instants_of(expression):
    if name in UNEVEN_ZONES + SKIPPED_MIDNIGHT_ZONES and any(field.startswith("*") for field in expression.split()[:2]):
        for local in CronSim(expression, local_time(begin)):
            candidates = {int(local.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1)}
            yield from (instant for instant in candidates if local_time(instant) == local)
    else:
        yield from (int(time.timestamp()) for time in CronSim(expression, datetime.datetime.fromtimestamp(begin, zone)))


def times_of(expression):
    times = []
    for instant in instants_of(expression):
        bisect.insort(times, instant)
        third_after_end = bisect.bisect(times, end) + 2
        if third_after_end < len(times) and instant > times[third_after_end] + MARGIN:
            break
    return times


json.dump([times_of(expression) for expression in expressions], sys.stdout)
