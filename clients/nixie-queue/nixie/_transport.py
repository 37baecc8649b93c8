"""HTTP requests to the nodes of one server or cluster: connection reuse, failover and backoff."""
import contextlib
import functools
import http.client
import json
import math
import os
import random
import socket
import ssl
import time
import uuid
import weakref
from collections.abc import Callable, Sequence
from typing import Any, ClassVar, NamedTuple
from urllib.parse import quote, urlsplit

from ._errors import ApiError, NixieError, UnavailableError
from ._identity import process_id

DEFAULT_SERVER = "http://127.0.0.1:8072"
CONNECT_SECONDS_MAX = 5.0
ATTEMPT_SECONDS_MIN = 0.1
BACKOFF_SECONDS_MIN = 0.1
BACKOFF_SECONDS_MAX = 2.0
KEY_MARGIN_SECONDS = 10
KEY_SECONDS_MAX = 7 * 86400
PROBLEM_MEMBERS = {"type", "title", "status", "detail"}
WARNINGS_MAX = 8  # in one series of failed attempts


def encode(value: object) -> bytes:
    return json.dumps(value).encode()


def queue_path(queue: str, action: str, query: str = "") -> str:
    _check_queue(queue)
    return _path_with_name("/queues/", queue, f"/{action}" if action else "", query)


def uid_path(queue: str, uid: str, query: str = "") -> str:
    _check_queue(queue)
    return _path_with_name(f"/queues/{quote(queue, safe='')}/uids/", uid, "", query)


def _check_queue(queue: str) -> None:
    if not queue:
        raise ValueError("the queue name is empty")
    if not isinstance(queue, str):
        raise TypeError(f"the queue name must be a string, not {type(queue).__name__}")


def _path_with_name(prefix: str, name: str, suffix: str, query: str) -> str:
    if "/" in name or name in (".", "..", "-"):  # proxies rewrite such paths
        return f"{prefix}-{suffix}?path_name={quote(name, safe='')}{query and '&'}{query}"
    return f"{prefix}{quote(name, safe='')}{suffix}{query and '?'}{query}"


class Request(NamedTuple):
    method: str
    path: str
    body: bytes
    headers: dict[str, str]


class Reply(NamedTuple):
    status: int
    json: Any


class Node(NamedTuple):
    is_tls: bool
    host: str
    port: int
    prefix: str


def parse_node(address: str) -> Node:
    url = urlsplit(address if "://" in address else f"http://{address}")
    if url.username is not None:
        raise ValueError("a server address cannot contain credentials; use a token")
    if url.scheme not in ("http", "https") or not url.hostname or ("://" not in address and url.port is None):
        raise ValueError(f"the server address {address!r} is neither an HTTP(S) URL nor HOST:PORT")
    is_tls = url.scheme == "https"
    return Node(is_tls, url.hostname, url.port or (443 if is_tls else 80), url.path.rstrip("/"))


def check_token(token: str) -> str:
    token = token.strip()
    if not (token.isascii() and token.isprintable()):
        raise ValueError("the token must be one line of ASCII text")
    return token


def read_token(path: str) -> str:
    with open(path, encoding="utf-8-sig") as file:
        return check_token(file.read())


def parse_object(body: bytes) -> dict[str, Any] | None:
    try:
        value = json.loads(body or b"{}")
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def api_error(response: http.client.HTTPResponse, problem: dict[str, Any]) -> ApiError:
    """Nixie's own errors have exactly these members, in every release."""
    try:
        fields = "; ".join(f"{error['field']}: {error['message']}" for error in problem.get("errors", ()))
        error = ApiError(response.status, problem["title"], fields or problem.get("detail", ""))
    except (LookupError, TypeError):
        return ApiError(response.status, response.reason, "the reply is not from Nixie")
    error._is_from_nixie = (problem.keys() - {"errors"} == PROBLEM_MEMBERS
                            and (problem["type"], problem["status"]) == ("about:blank", response.status))
    return error


def close_all(pools: list[list[http.client.HTTPConnection]]) -> None:
    for pool in pools:
        with contextlib.suppress(IndexError):
            while True:
                pool.pop().close()


