"""Django replaces a broken database connection only between requests, and a worker serves none."""
import sys


def is_in_use() -> bool:
    return "django.db" in sys.modules and sys.modules["django.conf"].settings.configured


def close_broken_connections() -> None:
    """Affects the calling thread, whose next query reconnects."""
    from django.db import connections  # type: ignore[import]

    for connection in connections.all():
        if connection.connection is not None and not connection.is_usable():
            connection.close()


async def close_broken_connections_async() -> None:
    """Affects the thread that runs the queries of all coroutines."""
    from asgiref.sync import sync_to_async  # type: ignore[import]

    await sync_to_async(close_broken_connections)()
