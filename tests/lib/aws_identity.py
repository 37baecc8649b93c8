"""STS, the container credentials endpoint and the instance metadata service on loopback, as AWS documents them."""
import collections
import datetime
import http.server
import json
import re
import secrets
import threading
import time
import urllib.parse

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from lib import credentials

ROLE = "arn:aws:iam::111122223333:role/pod"
OTHER_ROLE = "arn:aws:iam::444455556666:role/orders"
INSTANCE_PATH = "/latest/meta-data/iam/security-credentials/"

Key = collections.namedtuple("Key", "id secret token role expires_at")


def key_id(headers):
    return re.search(r"Credential=([^/]+)/", headers["Authorization"])[1]


def has_botocores_signature(key, path, headers, body, service, region):
    names = re.search(r"SignedHeaders=([^,]+)", headers["Authorization"])[1].split(";")
    request = AWSRequest("POST", f"http://{headers['Host']}{path}", {name: headers[name] for name in names}, body)
    request.context["timestamp"] = headers["X-Amz-Date"]
    signer = SigV4Auth(Credentials(key.secret, key.secret, key.token), service, region)
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    return (headers["Authorization"].endswith(f"Signature={signature}") and headers.get("X-Amz-Security-Token") == key.token
            and {"host", "x-amz-date"} <= set(names))


def sts_error(status, code, message):
    return status, f"<ErrorResponse><Error><Type>Sender</Type><Code>{code}</Code><Message>{message}</Message></Error></ErrorResponse>"


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.form = dict(urllib.parse.parse_qsl(self.body.decode()))
        self.server.requests.append(self)
        status, text, *headers = (self.server.hook or self.server.reply)(self)
        self.send_response_only(status)
        for header in ("Date", self.date_time_string(self.server.now())), ("Content-Length", len(text.encode())), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = answer


class AwsIdentity(http.server.ThreadingHTTPServer):
    """`hook(request)`, if set, returns (status, text, *headers) instead of reply()."""
    lifetime = 3600
    clock_offset = 0
    hook = None

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.token_file = f"http://127.0.0.1:{self.server_port}", folder / "identity-token"
        self.keys, self.requests, self.sessions = {}, [], set()
        self.rotate_token()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, request, client_address):
        """A client may stop waiting."""

    def server_close(self):
        self.shutdown()
        super().server_close()

    def now(self):
        return time.time() + self.clock_offset

    def rotate_token(self):
        """As Kubernetes does. The previous token is no longer accepted."""
        self.token = f"eyJ{secrets.token_urlsafe(40)}"
        new = self.token_file.with_suffix(".new")
        new.write_text(self.token + "\n")
        new.replace(self.token_file)

    def issue(self, role):
        key = Key(f"ASIA{len(self.keys):016}", secrets.token_urlsafe(30), f"Fwo+{secrets.token_urlsafe(60)}/==", role,
                  self.now() + self.lifetime)
        self.keys[key.id] = key
        return key

    def environment(self, origin, **more):
        key = self.issue("user") if origin == "environment" else Key(*[""] * 5)
        return credentials.environment(**{"AWS_ENDPOINT_URL_STS": self.url, "AWS_REGION": "eu-west-1", **{
            "environment": {"AWS_ACCESS_KEY_ID": key.id, "AWS_SECRET_ACCESS_KEY": key.secret, "AWS_SESSION_TOKEN": key.token},
            "web identity": {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": self.token_file},
            "container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.url}/v1/credentials",
                          "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": self.token_file},
            "instance metadata": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": self.url + "/"},
        }[origin], **more})

    def secret_values(self):
        return [self.token, *self.sessions, *(value for key in list(self.keys.values()) for value in (key.secret, key.token))]

    def members(self, role, token_name):
        key = self.issue(role)
        expiration = datetime.datetime.fromtimestamp(key.expires_at, datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return {"AccessKeyId": key.id, "SecretAccessKey": key.secret, token_name: key.token, "Expiration": expiration}

    def reply(self, request):
        if request.command == "POST":
            return self.sts(request)
        if request.path == "/v1/credentials":
            if request.headers["Authorization"] != self.token:
                return 401, json.dumps({"code": "AccessDenied", "message": f"bad token {request.headers['Authorization']}"})
            return 200, json.dumps(self.members("task", "Token"))
        if (request.command, request.path) == ("PUT", "/latest/api/token") and request.headers["x-aws-ec2-metadata-token-ttl-seconds"]:
            self.sessions.add(session := secrets.token_urlsafe(30))
            return 200, session
        if request.headers["x-aws-ec2-metadata-token"] not in self.sessions:
            return 401, ""
        if request.path == INSTANCE_PATH + "node":
            return 200, json.dumps({"Code": "Success", "Type": "AWS-HMAC", **self.members("node", "Token")})
        return (200, "node") if request.path == INSTANCE_PATH else (404, "")

    def sts(self, request):
        form, action = request.form, request.form["Action"]
        if form["Version"] != "2011-06-15" or not re.fullmatch(r"[\w+=,.@-]{2,64}", form["RoleSessionName"], re.ASCII):
            return sts_error(400, "ValidationError", "bad parameter")
        if action == "AssumeRoleWithWebIdentity" and (form["WebIdentityToken"], form["RoleArn"]) != (self.token, ROLE):
            return sts_error(400, "InvalidIdentityToken", f"cannot verify {form['WebIdentityToken']}")
        if action != "AssumeRoleWithWebIdentity":
            if not has_botocores_signature(self.keys[key_id(request.headers)], request.path, request.headers, request.body, "sts", "eu-west-1"):
                return sts_error(403, "SignatureDoesNotMatch", "wrong signature")
            if (action, form["RoleArn"], form.get("ExternalId")) != ("AssumeRole", OTHER_ROLE, "tenant/7"):
                return sts_error(403, "AccessDenied", "not authorized to perform: sts:AssumeRole")
        members = "".join(f"<{name}>{value}</{name}>" for name, value in self.members(form["RoleArn"], "SessionToken").items())
        return 200, (f'<{action}Response xmlns="https://sts.amazonaws.com/doc/2011-06-15/">\n<{action}Result><Credentials>{members}'
                     f"</Credentials></{action}Result><ResponseMetadata/></{action}Response>")
