"""What a storm costs one server: the workloads `storm-traces` and `stored-letters`. With --baseline, another build takes turns too."""
import contextlib
import functools
import json
import statistics
from typing import Any

from harness import Nixie, Table, Trouble, count, process_cpu_seconds, rounds, run_cycles, spread, wait_until_idle
from protocols import Row, measure
from retrying import baseline_of
from sustained import NixieWithRatio, retain_few_successes, run_pass

CYCLES, BATCH = 30_000, 100
PYTHON_TRACE = "Traceback (most recent call last):\n" + "".join(
    f'  File "/app/shop/step{i}.py", line {10 + i}, in handle_{i}\n    return next_step(order, context)\n' for i in range(20)) + "KeyError: {}\n"
JAVA_TRACE = "java.lang.IllegalStateException: {}\n\tat com.shop.Billing.charge(Billing.java:41)\n" + "".join(
    f"\tat org.springframework.aop.framework.Invocation{i}.proceed(Invocation{i}.java:{100 + i})\n" for i in range(90))
TRACES = {"no trace": "", "a Python trace of 2 KB": PYTHON_TRACE, "a Java trace of 8 KB": JAVA_TRACE}
CPU_RATIO_MAX = 2.5

STORED_LETTERS = 600_000
SUCCESSES = Row("AMQP", "amqp", "256")
RATE_RATIO_MIN = 0.9


def builds(settings: Any) -> dict[str, Any]:
    """The settings of each build, by the suffix of its rows."""
    return {"": settings} | ({", baseline": baseline_of(settings)} if settings.baseline else {})


class ProductionNixie(Nixie):
    def command(self) -> list[Any]:
        return [*super().command(), "--default.protect=true", "--default.objectives.finish_seconds=1h",
                "--default.objectives.dead_share=5%"]


def outcome(message: dict[str, Any], trace: str | None) -> dict[str, Any]:
    error = f"no rate for order {message['id']}"
    action: dict[str, object] = {"action": "succeed"} if trace is None else {
        "action": "fail", "permanent": True, "error_class": "KeyError", "error": error, "detail": trace.format(error)}
    return {"id": message["id"], "lease": message["lease"], **action}


def cycle_cpu_us(settings: Any, trace: str | None) -> float:
    """Every message dies with the trace, or succeeds if it is None."""
    cycles = settings.scaled(CYCLES)
    with ProductionNixie(settings) as server, server.connect() as connection:
        def post(route: str, body: object) -> Any:
            return json.loads(server.request("POST", f"/queues/orders/{route}", body, connection=connection))

        before = process_cpu_seconds(server.pid)
        for first in range(0, cycles, BATCH):
            post("messages", [{"payload": json.dumps({"order": n, "note": "x" * 230})} for n in range(first, first + BATCH)])
            post("settle", {"items": [outcome(message, trace) for message in post("claim", {"count": BATCH})["messages"]]})
        seconds = process_cpu_seconds(server.pid) - before
        counts = json.loads(server.request("GET", "/queues/orders"))["counts"]
    if counts["succeeded" if trace is None else "dead"] != cycles:
        raise Trouble(f"not all of {cycles} messages have their outcome: {counts}")
    return float(seconds / cycles * 1e6)


def point_storm_traces(settings: Any, table: Table) -> None:
    results = rounds(settings, {(suffix, trace): functools.partial(cycle_cpu_us, build, trace)
                                for suffix, build in builds(settings).items() for trace in (None, *TRACES.values())})
    for title, trace in TRACES.items():
        for suffix in builds(settings):
            deaths, successes = results[suffix, trace], results[suffix, None]
            ratios = [a / b for a, b in zip(deaths, successes, strict=True)]
            table.add("storm-traces", f"CPU of a cycle that dies with {title}{suffix}; peer: one that succeeds",
                      f"{statistics.median(deaths):.1f} us", f"{statistics.median(successes):.1f} us", spread(ratios),
                      f"<= {CPU_RATIO_MAX}", statistics.median(ratios) <= CPU_RATIO_MAX)


def store_letters(settings: Any, server: NixieWithRatio) -> int:
    """Returns the milliseconds of load that a pass of compaction over the letters takes."""
    run_cycles(settings.build, "amqp", server.amqp_port, queue="failing", messages=settings.scaled(STORED_LETTERS), **{"reject-every": 1})
    run_pass(settings, server, SUCCESSES)  # packs the letters, as earlier passes would have
    return run_pass(settings, server, SUCCESSES)


def point_stored_letters(settings: Any, table: Table) -> None:
    def rate(server: NixieWithRatio, ms: int) -> float:
        wait_until_idle(server)
        return float(measure(settings, server, "amqp", SUCCESSES, ms)["messages_per_second"])

    runs = {}
    with contextlib.ExitStack() as stack:
        for suffix, build in builds(settings).items():
            stored, plain = (stack.enter_context(NixieWithRatio(build, settings.compaction_ratio)) for _ in range(2))
            for server in stored, plain:
                retain_few_successes(settings, server, SUCCESSES)
            ms = store_letters(settings, stored)
            runs[suffix, "stored"] = functools.partial(rate, stored, ms)
            runs[suffix, "plain"] = functools.partial(rate, plain, min(ms, 10_000))
        results = rounds(settings, runs)
    for suffix in builds(settings):
        ours, others = results[suffix, "stored"], results[suffix, "plain"]
        ratios = [a / b for a, b in zip(ours, others, strict=True)]
        table.add("stored-letters", f"cycles beside {count(settings.scaled(STORED_LETTERS))} letters{suffix}; peer: without them",
                  f"{count(statistics.median(ours))}/s", f"{count(statistics.median(others))}/s", spread(ratios),
                  f">= {RATE_RATIO_MIN}", statistics.median(ratios) >= RATE_RATIO_MIN)
