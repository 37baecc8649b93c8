"""The time that nixie stats states for a bar agrees with the number of bars."""
import pytest


@pytest.mark.parametrize("start, duration, bars", [("30m", "1m00s", 31), ("90m", "2m00s", 46), ("150m", "3m00s", 51)])
def test_bars_cover_the_range(cli, start, duration, bars):
    cli.put("x")
    head, *lines = cli.table("stats", cli.queue, "--from", start)
    [waiting] = [line for line in lines if line.startswith("waiting")]
    assert head.endswith(f", {duration} a bar")
    assert len(waiting.partition(" 1  ")[2]) in (bars - 1, bars)  # the range may end on a full minute
