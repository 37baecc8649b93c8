"""The table of results must match the drills."""
from incidents import manual


def test_page_is_current():
    assert manual.PAGE.read_text() == manual.render(), "run `python3 -m incidents.manual` in tests/"


def test_page_shows_a_failing_cell():
    assert f"| {manual.TITLES['pika']} | Yes | **Fails** `worker-continues` | Yes |" in manual.render({"pika-02": "worker-continues"})
