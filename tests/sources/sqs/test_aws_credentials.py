"""auth=aws for SQS, and the behaviour of the credential provider that all methods share."""
import json
import re
import signal
import threading

import pytest

from lib import credentials
from lib.aws_identity import INSTANCE_PATH, OTHER_ROLE, AwsIdentity, has_botocores_signature, key_id, sts_error
from lib.collector import Collector
from lib.observe import eventually
from lib.server import ROOT, run
from lib.sqs_broker import error

PERMITTED = ("--ambient-credentials", "aws", "--ambient-credentials-hosts", "127.0.0.1")
ROLE_OPTIONS = {"aws-role": OTHER_ROLE, "aws-external-id": "tenant/7"}


@pytest.fixture
def aws(tmp_path):
    with AwsIdentity(tmp_path) as server:
        yield server


@pytest.fixture
def collector(start, tmp_path, broker, proxy):
    def factory(env, flags=PERMITTED):
        broker.options = {"auth": "aws", "region": "eu-west-1"}
        return Collector(lambda *args, **options: start(*args, env=env, **options), tmp_path, broker, "--log-level", "debug", *flags)
    return factory


def state(nixie):
    return nixie.status()["credentials"]


def wait_for_renewal(nixie):
    """Of two, at least one has begun after this call."""
    before = state(nixie)["renewals"]
    eventually(lambda: state(nixie)["renewals"] >= before + 2)


def findings(nixie):
    return [f["severity"] for f in nixie.call("GET", "/doctor?queue=orders")["findings"] if f["code"] == "D119"]


def metrics(nixie):
    text = nixie.request("GET", "/metrics").body.decode()
    return {name: int(n) for name, n in re.findall(r'^nixie_credentials_(\w+)\{source="orders",use="broker",method="aws"\} (\d+)$', text, re.M)}


def signers(aws, proxy):
    """The keys that signed the requests to SQS."""
    keys = []
    for request in list(proxy.requests):
        keys.append(aws.keys[key_id(request.headers)])
        assert has_botocores_signature(keys[-1], "/", request.headers, request.body, "sqs", "eu-west-1")
    return keys


def assert_nothing_is_disclosed(nixie, values, *replies):
    shown = "".join(replies) + "".join(nixie.request("GET", path).body.decode() for path in ("/sources", "/doctor", "/metrics", "/audit"))
    nixie.server.stop()
    stored = b"".join(file.read_bytes() for file in nixie.server.data.rglob("*") if file.is_file()).rstrip(b"\0")
    shown += nixie.server.stderr(all_starts=True)
    assert [value for value in values if value[:16] in shown or value[:16].encode() in stored] == []


@pytest.mark.parametrize("origin", ["environment", "web identity", "container", "instance metadata"])
def test_each_origin_collects_and_can_assume_a_role(aws, collector, broker, proxy, origin):
    nixie = collector(aws.environment(origin, http_proxy=f"http://{credentials.CLOSED}", no_proxy="", NO_PROXY=""))
    assert nixie.request("PUT", "/sources/orders?dry_run=true", nixie.definition(options=ROLE_OPTIONS)).status == 200
    assert {key.role for key in signers(aws, proxy)} == {OTHER_ROLE}
    assert aws.requests[-1].form["RoleSessionName"] == "nixie-source-orders"
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    assert signers(aws, proxy)[-1].role != OTHER_ROLE
    found = state(nixie)
    assert (found["method"], found["origin"], found["valid"], found["error"]) == ("aws", origin, True, None)
    assert (found["expires_at"] is None) == (origin == "environment")

    issued = len(aws.keys)
    nixie.redrive(topic=broker.work, dry_run=True)
    nixie.redrive(topic=broker.work)
    assert broker.take(broker.work, 1) == ["a"]
    assert len(aws.keys) == issued and state(nixie)["renewals"] == 1, "plans and all threads share one credential"
    assert origin in run("source", "show", "orders", "--server", f"http://127.0.0.1:{nixie.server.port}").stdout
    assert_nothing_is_disclosed(nixie, aws.secret_values())


@pytest.mark.parametrize("origin", ["web identity", "container", "instance metadata"])
def test_renewal_survives_rotation_and_an_outage_past_the_expiry(aws, collector, broker, proxy, origin):
    aws.lifetime = 1
    nixie = collector(aws.environment(origin))
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
    aws.rotate_token()
    wait_for_renewal(nixie)
    aws.hook = lambda request: (503, "")
    eventually(lambda: not state(nixie)["valid"] and "HTTP status 503" in str(state(nixie)["error"]))
    assert findings(nixie) == ["critical"]
    issued = set(aws.keys)
    aws.lifetime, aws.hook = 3600, None
    eventually(lambda: state(nixie)["valid"])
    nixie.redrive(dry_run=True)
    broker.put(broker.dlq, ["a"])
    nixie.wait(collected=1, lag=0)
    eventually(lambda: signers(aws, proxy)[-1].id not in issued)
    assert findings(nixie) == []


