"""A worker for Google's Pub/Sub SDK for Python. ../README.md describes what it must do."""
import concurrent.futures
import os
import sys
import urllib.error
import urllib.parse
import urllib.request

from google.cloud import pubsub_v1
from google.oauth2.credentials import Credentials

ENDPOINT, SHOP, ORDERS = sys.argv[1:]
PROJECT = "projects/shop"


def call(path, **query):
    try:
        urllib.request.urlopen(f"{SHOP}{path}?{urllib.parse.urlencode(query)}").close()
    except urllib.error.HTTPError:
        return False
    return True


def bill(message):
    if call("/bill", order=message.data, attempt=message.delivery_attempt, city=message.attributes["city"]):
        message.ack()
    else:
        message.nack()


def ship(message):
    if call("/ship", order=message.data, key=message.ordering_key):
        message.ack_with_response().result()
        call("/confirmed", order=message.data)
    else:
        message.nack()


options = {"credentials": Credentials(os.environ["TOKEN"]), "client_options": {"api_endpoint": ENDPOINT}} if "TOKEN" in os.environ else {}
publisher = pubsub_v1.PublisherClient(publisher_options=pubsub_v1.types.PublisherOptions(enable_message_ordering=True), **options)
subscriber = pubsub_v1.SubscriberClient(**options)

orders, dead = (publisher.create_topic(name=f"{PROJECT}/topics/{name}").name for name in ("orders", "dead"))
billing = subscriber.create_subscription({"name": f"{PROJECT}/subscriptions/billing", "topic": orders,
                                          "dead_letter_policy": {"dead_letter_topic": dead, "max_delivery_attempts": 5}})
shipping = subscriber.create_subscription({"name": f"{PROJECT}/subscriptions/shipping", "topic": orders,
                                           "enable_message_ordering": True, "enable_exactly_once_delivery": True})

for sent in [publisher.publish(orders, b"%d" % n, ordering_key=f"customer-{n % 3}", city="Zürich") for n in range(1, int(ORDERS) + 1)]:
    sent.result()
streams = [subscriber.subscribe(billing.name, bill), subscriber.subscribe(shipping.name, ship)]
next(concurrent.futures.as_completed(streams)).result()
