"""A zone whose file the server would misread is refused."""
import datetime
import pathlib
import struct
from collections.abc import Callable

from lib.client import Client
from lib.server import Server

HOUR = 3600


def slim_file(rule: str, *transitions: tuple[str, float, bool]) -> bytes:
    """A TZif file that lists only these transitions, each with its day, its new offset in hours, and whether that is summer time."""
    def header(times: int, types: int) -> bytes:
        return b"TZif2" + bytes(15) + struct.pack(">6I", 0, 0, 0, times, types, 4)

    def local_type(hours: float, is_summer: bool) -> bytes:
        return struct.pack(">iBB", int(hours * HOUR), is_summer, 0)

    count = len(transitions)
    times = [int(datetime.datetime.fromisoformat(day + "T08:00Z").timestamp()) for day, _, _ in transitions]
    return b"".join([header(0, 1), local_type(0, False), b"LMT\0", header(count, count + 1), struct.pack(f">{count}q", *times),
                     bytes(range(1, count + 1)), local_type(0, False), *(local_type(*t[1:]) for t in transitions), b"LMT\0",
                     f"\n{rule}\n".encode()])


EASTERN = "EST5EDT,M3.2.0,M11.1.0"
# The file, whether every version of cctz reads it, and local noon in January and July as UTC.
FILES = {
    "regular": (slim_file(EASTERN, ("2006-10-29", -5, False), ("2007-03-11", -4, True)), True, "17:00", "16:00"),
    "southern": (slim_file("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", ("2008-04-06", 10.5, False), ("2008-10-05", 11, True)), True, "01:00", "01:30"),
    "fixed": (slim_file("<-03>3", ("2018-11-04", -2, True), ("2019-02-17", -3, False)), True, "15:00", "15:00"),
    "changed zone": (slim_file(EASTERN, ("2006-10-29", -6, False), ("2007-03-11", -4, True)), False, "17:00", "16:00"),
    "adopted summer time": (slim_file(EASTERN, ("2015-03-08", -4, False), ("2018-03-11", -4, True)), False, "17:00", "16:00"),
    "swapped": (slim_file(EASTERN, ("2018-11-04", -4, False), ("2019-01-20", -5, False)), False, "17:00", "16:00"),
}


def test_a_zone_has_the_times_of_its_rule_or_is_refused(start: Callable[..., Server], tmp_path: pathlib.Path) -> None:
    client = Client(start(env={"TZDIR": str(tmp_path)}), now="2030-01-01 00:00:00")
    for number, (case, (content, is_readable, january, july)) in enumerate(FILES.items()):
        (tmp_path / f"Zone{number}").write_bytes(content)
        reply = client.put(f"/queues/q{number}", {"schedules": [{"name": "noon", "cron": "0 12 15 1,7 *", "time_zone": f"Zone{number}"}]})
        if reply.status == 422 and not is_readable:
            assert "cannot read correctly" in reply.json["errors"][0]["message"], case
            continue
        assert reply.status == 201, case
        times = client.get(f"/queues/q{number}/schedules").json["schedules"][0]["next"]
        assert [time["at"] for time in times[:2]] == [f"2030-01-15 {january}:00", f"2030-07-15 {july}:00"], case
