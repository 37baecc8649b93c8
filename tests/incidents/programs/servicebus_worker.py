import concurrent.futures
import contextlib
import json
import os
import traceback

import nixie
from azure.servicebus import ServiceBusClient
from azure.servicebus.exceptions import ServiceBusError
from shop import handle


def receive():
    client = ServiceBusClient.from_connection_string(os.environ["SERVICEBUS_CONNECTION_STRING"])
    with client, client.get_queue_receiver("orders") as receiver:
        for message in receiver:
            try:
                with nixie.hooks.servicebus(receiver, message):
                    handle(json.loads(str(message)))
            except Exception:
                settle = receiver.abandon_message
            else:
                settle = receiver.complete_message
            with contextlib.suppress(ServiceBusError):  # the lock has expired, so the message returns
                settle(message)


# A client is not thread-safe. The process exits when any receiver ends.
pool = concurrent.futures.ThreadPoolExecutor(8)
ended = next(concurrent.futures.as_completed([pool.submit(receive) for _ in range(8)]))
traceback.print_exception(ended.exception())
os._exit(1)