def refuse_once(proxy):
    """SQS refuses the next deletion, and quotes its session token."""
    def hook(body, forward):
        del proxy.hooks["DeleteMessageBatch"]
        return error(400, "ExpiredTokenException", f"{proxy.requests[-1].headers['X-Amz-Security-Token']} has expired")
    proxy.hooks["DeleteMessageBatch"] = hook


def test_a_refused_credential_is_replaced_but_kept_while_that_fails(aws, collector, broker, proxy):
    nixie = collector(aws.environment("web identity"))
    nixie.add(options={"visibility-timeout": "2"})
    nixie.wait(state="running")
    aws.hook = lambda request: sts_error(500, "IDPCommunicationError", f"no answer for {request.form['WebIdentityToken']}")
    refuse_once(proxy)
    broker.put(broker.dlq, ["a"])
    eventually(lambda: findings(nixie) == ["warn"])
    assert state(nixie)["error"] == "STS answered with HTTP status 500: IDPCommunicationError: no answer for [redacted]"
    found = metrics(nixie)
    assert (found["failing"], found["renewals_total"]) == (1, 1) and found["failures_total"] > 0
    assert set(re.findall(r"nixie_credentials_(\w+)", (ROOT / "docs/reference/metrics.md").read_text())) == found.keys()
    assert set(re.findall(r"nixie_credentials_(\w+)", (ROOT / "dist/alerts.yml").read_text())) <= found.keys()
    assert abs(found["expiry_timestamp_seconds"] - signers(aws, proxy)[-1].expires_at) < 600

    hanging, answer = threading.Event(), threading.Event()
    aws.hook = lambda request: (hanging.set(), answer.wait(), aws.reply(request))[-1]
    assert hanging.wait(120)
    broker.put(broker.dlq, ["b"])
    eventually(lambda: broker.depth(broker.dlq) == 0)
    assert state(nixie)["renewals"] == 1, "the source works while the renewal hangs"
    answer.set()
    eventually(lambda: metrics(nixie)["renewals_total"] == 2 and metrics(nixie)["failing"] == 0)
    assert_nothing_is_disclosed(nixie, aws.secret_values())


def test_a_hanging_provider_delays_neither_removal_nor_shutdown(aws, collector):
    answer = threading.Event()
    aws.hook = lambda request: (answer.wait(), (503, ""))[-1]
    nixie = collector(aws.environment("web identity"))
    for count in 1, 2:
        nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
        eventually(lambda count=count: len(aws.requests) >= count)
        if count == 1:
            nixie.call("DELETE", "/sources/orders")
    nixie.server.stop()
    answer.set()
    assert "cannot obtain" not in nixie.server.stderr(), "the requests were cancelled, and did not time out"


@pytest.mark.parametrize("origin", ["environment", "web identity"])
def test_variables_may_end_with_a_line_break(aws, collector, proxy, origin):
    nixie = collector({name: value + "\r\n" if name.startswith("AWS_") else value for name, value in aws.environment(origin).items()})
    nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(options=ROLE_OPTIONS))
    assert {key.role for key in signers(aws, proxy)} == {OTHER_ROLE}


def test_expiry_follows_the_providers_clock(aws, collector):
    aws.clock_offset = -7200
    nixie = collector(aws.environment("instance metadata"))
    nixie.add()
    eventually(lambda: state(nixie)["valid"])


def test_a_key_in_a_secret_needs_no_permission_to_assume_a_role(aws, collector, proxy):
    nixie = collector(aws.environment("container"), flags=())
    key = aws.issue("user")
    nixie.set_secret("key", json.dumps({"AccessKeyId": key.id, "SecretAccessKey": key.secret, "SessionToken": key.token}))
    nixie.add(options={"credentials": "key", **ROLE_OPTIONS})
    assert {key.role for key in signers(aws, proxy)} == {OTHER_ROLE}
    assert {key_id(request.headers) for request in aws.requests} == {key.id}


def test_queues_of_another_account_are_looked_up_by_their_owner(aws, collector, broker, proxy):
    nixie = collector(aws.environment("environment"))
    owners = []
    proxy.hooks["GetQueueUrl"] = lambda body, forward: owners.append(body.pop("QueueOwnerAWSAccountId", None)) or forward(body)
    broker.put(broker.dlq, ["a"])
    nixie.collect(1, options={"account": "444455556666"})
    assert set(owners) == {"444455556666"}
    assert "cannot list the queues of another account" in nixie.refusal(options={"account": "444455556666"}, dead=["*-dlq"])
    assert "12 digits" in nixie.refusal(options={"account": "4444"})


def test_a_queue_url_receives_no_request(aws, collector, broker, proxy):
    nixie = collector(aws.environment("environment"))
    proxy.hooks["GetQueueUrl"] = lambda body, forward: (200, {"QueueUrl": f"{aws.url}/000000000000/{body['QueueName']}"})
    nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition())
    assert any(aws.url in request.body.decode() for request in proxy.requests) and aws.requests == []


