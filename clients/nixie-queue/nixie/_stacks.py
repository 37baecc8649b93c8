"""The stack of a hung handler, formatted as a traceback so that the server can name the function. Any thread may call these functions."""
import sys
import threading
import traceback
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any

from ._errors import TRACE_BYTES_MAX, cut_middle

ERROR_CLASS = "attempt_timeout"

Stack = list[tuple[FrameType, int]]  # frames and their line numbers, outermost first


def _callees(frame: FrameType | None, is_caller: Callable[[FrameType], bool]) -> Stack:
    """Returns the frames below the caller, or none if it is not on this stack."""
    stack = []
    while frame is not None and not is_caller(frame):
        stack.append((frame, frame.f_lineno or frame.f_code.co_firstlineno))
        frame = frame.f_back
    return [] if frame is None else stack[::-1]


def of_thread(thread: threading.Thread, below: CodeType) -> Stack:
    return _callees(sys._current_frames().get(thread.ident or 0), lambda frame: frame.f_code is below)


def of_coroutine(coroutine: Any) -> Stack | None:
    """Omits the frame of the coroutine itself. Returns None if it has not started."""
    if getattr(coroutine, "cr_running", False):  # it blocks the thread of its loop
        return max((_callees(top, lambda frame: frame is coroutine.cr_frame) for top in sys._current_frames().values()), key=len)
    stack, awaited = [], getattr(coroutine, "cr_await", None)
    if awaited is None:
        return None
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        stack.append((frame, frame.f_lineno or frame.f_code.co_firstlineno))
        awaited = getattr(awaited, "cr_await", None)
    return stack


def describe_timeout(limit_seconds: float, stack: Stack) -> dict[str, str]:
    error = f"the attempt exceeded the time limit of {limit_seconds} s"
    frames = cut_middle("".join(traceback.StackSummary.extract(iter(stack)).format()), TRACE_BYTES_MAX)
    return {"error_class": ERROR_CLASS, "error": error, "detail": f"Traceback (most recent call last):\n{frames}{ERROR_CLASS}: {error}\n"}
