"""One payload with a secret, in each wrapper that the server reads."""
import base64
import gzip
import json
import zlib

SECRET, HIDDEN = "DE02120300000000202051", "[masked]"
ORDER = {"order": 61000, "name": "José Müller", "iban": SECRET, "items": [{"sku": "A-1"}, {"sku": "B-2"}]}
OPTIONS = {"callbacks": None, "errbacks": None, "chain": None, "chord": None}


def dumps(value):
    return json.dumps(value).encode()


def sns(data):
    return dumps({"Type": "Notification", "TopicArn": "arn:aws:sns:us-east-1:0:orders", "Message": data.decode()})


def celery(data):
    return dumps([[], json.loads(data), OPTIONS])


def celery_on_sqs(data, compress=lambda body: body):
    envelope = {"body": base64.b64encode(compress(celery(data))).decode(), "properties": {"body_encoding": "base64"},
                "headers": {"task": "refund", "argsrepr": "()", "kwargsrepr": repr(json.loads(data))}}
    return base64.b64encode(dumps(envelope))


WRAPPED = {
    "plain": (lambda data: data, None),
    "celery": (celery, None),
    "gzip": (gzip.compress, ["gzip"]),
    "zlib": (zlib.compress, ["zlib"]),
    "base64 lines": (base64.encodebytes, ["base64"]),
    "sns": (sns, ["sns"]),
    "sns of gzip": (lambda data: sns(base64.b64encode(gzip.compress(data))), ["sns", "base64", "gzip"]),
    "celery on sqs": (celery_on_sqs, ["base64", "celery", "base64"]),
    "compressed celery": (lambda data: celery_on_sqs(data, zlib.compress), ["base64", "celery", "base64", "zlib"]),
}


def send(client, queue, data, **members):
    return client.post(f"{queue.path}/messages", {"payload_base64": base64.b64encode(data).decode(), **members}).json


def die(client, queue, data, **members):
    send(client, queue, data, **members)
    return queue.fail(queue.claim(), permanent=True)
