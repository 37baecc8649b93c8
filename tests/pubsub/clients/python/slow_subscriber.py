"""A subscriber whose handler waits for a service. See ../../test_slow_subscriber.py.

usage: slow_subscriber.py SUBSCRIPTION SERVICE [EXTENSION_SECONDS]
"""
import sys
import urllib.error
import urllib.request

from google.cloud import pubsub_v1

subscription, service = sys.argv[1:3]
limits = {"max_duration_per_lease_extension": int(sys.argv[3])} if sys.argv[3:] else {}


def handle(message):
    try:
        urllib.request.urlopen(f"{service}/handle?job={message.data.decode()}&attempt={message.delivery_attempt}").close()
    except urllib.error.HTTPError:
        message.nack()
    else:
        message.ack()


pubsub_v1.SubscriberClient().subscribe(subscription, handle, flow_control=pubsub_v1.types.FlowControl(**limits)).result()
