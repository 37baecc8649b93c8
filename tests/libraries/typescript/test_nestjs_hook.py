"""The sample of docs/workers/hooks.md, with NestJS as the publisher too."""
import pathlib
import shutil
import subprocess

from lib import guides
from lib.node import modules

PUBLISHER = """
import { ClientRMQ } from '@nestjs/microservices';
const client = new ClientRMQ({ urls: options.urls, queue: 'orders' });
for (const order of [100, 1, 100, 2, 100]) client.emit('order_created', JSON.stringify({ order }));
"""


def test_letters_without_a_message_id_get_their_exception(orders, node, project, tmp_path):
    commands, app = modules(pathlib.Path(__file__).parent / "nestjs"), tmp_path / "app"
    (tmp_path / "node_modules").symlink_to(commands.parent)
    shutil.copytree(project / "node_modules", app / "node_modules")
    for name in "package.json", "orders.ts":
        shutil.copy(project / name, app)
    (app / "nest.ts").write_text(guides.samples("hooks.md#nestjs", "ts")[0] + PUBLISHER)
    subprocess.run([commands / "tsc", "--strict", "--experimentalDecorators", "--skipLibCheck", "--module", "nodenext", "--target", "es2022",
                    "nest.ts"], cwd=app, check=True, timeout=300)
    queue = orders(amqp="127.0.0.1:0")
    queue.put()
    worker = node(app / "nest.js", AMQP_URL=f"amqp://127.0.0.1:{queue.server.amqp_port}", NIXIE_SERVER=queue.url, NIXIE_WORKER_VERSION="7")
    worker.wait_for(lambda: [m["last_error"] for m in queue.letters()] == ["checkout failed"] * 3 and queue.counts()["succeeded"] == 2)
    events = [event for message in queue.all() for event in queue.attempts(message) if event.get("worker")]
    assert {(event["worker"], event["worker_version"]) for event in events} == {(queue.letters()[0]["death"]["worker"], "7")}