def test_the_machines_identity_needs_both_settings(aws, collector, proxy, tmp_path):
    settings = tmp_path / "nixie.conf"
    settings.write_text("")
    nixie = collector(aws.environment("container"), flags=("--config", settings))

    def reload(text):
        count = nixie.server.stderr().count("reloaded settings")
        settings.write_text(text)
        nixie.server.process.send_signal(signal.SIGHUP)
        eventually(lambda: nixie.server.stderr().count("reloaded settings") > count)

    assert "needs aws in the server setting ambient-credentials" in nixie.refusal()
    reload("ambient-credentials = aws\nambient-credentials-hosts = 127.0.0.1:1\n")
    assert "nor listed in the server setting ambient-credentials-hosts" in nixie.refusal()
    assert aws.requests == proxy.requests == []
    reload(f"ambient-credentials = aws\nambient-credentials-hosts = localhost, 127.0.0.1:{proxy.server_port}\n")
    nixie.add()
    nixie.wait(state="running")
    reload("ambient-credentials = none\n")
    eventually(lambda: "ambient-credentials" in str(nixie.status()["error"]))


def test_wrong_options_are_named(aws, collector, broker):
    nixie = collector(aws.environment("web identity"))
    for options, message in [
        ({"auth": "azure"}, "auth of sqs sources must be one of: aws"),
        ({"aws-role": "orders"}, "aws-role must be an ARN"),
        ({"aws-external-id": "tenant/7"}, "aws-external-id needs aws-role"),
        ({**ROLE_OPTIONS, "aws-external-id": "a b"}, "aws-external-id must have"),
        ({"aws-role": OTHER_ROLE}, "cannot assume the role: STS answered with HTTP status 403: AccessDenied"),
    ]:
        assert message in nixie.refusal(options=options)
    broker.options = {}
    assert "aws-role needs auth=aws" in nixie.refusal(options={"aws-role": OTHER_ROLE})
    assert "or set auth=aws" in nixie.refusal()


def test_wrong_replies_are_named(aws, collector):
    nixie = collector(aws.environment("instance metadata"))
    key = {"AccessKeyId": "ASIA", "SecretAccessKey": "x", "Expiration": "2999-01-01T00:00:00Z"}
    for path, reply, message in [
        ("/latest/api/token", (403, ""), "hop limit"),
        ("/latest/api/token", (307, "", ("Location", aws.url + "/moved")), "HTTP status 307"),
        ("/latest/api/token", (200, "a\r\nX-Other: b"), "contains a line break"),
        (INSTANCE_PATH, (404, ""), "has no IAM role"),
        (INSTANCE_PATH, (403, "<Response><Errors><Error><Code>Denied</Code></Error></Errors></Response>"), "403: Denied"),
        (INSTANCE_PATH + "node", (200, "x" * 200000), "larger than 128 KiB"),
        (INSTANCE_PATH + "node", (200, "<html>"), "has no AccessKeyId"),
        (INSTANCE_PATH + "node", (200, json.dumps({"Code": "AssumeRoleUnauthorizedAccess"})), "AssumeRoleUnauthorizedAccess"),
        (INSTANCE_PATH + "node", (200, json.dumps({**key, "Expiration": "soon"})), "no valid Expiration"),
        (INSTANCE_PATH + "node", (200, json.dumps({**key, "Expiration": "2001-01-01T00:00:00Z"})), "have expired"),
        (INSTANCE_PATH + "node", (200, json.dumps({**key, "Token": "a\nb"})), "visible ASCII"),
    ]:
        aws.hook = lambda request, path=path, reply=reply: reply if request.path == path else aws.reply(request)
        assert message in nixie.refusal()
    assert "/moved" not in [request.path for request in aws.requests]


@pytest.mark.parametrize("origin, variables, message", [
    ("environment", {"AWS_SECRET_ACCESS_KEY": ""}, "AWS_SECRET_ACCESS_KEY is not"),
    ("web identity", {"AWS_ROLE_ARN": ""}, "AWS_ROLE_ARN is not"),
    ("web identity", {"AWS_WEB_IDENTITY_TOKEN_FILE": "/proc/self/absent"}, "(AWS_WEB_IDENTITY_TOKEN_FILE): No such file"),
    ("web identity", {"AWS_ENDPOINT_URL_STS": f"http://{credentials.CLOSED}"}, "cannot reach STS"),
    ("container", {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "stale-token"}, "bad token [redacted]"),
    ("instance metadata", {"AWS_EC2_METADATA_DISABLED": "true"}, "AWS_EC2_METADATA_DISABLED is true"),
    ("instance metadata", {"AWS_PROFILE": "dev"}, "AWS_PROFILE is not supported"),
])
def test_a_wrong_environment_is_named(aws, collector, origin, variables, message):
    assert message in collector(aws.environment(origin, **variables)).refusal()


@pytest.mark.parametrize("setting, value, message", [("ambient-credentials", "aws,amazon", "must be none, or a list"),
                                                     ("ambient-credentials-hosts", "https://sqs.test", "without a scheme")])
def test_a_wrong_setting_is_named(tmp_path, setting, value, message):
    done = run("serve", "--check", "--data", tmp_path, f"--{setting}", value, env=credentials.environment())
    assert done.returncode == 2 and setting in done.stderr and message in done.stderr, done
