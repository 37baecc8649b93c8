"""A stub of the read-only part of Confluent's schema registry API, and fastavro as the reference implementation of Avro."""
import fcntl
import http.server
import importlib
import json
import ssl
import subprocess
import sys
import threading

from lib.kafka_client import CACHE

FASTAVRO_VERSION = "1.13.1"


def import_fastavro():
    """Debian has no package of it, so the first use installs it into the cache."""
    home = CACHE / f"fastavro-{FASTAVRO_VERSION}-{sys.implementation.cache_tag}"
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (home / "fastavro").exists():
            subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", home, f"fastavro=={FASTAVRO_VERSION}"],
                           check=True)
    sys.path.append(str(home))
    return importlib.import_module("fastavro")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        registry = self.server
        registry.requests.append(self.path)
        registry.last_headers = self.headers
        registry.responds.wait()
        reply = registry.paths.get(self.path.partition("?")[0])
        self.send_response(401 if self.headers["Authorization"] != registry.authorization else 404 if reply is None else registry.status)
        body = json.dumps(reply).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Registry(http.server.ThreadingHTTPServer):
    def __init__(self, certificate=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        self.paths, self.requests, self.status, self.authorization = {}, [], 200, None
        self.responds = threading.Event()
        self.responds.set()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.responds.set()
        self.shutdown()
        self.server_close()

    def add(self, schema, path=None, **members):
        """Returns the prefix of payloads with this schema."""
        number = len(self.paths) + 1
        self.paths[path or f"/schemas/ids/{number}"] = {"schema": json.dumps(schema), **members}
        return b"\0" + number.to_bytes(4, "big")
