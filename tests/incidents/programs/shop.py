"""The application of the Python consumers. The ledger decides the outcome of each attempt."""
import os
import signal
import socket
import urllib.parse

LEDGER = urllib.parse.urlsplit(os.environ["LEDGER_URL"])
VERSION = os.environ["NIXIE_WORKER_VERSION"]
CONTAINER = os.environ.get("CONTAINER", "")


class CurrencyError(Exception):
    pass


class ShippingError(MemoryError):
    """Celery treats this kind of exception as fatal for the worker."""


def convert(order):
    raise CurrencyError(f"unsupported currency {order['currency']}")


def ship(order):
    raise ShippingError(f"unsupported shipping {order['shipping']}")


def handle(order):
    with socket.create_connection((LEDGER.hostname, LEDGER.port)) as ledger, ledger.makefile() as response:
        ledger.sendall(f"GET /attempt?id={order['id']}&version={VERSION}&pid={CONTAINER}{os.getpid()} HTTP/1.0\r\n\r\n".encode())
        outcome = response.readlines()[-1]
    match outcome:
        case "crash":
            os.kill(os.getpid(), signal.SIGKILL)
            os._exit(137)  # process 1 cannot signal itself
        case "timeout":
            raise TimeoutError("the payment service did not respond")
        case "currency":
            convert(order)
        case "shipping":
            ship(order)
