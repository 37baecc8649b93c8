"""Runs the first commands of each protocol's page against a server from `nixie init`, which requires a credential."""
import pytest

from lib import guides, runbook
from lib.server import run

pytestmark = pytest.mark.heavy

# A page, and a command that shows the result of its commands, with a part of that command's output.
RESULTS = {
    "http-api": ("nixie show 1", '"status":"succeeded"'),
    "amqp": ("nixie show 1", '"status":"succeeded"'),
    "sqs": ("nixie ls orders", '"payload":"hello"'),
    "servicebus": ("nixie queues orders", '"max_deliveries":10'),
}


@pytest.mark.parametrize("page", RESULTS)
def test_first_commands_work(page, start, tmp_path):
    home = tmp_path / "home"
    run("init", home).check_returncode()
    server = start("--config", home / "nixie.conf", data=home / "data", amqp="127.0.0.1:0", test_clock=False)
    env = {"NIXIE_SERVER": f"http://127.0.0.1:{server.port}", "NIXIE_TOKEN_FILE": home / "token",
           "TOKEN": (home / "token").read_text().strip(), "AWS_EC2_METADATA_DISABLED": "true"}
    commands = guides.samples(f"{page}.md", "sh", "docs/protocols")[0]

    runbook.run_commands(commands.replace(":8072", f":{server.port}").replace(":5672", f":{server.amqp_port}"), env)

    command, expected = RESULTS[page]
    assert expected in runbook.run_commands(command, env)
