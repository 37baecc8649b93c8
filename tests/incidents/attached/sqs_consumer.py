"""sqs-consumer with the hook (docs/workers/hooks.md) on ElasticMQ, whose dead-letter queue is a source (docs/sources/cloud.md)."""
import json
import pathlib
import types

from incidents.attached.source import SourceAdapter
from lib import libraries, sdk
from lib.elasticmq import elasticmq_jars
from lib.kafka import JAVA, free_ports
from lib.node import modules
from lib.python_library import AWS
from lib.server import ROOT
from lib.sqs_broker import SqsBroker, credentials

PROGRAM = pathlib.Path(__file__).resolve().with_name("sqs_worker.mjs")


class Consumer(SourceAdapter):
    @classmethod
    def install(cls):
        libraries.compile_typescript()
        cls.modules, cls.jars = modules(ROOT / "tests/libraries/typescript").parent, elasticmq_jars()

    def start_elasticmq(self):
        folder, (port,) = self.drill.folder / "elasticmq", free_ports(1)
        folder.mkdir()
        command = ["setpriv", "--pdeathsig", "KILL", *JAVA, "-Drest-sqs.bind-hostname=127.0.0.1", f"-Drest-sqs.bind-port={port}",
                   "-Drest-stats.enabled=false", "-Dgenerate-node-address=true", "-cp", f"{self.jars}/*", "org.elasticmq.server.Main"]
        server = self.drill.stack.enter_context(sdk.running(command, folder, {}))
        server.until(lambda: "started in" in server.output.read_text(), lambda: "ElasticMQ did not start")
        return types.SimpleNamespace(port=port)

    def set_up(self):
        server = self.start_elasticmq()
        self.broker = broker = SqsBroker(server, SqsBroker.connect(server))
        # The abandoned long poll of each stopped consumer can use up one receive of a healthy order.
        policy = {"deadLetterTargetArn": broker.attributes(broker.dlq)["QueueArn"], "maxReceiveCount": 3}
        broker.declare(self.queue, VisibilityTimeout="1", RedrivePolicy=json.dumps(policy))
        self.variables.update(AWS, AWS_REGION="us-east-1", AWS_ENDPOINT_URL=f"http://127.0.0.1:{server.port}",
                              QUEUE_URL=broker.urls[self.queue], NODE_PATH=self.modules)
        (self.secrets / "aws").write_text(credentials())
        self.add_source(broker.url, "--dead", broker.dlq, "--option", "credentials=aws")

    def command(self):
        return [sdk.need("node"), PROGRAM]

    def publish(self, orders, key):
        self.broker.put(self.queue, [json.dumps(order) for order in orders])