class Transport:
    """Safe to share between threads, and to use after a fork.

    Until Nixie has answered, a reply from another server or an untrusted certificate is a configuration error. Afterwards it is an outage.
    """

    replacement: ClassVar["Transport | None"] = None  # of a test's temporary server, which gets the requests of all others

    def __init__(self, server: str | Sequence[str] | None, token: str | None, cacert: str | None, timeout: float, retry_seconds: float) -> None:
        # A temporary server has replaced the environment, so a client that outlives it must read the environment again.
        self._reconfigure = None if Transport.replacement is None else functools.partial(self._configure, server, token, cacert)
        if timeout < 0:
            raise ValueError(f"timeout must not be negative, but is {timeout}")
        self.retry_seconds = retry_seconds
        self.timeout = timeout
        self._configure(server, token, cacert)

    def _configure(self, server: str | Sequence[str] | None, token: str | None, cacert: str | None) -> None:
        if trial := os.environ.get("NIXIE_TRY_SERVER"):  # set by `nixie try`
            server, token = trial, os.environ.get("NIXIE_TRY_TOKEN", "")
        server = server or os.environ.get("NIXIE_SERVER") or DEFAULT_SERVER
        self.nodes = [parse_node(address.strip()) for address in (server.split(",") if isinstance(server, str) else server)]
        token = os.environ.get("NIXIE_TOKEN") or None if token is None else token
        self._token_file = os.environ.get("NIXIE_TOKEN_FILE") if token is None else None
        self._token = read_token(self._token_file) if self._token_file else check_token(token or "")
        self._tls = None
        if any(node.is_tls for node in self.nodes):
            cacert = cacert or os.environ.get("NIXIE_CACERT") or None
            try:
                self._tls = ssl.create_default_context(cafile=cacert)
            except OSError as error:
                raise ValueError(f"cannot load the CA file {cacert}: {error}") from error
            if cacert:  # the file need not hold a root, as in curl, Go and Java
                self._tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        self.has_answered = False
        self._current = 0
        self._idle: list[list[http.client.HTTPConnection]] = [[] for _ in self.nodes]
        self._pid = os.getpid()
        weakref.finalize(self, close_all, self._idle)

    def _target(self) -> "Transport":
        """The transport that sends this one's requests."""
        if (replacement := Transport.replacement) is not None:
            return replacement
        if (reconfigure := self._reconfigure) is not None:
            reconfigure()
            self._reconfigure = None
        return self

    def close(self) -> None:
        close_all(self._idle)

    def retry_key(self) -> str:
        """A new idempotency key whose window covers one `request`: the first attempt, the retries, and a last attempt on each node."""
        seconds = self.retry_seconds + (1 + len(self.nodes)) * self.timeout + KEY_MARGIN_SECONDS
        return f"nixie-retry:{math.ceil(min(KEY_SECONDS_MAX, seconds))}:{uuid.uuid4().hex}"

    def post(self, path: str, body: bytes | Callable[[], bytes], expect: str | None = None) -> Any:
        return self.request("POST", path, body, expect).json

    def request(self, method: str, path: str | Callable[[], str], body: bytes | Callable[[], bytes], expect: str | None = None, *,
                wait_seconds: float = 0, is_final: Callable[[UnavailableError], bool] = lambda _: False) -> Reply:
        """Repeats `attempt` for `retry_seconds`, so the request must be idempotent. A function gives the path or body of each attempt.

        `wait_seconds` is the time for which the server may hold back its reply. An error that `is_final` accepts is not retried.
        """
        backoff = Backoff(self)
        while True:
            try:
                return self.attempt(method, path() if callable(path) else path, body() if callable(body) else body,
                                    self.timeout + wait_seconds, expect)
            except UnavailableError as error:
                delay = backoff.next_delay(error)
                if backoff.is_exhausted() or is_final(error):
                    raise
            time.sleep(delay)

    def post_until(self, deadline: float, path: str, body: bytes, expect: str, *, retry: bool) -> Any:
        """Like `post`, but gives up by the deadline. Connecting, sending and receiving can each take an attempt's timeout."""
        backoff, error = Backoff(self), UnavailableError("the deadline passed before the request was sent")
        while (remaining := deadline - time.monotonic()) > ATTEMPT_SECONDS_MIN:
            try:
                return self.attempt("POST", path, body, min(self.timeout, remaining / 3), expect).json
            except UnavailableError as failure:
                if not retry:
                    raise
                error = failure
            time.sleep(max(0, min(backoff.next_delay(error), (deadline - time.monotonic()) / 2)))
        raise error

    def attempt(self, method: str, path: str, body: bytes, timeout: float, expect: str | None = None,
                headers: dict[str, str] | None = None) -> Reply:
        """Sends one request to the current node. If that node is unavailable, the next becomes current.

        `expect` names a member by which a successful reply is recognized as Nixie's.
        """
        if (target := self._target()) is not self:
            return target.attempt(method, path, body, timeout, expect, headers)
        index, token = self._current, self._token
        node = self.nodes[index]
        try:
            response, data = self._exchange(index, Request(method, path, body, headers or {}), timeout)
        except ssl.SSLCertVerificationError as error:
            raise self._foreign_error(index, f"{node.host}:{node.port}: {error.verify_message}; check the certificate and NIXIE_CACERT") from error
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, TimeoutError):  # each idle connection could cost another timeout
                close_all([self._idle[index]])
            self._fail_over(index)
            raise UnavailableError(f"{node.host}:{node.port}: {error}") from error

        reply = parse_object(data)
        if response.status // 100 == 2:
            if reply is None or (expect is not None and expect not in reply):
                raise self._foreign_error(index, f"{node.host}:{node.port} is not a Nixie server: its reply is not JSON of the expected form")
            self.has_answered = True
            return Reply(response.status, reply)
        if response.status == 401 and self._reload_token() != token:
            return self.attempt(method, path, body, timeout, expect, headers)
        refusal = api_error(response, reply or {})
        if refusal._is_from_nixie:
            self.has_answered = True
        is_proxy_outage = self.has_answered and not refusal._is_from_nixie and response.status != 413  # the same body would never fit
        if response.status < 500 and response.status not in (408, 429) and not is_proxy_outage:
            raise refusal
        if response.status != 429:  # a full queue is full on every node
            self._fail_over(index)
        unavailable = UnavailableError(f"{node.host}:{node.port}: {refusal}")
        with contextlib.suppress(ValueError):
            unavailable.retry_after = int(response.getheader("Retry-After", "0"))
        raise unavailable from refusal

    def _fail_over(self, index: int) -> None:
        if self._current == index:  # otherwise another thread has already moved on
            self._current = (index + 1) % len(self.nodes)

    def _foreign_error(self, index: int, text: str) -> NixieError:
        if not self.has_answered:
            return NixieError(text)
        self._fail_over(index)
        return UnavailableError(text)

    def _reload_token(self) -> str:
        if self._token_file:
            with contextlib.suppress(OSError, ValueError):
                self._token = read_token(self._token_file)
        return self._token

    def _exchange(self, index: int, request: Request, timeout: float) -> tuple[http.client.HTTPResponse, bytes]:
        if self._pid != os.getpid():  # the parent process still uses these connections
            self.close()
            self._pid = os.getpid()
        # The server may have closed an idle connection, which does not mean that it is unavailable.
        with contextlib.suppress(IndexError, ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
            return self._send(index, self._idle[index].pop(), request, timeout)
        return self._send(index, self._new_connection(self.nodes[index], timeout), request, timeout)

    def _new_connection(self, node: Node, timeout: float) -> http.client.HTTPConnection:
        timeout = min(timeout, self.timeout, CONNECT_SECONDS_MAX)
        return (http.client.HTTPSConnection(node.host, node.port, timeout=timeout, context=self._tls) if node.is_tls
                else http.client.HTTPConnection(node.host, node.port, timeout=timeout))

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/json", "Nixie-Process": process_id()}
        if self._token:
            headers["Authorization"] = f"Bearer {self._token}"
        return headers

    def open_presence(self) -> socket.socket:
        """Returns the socket of a presence connection to the current node, after the head of its reply."""
        if (target := self._target()) is not self:
            return target.open_presence()
        node, token = self.nodes[self._current], self._token
        with contextlib.closing(self._new_connection(node, self.timeout)) as connection:
            connection.connect()
            sock, body = connection.sock, encode({"local_port": connection.sock.getsockname()[1]})
            sock.settimeout(self.timeout)
            connection.request("PUT", node.prefix + "/presence", body, self._headers() | {"Connection": "close"})
            with http.client.HTTPResponse(sock) as response:  # `getresponse` would close the socket with the response
                response.begin()
            if response.status == 200:
                connection.sock = None
                return sock
        if response.status == 401 and self._reload_token() != token:
            return self.open_presence()
        if response.getheader("Content-Type") != "application/problem+json":
            raise UnavailableError(f"{response.status} {response.reason} from a proxy")
        raise ApiError(response.status, response.reason, "")

    def _send(self, index: int, connection: http.client.HTTPConnection, request: Request,
              timeout: float) -> tuple[http.client.HTTPResponse, bytes]:
        try:
            if connection.sock is None:
                connection.connect()
            assert connection.sock is not None
            connection.sock.settimeout(timeout)
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):  # a 413 can arrive before the whole body is sent
                connection.request(request.method, self.nodes[index].prefix + request.path, request.body, self._headers() | request.headers)
            response = connection.getresponse()
            reply = response.read()
        except BaseException:
            connection.close()
            raise
        if not response.will_close:
            self._idle[index].append(connection)
        return response, reply


