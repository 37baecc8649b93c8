"""An OpenID Connect provider on loopback that signs in `user` without asking."""
import base64
import http.server
import json
import subprocess
import threading
import time
import urllib.parse


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, document, status=200, **headers):
        self.send_response(status)
        for name, value in {"Content-Type": "application/json", **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(document).encode())

    def do_GET(self):
        url, (path, _, query) = self.server.url, self.path.partition("?")
        if path == "/authorize":
            given = dict(urllib.parse.parse_qsl(query))
            self.reply({}, 302, Location=f"{given['redirect_uri']}?{urllib.parse.urlencode({'code': 'c', 'state': given['state']})}")
        elif path == "/keys":
            self.reply({"keys": [{"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": encode(self.server.modulus)}]})
        else:
            self.reply({"issuer": url, "authorization_endpoint": f"{url}/authorize", "token_endpoint": f"{url}/token",
                        "jwks_uri": f"{url}/keys", "id_token_signing_alg_values_supported": ["RS256"]})

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        claims = {"iss": self.server.url, "aud": "nixie", "sub": "1", "exp": int(time.time()) + 3600, **self.server.user}
        text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.server.key], input=text.encode())
        self.reply({"access_token": "a", "token_type": "Bearer", "expires_in": 3600, "id_token": f"{text}.{encode(signature)}"})

    def log_message(self, *_):
        pass


class IdentityProvider(http.server.ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.key, self.user = f"http://127.0.0.1:{self.server_port}", folder / "provider.key", {}
        subprocess.run(["openssl", "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        modulus = subprocess.check_output(["openssl", "rsa", "-in", self.key, "-noout", "-modulus"], text=True)
        self.modulus = bytes.fromhex(modulus.partition("=")[2])
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def server_close(self):
        self.shutdown()
        super().server_close()
