"""Rows with dead letters, their queues and redrives."""
from collections.abc import Callable

from pika import spec  # type: ignore[import]

from growth.channel import bind, declare, publish
from growth.row import Round, Row, finished, names
from growth.server import Server
from growth.workload import die, succeed


def error_queue(s: Server, body: Callable[[int], str]) -> Round:
    s.policy("parked", error_queue=True)
    s.policy("jobs", protect=True)
    s.amqp.send(*(publish("jobs", body=body(i)) for i in range(s.size)))
    consumer = s.channel().consume("jobs", 0)

    def measure() -> None:
        tags = consumer.take(20)
        with s.measure("park and ack", len(tags)):
            consumer.send(*(item for tag in tags for item in (publish("parked", body=body(tag - 1)), spec.Basic.Ack(tag))))
        s.amqp.send(*(publish("jobs", body=body(s.size + tag - 1)) for tag in tags))
    return measure


def deletion(s: Server, queue: str) -> Round:
    def measure() -> None:
        s.policy("dlq")
        s.policy("jobs", **({"dead_target": {"queue": "dlq"}} if queue == "dlq" else {}))
        s.cycle(s.size, die, "jobs")
        s.measure_stall("delete it", "DELETE", f"/queues/{queue}?discard=true")
    return measure


def shared_dlq(s: Server) -> None:
    s.policy("dlq")
    for queue in ["work", *names(s)]:
        s.policy(queue, dead_target={"queue": "dlq"})
        s.cycle(1, die, queue)


def shared_dlx(s: Server) -> None:
    s.ask("PUT", "/topics/dlx", {"type": "direct"})
    s.amqp.send(spec.Queue.Delete(queue="work"), *(method for queue in ["work", *names(s)] for method in (
        declare(queue, {"x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": queue}),
        declare(queue + ".dlq"), bind(queue + ".dlq", "dlx", queue))))
    s.policy("unrelated", mask=["payload.card"])


def redrive_jobs(s: Server) -> Round:
    def redrive(count: int) -> None:
        s.enqueue(count, "jobs")
        s.settle(letters := s.claim(count, "jobs"), die)
        for letter in letters:
            s.ask("POST", "/redrives", {"queue": "jobs", "filter": f"id:{letter['id']}"})
        s.settle(s.claim(count, "jobs"), succeed)

    def measure() -> None:
        with s.measure("redrive a letter", 20):
            redrive(20)

    for _ in range(s.size // 50):
        redrive(50)
    return measure


ROWS = {
    "dead-letters": Row(10_000, "dead letters of one cause", lambda s: finished(s, die)),
    "distinct-bodies": Row(100, "different bodies in flight, and an error queue", lambda s: error_queue(s, lambda i: f"job {i}")),
    "equal-bodies": Row(100, "equal bodies in flight, and an error queue", lambda s: error_queue(s, lambda i: "refresh")),
    "delete-letters": Row(3000, "letters in a queue that is deleted", lambda s: deletion(s, "jobs")),
    "delete-dlq": Row(3000, "letters in a dead-letter queue that is deleted", lambda s: deletion(s, "dlq")),
    "shared-dlq": Row(200, "queues with a letter each in one dead-letter queue", shared_dlq),
    "shared-dlx": Row(200, "dead-letter queues on one direct exchange, and a mask elsewhere", shared_dlx),
    "redrive-jobs": Row(500, "finished redrive jobs", redrive_jobs),
}
