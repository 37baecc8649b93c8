"""The parsed trace of an attempt, and causes that depend on details of a trace."""
import json

import pytest

from lib.crashes import NODE, die, python


def test_an_attempt_has_its_parsed_trace_on_request(client, queue):
    queue.put(application_frames=["!retry.js"])
    detail = json.dumps({"level": "error", "err": {"stack": NODE}})
    key = die(queue, "failed", detail=detail)
    path = f"/queues/{queue.name}/messages/{queue.letters()[0]['id']}/attempts"
    assert "trace" not in client.get(path).json["attempts"][1]
    attempt = client.get(path, headers={"Nixie-Traces": "yes"}).json["attempts"][1]
    blocks = attempt["trace"].pop("blocks")
    assert attempt["detail"] == detail
    assert attempt["trace"] == {"root_class": "TypeError", "root_message": "bad", "culprit": {"function": "pay", "file": "/app/a.js", "line": 7}}
    assert [(block["kind"], block["frames"]) for block in blocks] == [("text", 0), ("library", 2), ("application", 1)]
    assert "".join(block["text"] for block in blocks) == NODE
    group = client.get(f"/groups/{key}").json
    assert (group["title"], group["culprit"]) == ("TypeError: bad", "pay (a.js)")


def test_the_log_format_does_not_separate_causes(queue):
    details = [NODE, "Job failed: " + NODE, json.dumps({"stack": NODE}), "".join(f"web-1 | {line}\n" for line in NODE.splitlines())]
    assert len({die(queue, "failed", detail=detail) for detail in details}) == 1


@pytest.mark.parametrize("detail", [
    python("pydantic_core.ValidationError: 1 validation error for Order\nFIELD\n  Field required [type=missing, input_value={'n': INDEX}]"),
    python("pydantic.ValidationError: 1 validation error for Order\nitems -> INDEX -> FIELD\n  field required (type=value_error.missing)"),
    python("fastapi.ResponseValidationError: 1 validation errors:\n  {'type': 'missing', 'loc': ('items', INDEX, 'FIELD')}"),
    'ZodError: [\n  {\n    "code": "invalid_type",\n    "path": [\n      INDEX,\n      "FIELD"\n    ]\n  }\n]\n    at run (/app/a.js:3:1)',
], ids=["pydantic 2", "pydantic 1", "FastAPI", "Zod"])
def test_each_invalid_field_is_a_cause(queue, detail):
    first, again, other = (die(queue, "failed", detail=detail.replace("FIELD", field).replace("INDEX", str(index)))
                           for index, field in enumerate(["flavor", "flavor", "topping"]))
    assert first == again != other


def test_a_cause_in_bundled_code_survives_a_release(queue):
    def minified(name, file, method="map"):
        return die(queue, "failed", detail=f"TypeError: {name}.{method} is not a function\n"
                                           f"    at {name} (/app/{file}:1:5123)\n    at {name}.charge (/app/{file}:2:77)")

    def chunk(file):
        return die(queue, "failed", detail=f"Error: no\n    at connect (/app/{file}:55:32)")

    assert minified("e", "812.js") == minified("Xt", "377.js") != minified("e", "812.js", "trim")
    assert chunk("db-CAZOiczn.js") == chunk("db-B7x_k2Qe.js") != chunk("db-settings.js")


def test_a_wrapped_trace_does_not_join_a_new_cause_without_a_trace(queue):
    """Release 0.4 gave both one key."""
    assert die(queue, "failed") != die(queue, "failed", detail=json.dumps({"stack": NODE}))
