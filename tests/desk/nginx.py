"""Runs nginx as a reverse proxy with a path prefix."""
import contextlib
import socket
import subprocess
import time

CONFIG = """daemon off; master_process off; pid pid; events {{}}
http {{
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    server {{
        listen 127.0.0.1:{port};
        location /nixie/ {{ proxy_pass http://127.0.0.1:{upstream}/; proxy_http_version 1.1; proxy_set_header Host {host}; }}
    }}
}}"""


class Nginx(contextlib.ExitStack):
    """Reserves its port with a bound socket, so `url` is known before nginx starts."""

    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        reserved = self.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        self.port = reserved.getsockname()[1]
        self.url = f"http://nixie.test:{self.port}/nixie"

    def start(self, server, host="$http_host"):
        (self.folder / "nginx.conf").write_text(CONFIG.format(port=self.port, upstream=server.port, host=host))
        process = self.enter_context(subprocess.Popen(["/usr/sbin/nginx", "-p", self.folder, "-e", "stderr", "-c", "nginx.conf"]))
        self.callback(process.kill)
        while not (self.folder / "pid").exists():  # Written once nginx listens.
            assert process.poll() is None, "nginx did not start"
            time.sleep(0.02)
        return self.url
