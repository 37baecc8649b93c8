"""Ordinary reverse proxies in front of a server, with their default settings unless noted."""
import contextlib
import http.client
import json
import os
import pathlib
import select
import shutil
import socket
import socketserver
import subprocess
import threading
import time

from lib import sdk
from lib.http_proxy import reserved_port
from lib.observe import eventually

NGINX = """daemon off; master_process off; pid pid; events {{}}
http {{
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://127.0.0.1:{upstream}; }} }}
}}"""
HAPROXY = """global
    maxconn 256
listen nixie
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
    bind 127.0.0.1:{port}
    server nixie 127.0.0.1:{upstream}
"""
# scripts/setup installs it there.
TRAEFIK_PATH = f"{os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache'}/nixie/traefik-3.7/bin:{os.environ['PATH']}"


class Proxy(contextlib.ExitStack):
    def __init__(self, folder, upstream):
        super().__init__()
        self.folder, self.upstream = folder, upstream

    def __enter__(self):
        self.folder.mkdir()
        self.port = self.enter_context(reserved_port())
        self.url = f"http://127.0.0.1:{self.port}"
        try:
            self.start()
            eventually(lambda: self.status() == 200)
        except BaseException:
            self.close()
            raise
        return self

    def run(self, *command):
        with open(self.folder / "log", "wb") as log:
            process = self.enter_context(subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log))
        self.callback(process.kill)

    def status(self):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)) as connection, contextlib.suppress(OSError):
            connection.request("GET", "/healthz")
            return connection.getresponse().status

    def set_backend(self, is_present):
        """Tells a proxy with service discovery that the server has stopped or started."""


class DefaultNginx(Proxy):
    def start(self):
        (self.folder / "nginx.conf").write_text(NGINX.format(port=self.port, upstream=self.upstream))
        self.run("/usr/sbin/nginx", "-p", self.folder, "-e", "stderr", "-c", "nginx.conf")


class TwoNginx(DefaultNginx):
    """The inner one consumes X-Accel-Buffering, so the outer one holds back the head of an endless reply."""

    def start(self):
        self.upstream = self.enter_context(DefaultNginx(self.folder / "inner", self.upstream)).port
        super().start()


class HAProxy(Proxy):
    """It keeps a request open toward the server after the client has closed its connection."""

    def start(self):
        (self.folder / "haproxy.cfg").write_text(HAPROXY.format(port=self.port, upstream=self.upstream))
        self.run("/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg")


class Traefik(Proxy):
    """It answers 404 while the server's container is stopped, because the route is then gone."""

    def start(self):
        (self.folder / "routes").mkdir()
        self.write_route("PathPrefix(`/`)")
        self.run(shutil.which("traefik", path=TRAEFIK_PATH) or sdk.missing("traefik"), "--global.checkNewVersion=false",
                 "--global.sendAnonymousUsage=false", f"--entryPoints.web.address=127.0.0.1:{self.port}",
                 "--providers.file.directory=routes", "--providers.providersThrottleDuration=100ms")

    def write_route(self, rule):
        service = {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{self.upstream}"}]}}
        staged = self.folder / "staged"
        staged.write_text(json.dumps({"http": {"routers": {"nixie": {"rule": rule, "service": "nixie"}}, "services": {"nixie": service}}}))
        staged.replace(self.folder / "routes/nixie.yml")

    def set_backend(self, is_present):
        self.write_route("PathPrefix(`/`)" if is_present else "Path(`/other`)")
        eventually(lambda: (self.status() != 404) == is_present)


class DeadlineHandler(socketserver.BaseRequestHandler):
    """Like Envoy's default route timeout: a 504 if the reply has not begun after 15 s, and otherwise a closed connection."""

    def refuse(self, status):
        self.request.sendall(b"HTTP/1.1 %d Upstream\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status)

    def handle(self):
        with contextlib.suppress(OSError), socket.socket() as upstream:
            data = self.request.recv(65536)
            if upstream.connect_ex(("127.0.0.1", self.server.upstream)):
                return self.refuse(503)
            source = self.request
            while data:
                if source is self.request:
                    deadline = time.monotonic() + 15
                (upstream if source is self.request else self.request).sendall(data)
                ready, _, _ = select.select([self.request, upstream], [], [], max(0, deadline - time.monotonic()))
                if not ready:
                    return self.refuse(504) if source is self.request else None
                source = ready[0]
                data = source.recv(65536)


class DeadlineServer(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


class DeadlineProxy(Proxy):
    def start(self):
        server = self.enter_context(DeadlineServer(("127.0.0.1", self.port), DeadlineHandler))
        server.upstream = self.upstream
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)


PROXIES = {"nginx": DefaultNginx, "two-nginx": TwoNginx, "haproxy": HAProxy, "traefik": Traefik, "15-seconds": DeadlineProxy}
