"""The Python library's side of the contract in ../README.md."""
import ctypes
import json
import logging
import os
import signal
import sys
import threading
import time

import nixie

FIELDS = {"delay": "delay_seconds", "ttl": "ttl_seconds", "retry": "retry_seconds", "lease": "lease_seconds", "grace": "grace_seconds"}


class PaymentError(Exception):
    pass


def emit(**line):
    os.write(1, json.dumps(line).encode() + b"\n")


def charge(text="card declined"):
    raise PaymentError(text)


def hold(name):
    while not os.path.exists(name):
        time.sleep(0.02)


def handle(message):
    emit(event="start", id=message.id, queue=message.queue, attempt=message.attempt, key=message.key, headers=message.headers,
         hex=message.payload.hex())
    match message.payload.decode(errors="replace").split():
        case ["fail"]:
            charge()
        case ["huge"]:
            charge("é" * 4_500_000)
        case ["permanent"]:
            try:
                charge()
            except PaymentError as error:
                raise nixie.PermanentError from error
        case ["postpone", seconds] if message.attempt == 1:
            raise nixie.Postpone(float(seconds))
        case ["gate", name]:
            hold(name)
        case ["limits"]:
            emit(event="limits", retry_count=message.retry_count, max_retries=message.max_retries)
            charge()
        case ["block", seconds]:
            ctypes.PyDLL(None).sleep(int(seconds))  # holds the interpreter's lock
        case ["watch"]:
            while not message.lease_lost:
                time.sleep(0.02)
            emit(event="cancelled", id=message.id)
            raise InterruptedError
        case ["rollback", seconds, ending]:
            while not message.lease_lost:
                time.sleep(0.02)
            emit(event="cancelled", id=message.id)
            time.sleep(float(seconds))
            emit(event="end", id=message.id)
            if ending == "fail":
                charge()


def trace(message, handler):
    if message.payload == b"reject":
        raise nixie.PermanentError("rejected by the middleware")
    try:
        handler(message)
    except PaymentError:
        emit(event="middleware", id=message.id, failed=True)
        raise
    emit(event="middleware", id=message.id, failed=False)


def renamed(fields):
    return {FIELDS.get(name, name): value for name, value in fields.items() if name not in ("text", "hex", "json")}


def payload(job):
    return bytes.fromhex(job["hex"]) if "hex" in job else job.get("text", job.get("json"))


def result(id):
    return [id, isinstance(id, nixie.Duplicate)]


class Calls:
    reporter = None

    def connect(self, **options):
        self.client = nixie.Client(**renamed(options))

    def enqueue(self, queue, job):
        return result(self.client.enqueue(queue, payload(job), **renamed(job)))

    def batch(self, queue, jobs):
        return [result(id) for id in self.client.enqueue_batch(queue, [(payload(job), renamed(job)) for job in jobs])]

    def cancel(self, queue, id):
        return self.client.cancel(queue, id)

    def state(self, id):
        state = self.client.state(id)
        return state and list(state)

    def report(self, queue, message_id, wait):
        self.reporter = self.reporter or nixie.Reporter(self.client, timeout=wait)
        try:
            charge()
        except PaymentError as error:
            self.reporter.report(queue, message_id, error)

    def handle(self, text):
        handle(nixie.Message.create(text))

    def work(self, queue, middleware=False, **options):
        nixie.Worker(queue, handle, client=self.client, middleware=trace if middleware else None, **renamed(options)).run()

    def work_together(self, queues):
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        workers = [nixie.Worker(queue, handle, client=self.client, concurrency=2, lease_seconds=3600) for queue in queues]
        for worker in workers:
            threading.Thread(target=worker.run, daemon=True).start()
        signal.sigwait([signal.SIGTERM])
        for worker in workers:
            worker.stop()
        for worker in workers:
            worker.wait()


def serve(calls):
    logging.basicConfig()
    for line in sys.stdin:
        request = json.loads(line)
        call = request.pop("call")
        try:
            emit(result=getattr(calls, call)(**request))
        except nixie.ApiError as error:
            emit(error=str(error), kind="refused", status=error.status)
        except Exception as error:
            emit(error=str(error), kind="unavailable" if isinstance(error, nixie.UnavailableError) else "other")
        if call.startswith("work"):
            break


if __name__ == "__main__":
    serve(Calls())
