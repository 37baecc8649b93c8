"""Finishes the work that a handler has returned instead of doing it. Its message would otherwise succeed whatever became of that work."""
import asyncio
import inspect
from collections.abc import Awaitable
from concurrent.futures import Future
from typing import Any

from ._errors import PermanentError


def refuse_generator(value: Any) -> Any:
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        raise PermanentError("the task returned a generator, whose code would never run")
    return value


def wait_for(value: Any) -> Any:
    """Returns the result of a Future, and any other value unchanged. The caller must pass an awaitable to `complete`."""
    while isinstance(value, Future):
        value = value.result()
    return value if value is None or inspect.isawaitable(value) else refuse_generator(value)


async def complete(awaitable: Awaitable[Any]) -> Any:
    """Also awaits a coroutine or future that is returned without `await`. Other awaitables, such as an ORM's rows, may be plain values."""
    value = await awaitable
    while True:
        if isinstance(value, Future):
            value = await asyncio.wrap_future(value)
        elif asyncio.isfuture(value) or (inspect.iscoroutine(value) and inspect.getcoroutinestate(value) == inspect.CORO_CREATED):
            value = await value
        else:
            return refuse_generator(value)


def finish(value: Any) -> Any:
    """For a caller without an event loop."""
    value = wait_for(value)
    return asyncio.run(complete(value)) if inspect.isawaitable(value) else value
