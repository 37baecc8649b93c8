"""Ordinary requests and replies without http.client, which takes more processor time than the server. It still handles all others."""
import functools
import http.client
import io
import os
import re
import socket

from .fast_headers import parse_headers

SIMPLE_REQUEST = re.compile(r"(?:GET|POST|PUT|PATCH|DELETE) /[!-~]* HTTP/1\.1\r\n(?:[\w-]+: [ -~]*\r\n)+", re.ASCII)
SIMPLE_STATUS = re.compile(rb"HTTP/1\.1 ([245]\d\d) [ -~]*")
GENERATED_FIELDS = {"host", "accept-encoding", "content-length", "transfer-encoding"}
REPLY_BYTES_MAX = 32768


def send(connection: http.client.HTTPConnection, method: str, path: str, body: object, headers: dict[str, str]) -> bool:
    """Sends the same bytes as `connection.request`, or nothing if it returns False."""
    if type(connection.sock) is not socket.socket or ":" in connection.host or not (body is None or type(body) is bytes):
        return False
    head = f"{method} {path} HTTP/1.1\r\nHost: {connection.host}:{connection.port}\r\nAccept-Encoding: identity\r\n"
    if body is not None or method in ("POST", "PUT", "PATCH"):
        head += f"Content-Length: {len(body or b'')}\r\n"
    for name, value in headers.items():
        if type(value) is not str or name.lower() in GENERATED_FIELDS:
            return False
        head += f"{name}: {value}\r\n"
    if not SIMPLE_REQUEST.fullmatch(head):
        return False
    connection.sock.sendall(b"".join((head.encode(), b"\r\n", body or b"")))
    return True


@functools.lru_cache(maxsize=256)
def parse_head(head: bytes) -> tuple[int, http.client.HTTPMessage, int] | None:
    line, _, fields = head.partition(b"\r\n")
    if not (match := SIMPLE_STATUS.fullmatch(line)):
        return None
    status, headers = int(match[1]), parse_headers(io.BytesIO(fields))
    length = "0" if status == 204 else headers.get("Content-Length", "")
    if not length.isdecimal() or "Transfer-Encoding" in headers or "close" in headers.get("Connection", "").lower():
        return None
    return status, headers, int(length)


def receive(sock: socket.socket) -> tuple[int, http.client.HTTPMessage, bytes] | None:
    """Returns the status, headers and body of a short reply that has arrived whole. Otherwise it reads nothing."""
    data = sock.recv(REPLY_BYTES_MAX, socket.MSG_PEEK)
    head, separator, body = data.partition(b"\r\n\r\n")
    if not separator or not (parsed := parse_head(head + separator)) or parsed[2] != len(body):
        return None
    os.read(sock.fileno(), len(data))
    return parsed[0], parsed[1], body
