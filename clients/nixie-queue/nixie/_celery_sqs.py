"""Keeps a Celery worker on SQS from deleting its failed tasks, and keeps it polling after the server was unreachable."""
from typing import Any

import kombu  # type: ignore[import]


def keep_rejected_tasks(consumer: Any) -> None:
    """kombu 5.7 deletes a rejected task if its queue has no redrive policy, which looks like a success. Earlier versions leave it."""
    transport = consumer.conninfo.transport
    if transport.driver_name == "sqs" and hasattr(transport.Channel, "_delete_rejected_message"):
        transport.Channel._delete_rejected_message = lambda _channel, _delivery_tag: None


def survive_sqs_outages(consumer: Any) -> None:
    """With either of kombu's faults, the worker stays alive and takes no task."""
    transport = consumer.conninfo.transport
    if transport.driver_name != "sqs":
        return
    if fails_on_empty_list(transport.Channel):
        accept_failed_polls(transport.Channel)
    if kombu.VERSION < (5, 7):
        release_failed_deletions(transport.Channel)


def fails_on_empty_list(channel_type: Any) -> bool:
    """Without messages, the method does not use its channel. Any other error comes from an unknown version, which stays unchanged."""
    try:
        channel_type._on_messages_ready(None, "", "", [])
    except Exception as error:
        return isinstance(error, AttributeError) and isinstance(error.obj, list)
    return False


def accept_failed_polls(channel_type: Any) -> None:
    """kombu represents a refused connection, a timeout or a 5xx status as an empty list. Version 5.7.0 calls `get` on that list, and the
    exception prevents the next poll."""
    original = channel_type._on_messages_ready

    def on_messages_ready(channel: Any, queue: str, qname: str, messages: Any) -> Any:
        return original(channel, queue, qname, messages or {})

    channel_type._on_messages_ready = on_messages_ready


def release_failed_deletions(channel_type: Any) -> None:
    """Before 5.7, a message whose deletion fails keeps its prefetch slot forever. The server redelivers it after its visibility timeout."""
    original = channel_type.basic_ack

    def basic_ack(channel: Any, delivery_tag: Any, multiple: bool = False) -> None:
        try:
            original(channel, delivery_tag, multiple)
        except Exception:
            channel.qos.ack(delivery_tag)
            raise

    channel_type.basic_ack = basic_ack
