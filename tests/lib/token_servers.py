"""Loopback servers that issue access tokens as OAuth 2.0, Entra ID and Google document it. They refuse any other request."""
import base64
import hmac
import http.server
import json
import pathlib
import ssl
import subprocess
import threading
import time
import urllib.parse

from lib.observe import eventually

KEY = b"a key that only these tests use."
CLIENT_ID, CLIENT_SECRET = "nixie client", "s3cret+&=:%/~x"
SERVICE_BUS = "https://servicebus.azure.net"
CLOUD_PLATFORM = "https://www.googleapis.com/auth/cloud-platform"
FORM = "application/x-www-form-urlencoded"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def decode(text):
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def jwt(claims):
    signed = encode(b'{"alg":"HS256","kid":"test"}') + "." + encode(json.dumps(claims).encode())
    return signed + "." + encode(hmac.digest(KEY, signed.encode(), "sha256"))


def rewrite(path, text):
    """Replaces a file at once, as Kubernetes does."""
    path.with_suffix(".new").write_bytes(text.encode())
    path.with_suffix(".new").replace(path)
    return path


def assert_not_revealed(nixie, *secrets):
    """Stops the server, and searches its replies, log and data."""
    shown = b"".join(nixie.request("GET", path).body for path in ("/sources", "/sources/orders", "/metrics", "/doctor", "/audit"))
    nixie.server.stop()
    shown += nixie.server.stderr().encode() + b"".join(path.read_bytes() for path in nixie.server.data.rglob("*") if path.is_file())
    assert secrets and not [secret for secret in secrets if secret.encode() in shown]


class RefusalError(Exception):
    pass


