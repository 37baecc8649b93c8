"""Marks a reported failure as final, so that `protect` does not retry it.

The trace ends with a note. That needs no new member in the report, so every release of the server accepts and stores it.
"""
from ._errors import cut_middle

NOTE = "The task has declared this failure final.\n"  # the same text is in src/model/dialect/workflow.c
TRACE_BYTES_MAX = 31 * 1024  # the server shortens a trace above 32 KiB, and might drop the note


def with_note(trace: str) -> str:
    return cut_middle(trace, TRACE_BYTES_MAX).rstrip("\n") + "\n" + NOTE
