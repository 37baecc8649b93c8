"""The message model in the environment of `nixie work`, and the summary of a job that is not watched."""
import json

from lib.client import Client
from lib.server import run


def test_a_worker_receives_properties_and_typed_headers(start):
    server = start(test_clock=False)
    headers = [{"name": "list", "type": "int32", "value": n} for n in (1, 2)]
    Client(server).post("/queues/q/messages", {"payload_null": True, "key_base64": "/w==", "header_list": headers,
                                               "properties": {"message_id": "m", "content_type": "a/b"}})
    done = run("work", "q", "--until-empty", "--", "env",
               env={"NIXIE_SERVER": f"http://127.0.0.1:{server.port}", "NIXIE_CORRELATION_ID": "inherited"})
    env = dict(line.removeprefix("NIXIE_").split("=", 1) for line in done.stdout.splitlines() if line.startswith("NIXIE_"))
    assert json.loads(env["HEADERS_LIST"]) == headers and "CORRELATION_ID" not in env
    assert [env[name] for name in ("PAYLOAD_NULL", "KEY_BASE64", "MESSAGE_ID", "CONTENT_TYPE")] == ["true", "/w==", "m", "a/b"]


def test_no_wait_prints_a_summary(start):
    server = start(test_clock=False)
    Client(server).queue("q").dead("x")
    done = run("redrive", "q", "--all", "--yes", "--no-wait", "--bypass-pause", "-o", "table",
               "--server", f"http://127.0.0.1:{server.port}")
    assert done.returncode == 0 and done.stdout.startswith("redrive 1 of q: sampling") and "ages_from_ms" not in done.stdout
