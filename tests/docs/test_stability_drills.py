"""The stability page claims only the drills that pass."""
import re

from incidents import manual, stability


def test_page_is_current():
    assert stability.PAGE.read_text() == stability.render(manual.PROTECTED), "run `python3 -m incidents.manual` in tests/"


def test_a_failing_cell_is_not_claimed():
    page = stability.render([3, 11], {"pika-03"})
    assert "| 1 to 13, 15 to 17 with Celery; 1, 2, 4 to 13 with pika |" in page
    assert "protect.md) | Stable | 11 |" in page


def test_the_other_columns_claim_no_drill():
    others = re.findall(r"\| (?:Stable|Experimental) \|[^|]*(.*)", stability.PAGE.read_text())
    assert others and [text for text in others if "drill" in text.lower()] == []
