"""Celery with the hook (docs/workers/celery.md) on RabbitMQ, whose dead-letter queue is a source (docs/sources/rabbitmq.md)."""
import celery
import kombu

from incidents.adapters import celery_hook
from incidents.attached.source import SourceAdapter
from sources.rabbitmq.conftest import running_server

DEAD_LETTER_QUEUE = "celery.dlq"


class Consumer(SourceAdapter, celery_hook.Consumer):
    def set_up(self):
        broker = self.drill.stack.enter_context(running_server(self.drill.folder / "rabbitmq", has_statistics=True))
        broker.manage("permissions/%2F/nixie", configure=r"^nixie\.", write=r"^(amq\.default$|nixie\.|celery)", read=r"^(nixie\.|celery)")
        broker.manage("policies/%2F/dead-letters", pattern=f"^{self.queue}$",
                      definition={"dead-letter-exchange": "", "dead-letter-routing-key": DEAD_LETTER_QUEUE})
        self.variables["AMQP_URL"] = url = f"amqp://guest:guest@127.0.0.1:{broker.amqp_port}/"
        self.app = celery.Celery(broker=url, set_as_current=False)
        self.connection = self.drill.stack.enter_context(self.app.connection_for_write(transport_options={"confirm_publish": True}))
        for queue in self.app.amqp.queues[self.queue], kombu.Queue(DEAD_LETTER_QUEUE):
            queue(self.connection).declare()
        (self.secrets / "rabbit").write_text("a-dummy-password")
        self.add_source(f"amqp://nixie@127.0.0.1:{broker.amqp_port}", "--dead", DEAD_LETTER_QUEUE, "--option", "password=rabbit",
                        "--option", f"management-url=http://127.0.0.1:{broker.management_port}")