class Backoff:
    """The delays in one series of failed attempts. There is none until every node has been tried."""

    def __init__(self, transport: Transport) -> None:
        self._nodes, self._retry_seconds = len(transport.nodes), transport.retry_seconds
        self._deadline = 0.0
        self._errors: set[str] = set()
        self.failures = 0

    def note_error(self, error: UnavailableError) -> bool:
        """Returns True if the error is new in this series, and so deserves a warning. Call it before `next_delay`."""
        if self.failures == 0:
            self._errors.clear()
        if str(error) in self._errors or len(self._errors) == WARNINGS_MAX:
            return False
        self._errors.add(str(error))
        return True

    def next_delay(self, error: UnavailableError) -> float:
        if self.failures == 0:
            self._deadline = time.monotonic() + self._retry_seconds
        self.failures += 1
        if self.failures % self._nodes:
            return 0
        ceiling = min(BACKOFF_SECONDS_MIN * 2.0 ** min(self.rounds() - 1, 16), BACKOFF_SECONDS_MAX)
        return max(random.uniform(ceiling / 2, ceiling), min(error.retry_after, BACKOFF_SECONDS_MAX))

    def rounds(self) -> int:
        """How often every node has been tried."""
        return self.failures // self._nodes

    def is_exhausted(self) -> bool:
        return self.rounds() > 0 and time.monotonic() >= self._deadline
