"""The console says when Nixie cannot see a queue's failures."""
import pika


def test_the_notice_is_shown_and_dismissed(browser, serve):
    client = serve(amqp="127.0.0.1:0")
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", client.server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("orders", durable=True)
        channel.basic_consume("orders", lambda *_: None, auto_ack=True)
        browser.run("unseen_failures.isShownAndDismissed", client)
