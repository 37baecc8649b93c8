"""SQS queues for the tests of sources, on loopback with dummy credentials."""
import http.client
import http.server
import itertools
import json
import threading
import time

from lib import sqs
from lib.observe import eventually

KEY, SECRET = "TESTKEY", "a-dummy-secret-access-key"
names = itertools.count()


def credentials(secret=SECRET, **more):
    return json.dumps({"AccessKeyId": KEY, "SecretAccessKey": secret, **more})


def error(status, code, message="as the test asked"):
    return status, {"__type": f"com.amazonaws.sqs#{code}", "message": message}


def only_for(queue, reply):
    """A hook of SqsProxy that replaces the replies about one queue."""
    return lambda body, forward: reply if body.get("QueueName", body.get("QueueUrl", "").rpartition("/")[2]) == queue else forward(body)


class SqsBroker:
    """A queue `work` that dead-letters to `dlq` after one receive."""

    def __init__(self, server, client, suffix=""):
        self.server, self.client, self.urls = server, client, {}
        self.url = f"sqs+http://127.0.0.1:{server.port}"
        self.secrets, self.options = {"aws": credentials()}, {"credentials": "aws", "visibility-timeout": "2"}
        name = f"q{next(names)}-work"
        self.dlq = self.declare(f"{name}-dlq{suffix}")
        policy = {"deadLetterTargetArn": self.attributes(self.dlq)["QueueArn"], "maxReceiveCount": "1"}
        self.work = self.declare(name + suffix, RedrivePolicy=json.dumps(policy))

    @staticmethod
    def connect(server):
        return sqs.connect(server, key=KEY, secret=SECRET)

    def declare(self, name, **attributes):
        fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if name.endswith(".fifo") else {}
        self.urls[name] = self.client.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "600", **fifo, **attributes})["QueueUrl"]
        return name

    def delete(self, queue):
        self.client.delete_queue(QueueUrl=self.urls[queue])

    def attributes(self, queue):
        return self.client.get_queue_attributes(QueueUrl=self.urls[queue], AttributeNames=["All"])["Attributes"]

    def depth(self, queue):
        return sum(int(value) for name, value in self.attributes(queue).items() if name.startswith("ApproximateNumberOfMessages"))

    def put(self, queue, bodies, **members):
        for start in range(0, len(bodies), 10):
            entries = [{"Id": str(i), "MessageBody": body, **members} for i, body in enumerate(bodies[start:start + 10])]
            assert not self.client.send_message_batch(QueueUrl=self.urls[queue], Entries=entries).get("Failed")

    def poll(self, queue, count=10):
        return self.client.receive_message(QueueUrl=self.urls[queue], MaxNumberOfMessages=min(count, 10), AttributeNames=["All"],
                                           MessageAttributeNames=["All"]).get("Messages", [])

    def receive(self, queue, count):
        messages = []
        eventually(lambda: messages.extend(self.poll(queue, count - len(messages))) or len(messages) == count, 120)
        return messages

    def take(self, queue, count):
        return [message["Body"] for message in self.receive(queue, count)]

    def consume(self, queue, count):
        """Receives and deletes."""
        messages = []

        def step():
            while len(messages) < count and (batch := self.poll(queue, count - len(messages))):
                entries = [{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(batch)]
                self.client.delete_message_batch(QueueUrl=self.urls[queue], Entries=entries)
                messages.extend(batch)
            return len(messages) == count
        eventually(step, 120)
        return messages

    def fail(self, count):
        messages = self.receive(self.work, count)
        for message in messages:
            self.client.change_message_visibility(QueueUrl=self.urls[self.work], ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
        eventually(lambda: not self.poll(self.work) and self.depth(self.work) == 0)  # the next receive moves them
        return messages

    def was_never_delivered(self, queue):
        return {m["Attributes"]["ApproximateReceiveCount"] for m in self.receive(queue, self.depth(queue))} == {"1"}

    def restart(self):
        self.server.http = f"127.0.0.1:{self.server.port}"
        self.server.start()


class ProxyHandler(http.server.BaseHTTPRequestHandler):
    def forward(self, body):
        connection = http.client.HTTPConnection("127.0.0.1", self.server.target, timeout=120)
        connection.request("POST", "/", json.dumps(body), {name: self.headers[name] for name in ("x-amz-target", "content-type")})
        reply = connection.getresponse()
        result = reply.status, json.loads(reply.read() or "{}")
        connection.close()
        return result

    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.requests.append(self)
        hook = self.server.hooks.get(self.headers["x-amz-target"].removeprefix("AmazonSQS."), lambda body, forward: forward(body))
        body = json.loads(self.body)
        if not self.server.hooks_see_probes and (body.get("Entries") == [] or body.get("MaxNumberOfMessages") == 0):
            status, reply = self.forward(body)
        else:
            status, reply = hook(body, self.forward)
        self.send_response_only(status)
        self.send_header("Date", self.date_time_string(time.time() + self.server.clock_offset))
        text = json.dumps(reply).encode()
        if status >= 400 and self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)


class SqsProxy(http.server.ThreadingHTTPServer):
    """Injects faults in front of a server without access keys: hooks[action](body, forward) returns (status, reply)."""
    retry_after = None  # a header of each error reply
    request_queue_size = 256
    hooks_see_probes = False  # the invalid requests that test permissions
    clock_offset = 0

    def __init__(self, target, tls=None):
        super().__init__(("127.0.0.1", 0), ProxyHandler)
        self.target, self.hooks, self.requests = target, {}, []
        self.url = f"{'sqs' if tls else 'sqs+http'}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        """Long polls outlive their clients."""

    def server_close(self):
        self.shutdown()
        super().server_close()
