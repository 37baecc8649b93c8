"""Python consumers. ../README.md describes what they must do."""
import asyncio
import sys
import threading

client, port = sys.argv[1:]
URL = f"amqp://guest:guest@127.0.0.1:{port}"


def bill():
    pass


def run_aio_pika():
    import aio_pika

    async def consume():
        connection = await aio_pika.connect_robust(URL)
        channel = await connection.channel()
        queue = await channel.declare_queue("orders", durable=True)
        await queue.consume(aio_pika.IncomingMessage.ack)
        await asyncio.Future()

    asyncio.run(consume())


def run_kombu():
    import kombu.mixins

    class Worker(kombu.mixins.ConsumerMixin):
        connection = kombu.Connection(URL)

        def get_consumers(self, consumer, _channel):
            return [consumer([kombu.Queue("orders")], on_message=lambda message: message.ack())]

    Worker().run()


def run_celery():
    import celery

    app = celery.Celery("shop", broker=URL)
    app.conf.task_default_queue = "orders"
    app.task(bill, name="bill")
    app.worker_main(["worker", "--concurrency=1"])


def run_dramatiq():
    import dramatiq
    from dramatiq.brokers.rabbitmq import RabbitmqBroker

    broker = RabbitmqBroker(url=URL)
    dramatiq.actor(bill, queue_name="orders", broker=broker)
    dramatiq.Worker(broker).start()
    threading.Event().wait()


{"aio-pika": run_aio_pika, "kombu": run_kombu, "celery": run_celery, "dramatiq": run_dramatiq}[client]()
