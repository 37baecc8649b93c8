import json

import nixie
from google.cloud import pubsub_v1
from shop import handle

SUBSCRIPTION = "projects/shop/subscriptions/billing"


def callback(message):
    try:
        with nixie.hooks.pubsub(SUBSCRIPTION, message):
            handle(json.loads(message.data))
    except Exception:
        message.nack()
    else:
        message.ack()


# The shortest lease that the SDK allows. On a slow machine, it would expire before the default of 1,000 messages had been handled.
flow_control = pubsub_v1.types.FlowControl(max_messages=100, max_duration_per_lease_extension=10)
pubsub_v1.SubscriberClient().subscribe(SUBSCRIPTION, callback, flow_control).result()
