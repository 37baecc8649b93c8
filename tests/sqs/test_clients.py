"""Unmodified clients of SQS at work, one program a client (clients/README.md): orders fail, one is poison, the server is killed."""
import collections
import contextlib
import http.server
import importlib.util
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time

import pytest

from lib import restarts, sdk
from lib.client import Client
from lib.node import modules
from lib.packages import install
from lib.server import environment
from lib.sqs import Raw

CLIENTS = pathlib.Path(__file__).resolve().parent / "clients"
PYTHON = "/usr/bin/python3"
SECONDS_MAX = 120

ORDERS = 25
FAIL_ONCE = {3, 14, 22}
KILLED_AT = 12  # while a worker has it
POISON = 18
RECEIVES_MAX = 3


def missing(what):
    """Continuous integration leaves nothing out."""
    why = f"{what} is missing; scripts/setup conformance installs what it can"
    pytest.fail(why) if os.environ.get("CI") else pytest.skip(why)


def need(program):
    return shutil.which(program) or missing(program)


def build(*command, cwd, **variables):
    """Packages go to the caches that their tools have at home."""
    done = subprocess.run(list(map(str, command)), cwd=cwd, env=environment(variables), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace", timeout=480)
    assert done.returncode == 0, f"{command} ended with {done.returncode}\n{done.stdout[-3000:]}"


# -- how each client is started: a function, named as its folder, which gets that folder and an empty one for what it builds --


def awscli(_source, _folder, program="/usr/bin/aws"):
    """Debian's, from the time of the Query protocol."""
    need("curl")
    return ["sh", CLIENTS / "awscli/main.sh", need(program)]


def awscli_json(source, folder):
    """That of conda-forge, which is the current one."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    return awscli(source, folder, str(cache / "nixie/awscli-2.36/bin/aws"))


def boto3(source, _):
    return [PYTHON, source / "main.py"]


def celery(source, _):
    """With kombu's transport for SQS."""
    for module in ("celery", "pycurl"):
        importlib.util.find_spec(module) or missing(f"python3-{module}")
    return [PYTHON, source / "main.py"]


def go(source, folder):
    program = need("go")
    version = subprocess.run([program, "env", "GOVERSION"], env=environment(), capture_output=True, text=True).stdout
    if int(re.match(r"go1\.(\d+)", version)[1]) < 25:  # the SDK's own minimum
        missing("Go 1.25")
    build(program, "build", "-o", folder / "client", ".", cwd=source)
    return [folder / "client"]


def javascript(source, _):
    node = need("node")
    modules(source)
    return [node, source / "main.mjs"]


def java(source, folder):
    """Its jars come from Maven, once, and stay beside it."""
    need("mvn")
    install(source / "pom.xml", source / "build", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
    build("javac", "-encoding", "UTF-8", "-cp", "build/*", "-d", folder, "Worker.java", cwd=source)
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{source}/build/*:{folder}", "shop.Worker"]


def ruby(source, _):
    os.path.exists("/usr/lib/ruby/vendor_ruby/aws-sdk-v1.rb") or missing("ruby-aws-sdk")
    return [need("ruby"), source / "main.rb"]


def shoryuken(source, _):
    """It comes from RubyGems alone, which not every machine of continuous integration reaches."""
    program = need("ruby")
    if subprocess.run([program, "-rshoryuken", "-e", ""], env=environment(), capture_output=True).returncode:
        pytest.skip("Shoryuken is missing: gem install shoryuken aws-sdk-sqs")
    return [program, source / "main.rb"]


def spring(source, folder):
    return java(source, folder)


def symfony(source, _):
    os.path.exists("/usr/share/php/Symfony/Component/Messenger/Bridge/AmazonSqs") or missing("php-symfony-amazon-sqs-messenger")
    return [need("php"), "-d", "include_path=/usr/share/php", source / "main.php"]


LIGHT = [boto3, javascript]  # these run with every `make test`
HEAVY = [awscli, awscli_json, celery, go, java, ruby, shoryuken, spring, symfony]
SLOW = [awscli, awscli_json]  # a new process for each request
COPYING = [symfony]  # sends what failed as a new message, at last to the dead-letter queue: nobody knows where that came from
CASES = [pytest.param(c, id=c.__name__) for c in LIGHT] + [pytest.param(c, id=c.__name__, marks=pytest.mark.heavy) for c in HEAVY]


# -- the shop -----------------------------------------------------------------------------------------------------------------


class Shop(http.server.ThreadingHTTPServer):
    """Whoever asks for /7 has order 7 done, or hears that it failed."""

    daemon_threads = True

    def __init__(self, at_half):
        super().__init__(("127.0.0.1", 0), Order)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.at_half = at_half
        self.lock = threading.Lock()
        self.tries, self.done = collections.Counter(), set()
        self.mended = False

    def do(self, order):
        with self.lock:
            self.tries[order] += 1
            first = self.tries[order] == 1
            if order == KILLED_AT and first:
                self.at_half()
            if (order in FAIL_ONCE and first) or (order == POISON and not self.mended):
                return False
            self.done.add(order)
            return True


class Order(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.server.do(int(self.path[1:])) else 500)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


# -- its day ------------------------------------------------------------------------------------------------------------------


@contextlib.contextmanager
def running(command, folder):
    """A worker that knows of no other server than the one in its arguments."""
    home = folder / "home"
    home.mkdir()
    variables = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "eu-west-1",
                 "AWS_DEFAULT_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true", "HOME": str(home),
                 "PYTHONDONTWRITEBYTECODE": "1", "TMPDIR": str(folder)}
    env = {k: v for k, v in environment().items() if not k.startswith("AWS_")}
    with open(folder / "output", "wb") as output:
        process = subprocess.Popen(list(map(str, command)), cwd=folder, env={**env, **variables}, stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=output)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise


def make_queues(sqs, visibility_seconds):
    """Returns the ARN of the dead-letter queue."""
    url = sqs("CreateQueue", QueueName="dead")["QueueUrl"]
    arn = sqs("GetQueueAttributes", QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    sqs("CreateQueue", QueueName="orders", Attributes={
        "VisibilityTimeout": str(visibility_seconds),
        "RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": RECEIVES_MAX})})
    return arn


def move(sqs, dead):
    """To where the letters died."""
    if not any(task["Status"] == "RUNNING" for task in sqs("ListMessageMoveTasks", SourceArn=dead)["Results"]):
        sqs("StartMessageMoveTask", SourceArn=dead)


def copy(sqs):
    (letter,) = sqs("ReceiveMessage", QueueUrl="dead")["Messages"]
    sqs("SendMessage", QueueUrl="orders", MessageBody=letter["Body"])
    sqs("DeleteMessage", QueueUrl="dead", ReceiptHandle=letter["ReceiptHandle"])


@pytest.mark.parametrize("client", CASES)
def test_client(client, start, tmp_path):
    server = start(test_clock=False)
    server.http = f"127.0.0.1:{server.port}"  # it comes back where it was
    nixie = Client(server)
    sqs = Raw(server, "json")
    dead = make_queues(sqs, 30 if client in SLOW else 2)
    shop = Shop(lambda: server.restart(kill=True))
    threading.Thread(target=shop.serve_forever, daemon=True).start()

    def until(is_so, what):
        deadline = time.monotonic() + SECONDS_MAX
        while not is_so():
            if worker.poll() is not None or time.monotonic() > deadline:
                said = (tmp_path / "output").read_text(errors="replace")[-3000:]
                pytest.fail(f"{what}; done: {sorted(shop.done)}; exit code {worker.poll()}\n{said}", pytrace=False)
            time.sleep(0.05)

    def has_messages(queue):
        nixie.close()  # the server ends connections that rest, and was killed
        counts = nixie.get(f"/queues/{queue}").json["counts"]
        return counts["pending"] + counts["processing"] > 0

    def is_over():
        sqs.close()
        if has_messages("dead"):
            copy(sqs) if client in COPYING else move(sqs, dead)
        return shop.done == everything and not has_messages("orders") and not has_messages("dead")

    command = client(CLIENTS / client.__name__, tmp_path)
    with running([*command, f"http://127.0.0.1:{server.port}", "orders", shop.url, ORDERS], tmp_path) as worker:
        everything = set(range(1, ORDERS + 1))
        until(lambda: shop.done == everything - {POISON}, "orders are left")
        until(lambda: has_messages("dead"), "nothing died")
        assert 0 < shop.tries[POISON] <= RECEIVES_MAX + 1  # one more when it was received with others at last
        shop.mended = True
        until(is_over, "messages are left")
    shop.shutdown()
    assert server.starts == 2
    for queue, sent in (("orders", ORDERS), ("dead", 0)):
        ends = nixie.get(f"/queues/{queue}").json["conservation"]
        assert ends["holds"] and (ends["accepted"] == sent or client in COPYING), ends
        assert ends["succeeded_total"] == ends["accepted"] + ends["moved_in"] - ends["moved_out"], ends


@pytest.mark.heavy
@pytest.mark.parametrize("client", LIGHT + HEAVY, ids=lambda client: client.__name__)
def test_client_resumes_after_the_server_was_down(client, start, tmp_path):
    server = start(test_clock=False)
    make_queues(Raw(server, "json"), 30)

    def send_first_order_again():
        """Its body has the client's own format."""
        with contextlib.closing(Client(server)) as nixie, contextlib.closing(Raw(server, "json")) as sqs:
            sqs("SendMessage", QueueUrl="orders", MessageBody=nixie.queue("orders").payload(1).decode())

    command = client(CLIENTS / client.__name__, tmp_path)
    with restarts.Shop() as shop:
        with running([*command, f"http://127.0.0.1:{server.port}", "orders", f"http://{shop.address}", 1], tmp_path) as process:
            restarts.assert_resumes(server, sdk.Worker(process, tmp_path / "output"), send_first_order_again,
                                    lambda: restarts.count_succeeded(server, "orders"))