def require(condition, description, status=400):
    if not condition:
        raise RefusalError(status, description)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.route, _, query = self.path.partition("?")
        self.query = dict(urllib.parse.parse_qsl(query))
        is_form = self.command == "POST" and self.headers.get("Content-Type", "").startswith(FORM)
        self.form = dict(urllib.parse.parse_qsl(self.body, keep_blank_values=True)) if is_form else {}
        try:
            status, reply = self.server.override or (200, self.server.answer(self))
        except RefusalError as refusal:
            status, reply = refusal.args[0], {"error": "invalid_request", "error_description": refusal.args[1]}
        self.server.requests.append(self)
        text = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
        self.send_response(status)
        for name, value in {"Content-Type": "application/json", "Content-Length": len(text), **self.server.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class TokenServer(http.server.ThreadingHTTPServer):
    """`override` is a status and a reply for every request. `lifetime` is what the client is told; the tokens themselves last an hour,
    so that a slow machine cannot fail a test."""

    def __init__(self, certificate=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"{'https' if certificate else 'http'}://{self.address}"
        self.requests, self.issued, self.claims, self.headers = [], [], {}, {}
        self.override, self.lifetime = None, 3600
        self.mint = lambda: jwt({"sub": "nixie", "jti": str(len(self.issued)), "exp": int(time.time()) + 3600, **self.claims})
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def issue(self):
        self.issued.append(token := self.mint())
        return token

    def token_reply(self):
        return {"access_token": self.issue(), "token_type": "Bearer", "expires_in": self.lifetime}

    def await_renewal(self):
        count = len(self.issued)
        eventually(lambda: len(self.issued) > count)

    def handle_error(self, request, client_address):
        """Clients stop, and refuse certificates."""

    def server_close(self):
        self.shutdown()
        super().server_close()


class OAuth2Server(TokenServer):
    """RFC 6749, sections 2.3.1 and 4.4, and OpenID Connect Discovery. `parameters` are the scope and audience that it requires."""

    def __init__(self, certificate=None):
        super().__init__(certificate)
        self.secret, self.uses_basic, self.parameters = CLIENT_SECRET, False, {}
        self.issuer, self.token_url = self.url + "/realms/shop", self.url + "/token"
        self.discovery = {"issuer": self.issuer, "token_endpoint": self.token_url}

    def options(self, prefix="oauth2-"):
        """For a source that has the secret `client`."""
        return {prefix + "token-url": self.token_url, prefix + "client-id": CLIENT_ID, prefix + "client-secret": "client"}

    def answer(self, request):
        if (request.command, request.route) == ("GET", "/realms/shop/.well-known/openid-configuration"):
            require("Authorization" not in request.headers, "discovery needs no credentials")
            return self.discovery
        require(request.route == "/token", "no such path", 404)
        form = dict(request.form)
        if self.uses_basic:
            pair = base64.b64decode(request.headers.get("Authorization", "").removeprefix("Basic ")).decode()
            client = [urllib.parse.unquote_plus(part) for part in pair.split(":")]
        else:
            require("Authorization" not in request.headers, "more than one method of authentication")
            client = [form.pop("client_id", None), form.pop("client_secret", None)]
        require(client == [CLIENT_ID, self.secret], "unknown client or wrong secret", 401)
        require(form == {"grant_type": "client_credentials", **self.parameters}, "wrong grant, scope or audience")
        return self.token_reply()


class AzureServer(TokenServer):
    """Entra ID's token endpoint, the identity service of a virtual machine, and that of App Service."""

    TENANT, APPLICATION, HEADER = "shop.example", "11111111-2222-3333-4444-555555555555", "identity-header-value"

    def __init__(self, certificate=None):
        super().__init__(certificate)
        self.resource, self.assertion, self.identity = SERVICE_BUS, "first.federated.token", None

    def environment(self, kind, folder):
        """Every address that the method could use is this server's."""
        application = {"AZURE_TENANT_ID": self.TENANT, "AZURE_CLIENT_ID": self.APPLICATION}
        self.token_file = rewrite(folder / "federated", self.assertion + "\n")
        return {"AZURE_AUTHORITY_HOST": self.url + "/", "AZURE_POD_IDENTITY_AUTHORITY_HOST": self.url, **{
            "secret": {**application, "AZURE_CLIENT_SECRET": CLIENT_SECRET},
            "workload": {**application, "AZURE_FEDERATED_TOKEN_FILE": str(self.token_file)},
            "vm": {},
            "app": {"IDENTITY_ENDPOINT": self.url + "/msi/token", "IDENTITY_HEADER": self.HEADER}}[kind]}

    def answer(self, request):
        if request.route == f"/{self.TENANT}/oauth2/v2.0/token":
            common = {"grant_type": "client_credentials", "client_id": self.identity or self.APPLICATION, "scope": self.resource + "/.default"}
            assertion = {"client_assertion": self.assertion,
                         "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}
            form = {name: value for name, value in request.form.items() if name != "client_info"}
            require(form in ({**common, "client_secret": CLIENT_SECRET}, {**common, **assertion}), "AADSTS7000215: Invalid client", 401)
            return self.token_reply()
        require(request.command == "GET", "wrong method", 405)
        reply = {"token_type": "Bearer", "resource": self.resource, "expires_on": str(int(time.time()) + 1 + self.lifetime)}
        if request.route == "/msi/token":
            require(request.headers["X-IDENTITY-HEADER"] == self.HEADER, "wrong identity header", 401)
            version = "2019-08-01"
        else:
            require(request.route == "/metadata/identity/oauth2/token", "no such path", 404)
            require(request.headers["Metadata"] == "true", "Required metadata header not specified")
            version, reply["expires_in"] = "2018-02-01", str(self.lifetime)
        query = dict(request.query)
        require(query.pop("client_id", None) == self.identity, "Identity not found")
        require(query == {"api-version": version, "resource": self.resource}, "wrong version or resource")
        return {**reply, "access_token": self.issue()}


class GoogleServer(TokenServer):
    """Google's token endpoint, its security token service, IAM's generateAccessToken and the metadata server."""

    AUDIENCE = "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/kubernetes"
    JWT = "urn:ietf:params:oauth:token-type:jwt"
    ACCOUNT = "nixie@shop.example"
    IMPERSONATION = f"/v1/projects/-/serviceAccounts/{ACCOUNT}:generateAccessToken"

    def __init__(self, private_key):
        super().__init__()
        self.private_key, self.subject, self.delegates, self.user_project = pathlib.Path(private_key), "first.subject.token", None, None
        self.may_impersonate = []  # tokens with the scope that IAM requires
        self.headers = {"Metadata-Flavor": "Google"}

    def environment(self, folder, file=None):
        """Without a file, only the metadata server remains."""
        variables = {"GCE_METADATA_HOST": self.address, "CLOUDSDK_CONFIG": str(folder / "gcloud")}
        if file is not None:
            text = "\ufeff" + json.dumps(file, indent=2).replace("\n", "\r\n") + "\r\n"
            variables["GOOGLE_APPLICATION_CREDENTIALS"] = str(rewrite(folder / "google.json", text))
        return variables

    def service_account(self):
        return {"type": "service_account", "client_email": self.ACCOUNT, "private_key": self.private_key.read_text(),
                "token_uri": self.url + "/token"}

    def authorized_user(self):
        return {"type": "authorized_user", "client_id": CLIENT_ID, "client_secret": CLIENT_SECRET, "refresh_token": "1//refresh",
                "token_uri": self.url + "/token"}

    def external_account(self, **source):
        return {"type": "external_account", "audience": self.AUDIENCE, "subject_token_type": self.JWT, "token_url": self.url + "/v1/token",
                "credential_source": source}

    def impersonating(self, file):
        url = {"service_account_impersonation_url": self.url + self.IMPERSONATION}
        if file["type"] == "external_account":
            return {**file, **url}
        return {"type": "impersonated_service_account", "source_credentials": file, **url}

    def read_assertion(self, assertion):
        signed, _, signature = assertion.rpartition(".")
        expected = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self.private_key], input=signed.encode(), capture_output=True)
        require(decode(signature) == expected.stdout, "Invalid JWT Signature.")
        claims = json.loads(decode(signed.split(".")[1]))
        require(claims["iss"] == self.ACCOUNT and claims["iat"] <= time.time() < claims["exp"], "Invalid JWT.")
        return claims["scope"]

    def authenticate(self, request):
        """Returns the scope."""
        form = dict(request.form)
        if request.route == "/computeMetadata/v1/instance/service-accounts/default/token":
            require(request.command == "GET" and request.headers["Metadata-Flavor"] == "Google", "Missing Metadata-Flavor", 403)
            return CLOUD_PLATFORM
        if request.route == "/v1/token":
            scope = form.pop("scope", "")
            require(json.loads(form.pop("options", "{}")).get("userProject") == self.user_project, "wrong user project")
            require(scope and form == {"grant_type": "urn:ietf:params:oauth:grant-type:token-exchange", "audience": self.AUDIENCE,
                                       "requested_token_type": "urn:ietf:params:oauth:token-type:access_token",
                                       "subject_token_type": self.JWT, "subject_token": self.subject}, "The subject token is invalid.")
            return scope
        require(request.route == "/token", "no such path", 404)
        if form.get("grant_type") == "urn:ietf:params:oauth:grant-type:jwt-bearer":
            return self.read_assertion(form["assertion"])
        scope = form.pop("scope", CLOUD_PLATFORM)
        require(form == {"grant_type": "refresh_token", "client_id": CLIENT_ID, "client_secret": CLIENT_SECRET,
                         "refresh_token": "1//refresh"}, "Token has been expired or revoked.")
        return scope

    def answer(self, request):
        if request.route == "/subject":
            require(request.headers["Metadata"] == "True", "missing header")
            return {"access_token": self.subject}
        if request.route != self.IMPERSONATION:
            scope = self.authenticate(request)
            reply = self.token_reply()
            if {CLOUD_PLATFORM, "https://www.googleapis.com/auth/iam"} & set(scope.split()):
                self.may_impersonate.append(reply["access_token"])
            return reply
        require(request.headers.get("Authorization", "").removeprefix("Bearer ") in self.may_impersonate, "insufficient scopes", 403)
        require(request.headers["Content-Type"] == "application/json", "not JSON")
        body = json.loads(request.body)
        require(body["scope"] and isinstance(body["scope"], list) and body["lifetime"].endswith("s"), "invalid scope or lifetime")
        require((body.get("delegates") or None) == self.delegates, "wrong delegation chain", 403)
        self.issued.append(token := f"ya29.impersonated-{len(self.issued)}")
        return {"accessToken": token, "expireTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1 + self.lifetime))}
