"""Every part on the stability page has its evidence, which claims only the drills that pass."""
import re

from incidents import manual, stability
from lib.server import ROOT


def rows(page):
    """Returns the cells of the page's table, without their links."""
    table = re.sub(r"\[(.+?)\]\(.+?\)", r"\1", page.read_text()).rpartition("--- |\n")[2]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()]


def test_every_part_has_evidence():
    evidence = rows(stability.PAGE)
    assert [row[:2] for row in evidence] == [row[:2] for row in rows(ROOT / "docs/reference/stability.md")]
    assert evidence and all(drills != "None" or other for *_, drills, other in evidence)


def test_page_is_current():
    assert stability.PAGE.read_text() == stability.render(manual.PROTECTED), "run `python3 -m incidents.manual` in tests/"


def test_a_failing_cell_is_not_claimed():
    page = stability.render([3, 11], {"pika-03"})
    assert "| 1 to 13, 15 to 17 with Celery; 1, 2, 4 to 13 with pika |" in page
    assert "| `protect` | 11 |" in page


def test_the_other_columns_claim_no_drill():
    others = [row[-1] for page in (stability.PAGE, ROOT / "docs/reference/stability.md") for row in rows(page)]
    assert others and [text for text in others if "drill" in text.lower()] == []
