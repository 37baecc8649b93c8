"""Compares the result of a drill with the list of known failures."""
import pytest


class Missed(Exception):
    """The drill ran properly, and Nixie missed an expectation of the incident."""

    def __init__(self, expectation, detail):
        super().__init__(f"{expectation}: {' '.join(str(detail).split())}")
        self.expectation = expectation


def judge(run, listed):
    """Calls `run` as a strict xfail if `listed` names an expectation: any result other than missing that one fails the test."""
    try:
        run()
    except Missed as missed:
        if missed.expectation == listed:
            pytest.xfail(str(missed))
        raise
    if listed:
        pytest.fail(f"the cell passes, but is listed as missing {listed}: remove it from failing.txt")
