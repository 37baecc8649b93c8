"""Combines a worker's middleware and handler into one handler."""
import inspect
from collections.abc import Callable
from typing import Any

from ._completion import wait_for
from ._message import Message

Handler = Callable[[Message], Any]
Middleware = Callable[[Message, Handler], object]


def is_async(function: object) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


def combine(middleware: Middleware, handler: Handler) -> Handler:
    """An ordinary middleware would end before the handler's coroutine starts, and might drop it."""
    if not callable(middleware) or inspect.isgeneratorfunction(inspect.unwrap(middleware)) or inspect.isasyncgenfunction(middleware):
        raise TypeError("the middleware must be a function, and not a generator")
    if is_async(middleware) != is_async(handler):
        raise TypeError("the middleware and the handler must both be async, or neither")

    def call_handler(message: Message) -> object:
        result = wait_for(handler(message))
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError("the handler returned a coroutine; with a middleware, define both with async def")
        return result

    async def handle_async(message: Message) -> Any:
        return await middleware(message, handler)  # type: ignore[misc]

    if is_async(handler):
        return handle_async
    return lambda message: middleware(message, call_handler)
