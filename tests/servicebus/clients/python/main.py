"""A program for Microsoft's Service Bus SDK for Python. ../README.md describes what it must do."""
import datetime
import sys
import urllib.error
import urllib.parse
import urllib.request

from azure.core.exceptions import ResourceExistsError
from azure.servicebus import NEXT_AVAILABLE_SESSION, ServiceBusClient, ServiceBusMessage, ServiceBusReceiveMode, ServiceBusSubQueue
from azure.servicebus.exceptions import ServiceBusError
from azure.servicebus.management import CorrelationRuleFilter, ServiceBusAdministrationClient, SqlRuleAction, SqlRuleFilter

mode, connection_string, shop = sys.argv[1:4]


def connect(text, retries):
    return ServiceBusClient.from_connection_string(text, retry_total=retries, retry_backoff_factor=0.05, retry_mode="fixed")


def call(path, **query):
    try:
        urllib.request.urlopen(f"{shop}{path}?{urllib.parse.urlencode(query)}").close()
    except urllib.error.HTTPError:
        return False
    return True


def report(*values):
    print(">", *values, flush=True)


def error_of(function, *args):
    try:
        function(*args)
    except ServiceBusError as error:
        return type(error).__name__
    return None


def receive(receiver, count):
    messages = []
    while len(messages) < count:
        messages += receiver.receive_messages(count - len(messages))
    return messages


def work():
    client = connect(connection_string, 1000)
    with client.get_queue_sender("orders") as sender:
        sender.send_messages([ServiceBusMessage(str(order)) for order in range(1, 13)])
    receiver = client.get_queue_receiver("orders")
    for message in receiver:
        is_done = call("/bill", order=str(message), attempt=message.delivery_count + 1)
        try:
            receiver.complete_message(message) if is_done else receiver.abandon_message(message)
        except ServiceBusError as error:
            print(error)


def receive_with_defaults():
    receiver = ServiceBusClient.from_connection_string(connection_string).get_queue_receiver("orders")
    for message in receiver:
        receiver.complete_message(message)


def connect_admin():
    admin = ServiceBusAdministrationClient.from_connection_string(sys.argv[4])
    admin._impl._client._base_url = f"http://{admin.fully_qualified_namespace}"  # the SDK has no option for plain HTTP
    return admin


def create_entities(admin):
    queue = admin.create_queue("tour", lock_duration=datetime.timedelta(minutes=5), max_delivery_count=3)
    admin.update_queue(queue, max_delivery_count=5)
    report("updated queue:", admin.get_queue("tour").max_delivery_count)
    try:
        admin.create_queue("tour")
    except ResourceExistsError as error:
        report("existing queue:", error.status_code)
    admin.create_queue("carts", requires_session=True, lock_duration=datetime.timedelta(minutes=5))
    admin.create_topic("events")
    for name in ("all", "large"):
        admin.create_subscription("events", name)
    admin.delete_rule("events", "large", "$Default")
    admin.create_rule("events", "large", "large", filter=SqlRuleFilter("amount > @limit", {"@limit": 100}),
                      action=SqlRuleAction("SET lane = 'express'"))
    admin.create_rule("events", "large", "vip", filter=CorrelationRuleFilter(label="vip"))
    rules = list(admin.list_rules("events", "large"))
    report("rules:", *(rule.name for rule in rules))
    report("rule:", rules[0].filter.sql_expression, rules[0].filter.parameters["@limit"])


def inspect_entities(admin):
    report("active messages:", admin.get_queue_runtime_properties("carts").active_message_count)
    report("queues:", *(queue.name for queue in admin.list_queues()))
    admin.delete_queue("carts")
    report("queues after delete:", *(queue.name for queue in admin.list_queues()))


def send_and_peek(client):
    with client.get_queue_sender("tour") as sender, client.get_queue_receiver("tour") as receiver:
        batch = sender.create_message_batch()
        for body in "abcd":
            batch.add_message(ServiceBusMessage(body, application_properties={"city": "Zürich"}))
        sender.send_messages(batch)
        numbers = sender.schedule_messages(ServiceBusMessage("later"), datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1))
        report("peek:", *receiver.peek_messages(10, sequence_number=1))
        sender.cancel_scheduled_messages(numbers)
        report("peek after cancel:", *receiver.peek_messages(10, sequence_number=1))


def settle(client):
    with client.get_queue_receiver("tour") as receiver:
        a, b, c = receive(receiver, 3)
        report("received:", a, a.application_properties[b"city"].decode(), a.delivery_count + 1)
        locked_until = a.locked_until_utc
        call("/wait", seconds=60)
        report("renewed by:", (receiver.renew_message_lock(a) - locked_until).seconds)
        receiver.defer_message(a)
        deferred, = receiver.receive_deferred_messages(a.sequence_number)
        receiver.complete_message(deferred)
        report("deferred:", deferred)
        receiver.dead_letter_message(b, reason="Invalid", error_description="no such city")
        with client.get_queue_receiver("tour", sub_queue=ServiceBusSubQueue.DEAD_LETTER) as letters:
            letter, = receive(letters, 1)
            letters.complete_message(letter)
            report("dead letter:", letter, letter.dead_letter_reason, letter.dead_letter_error_description)
        call("/wait", seconds=300)
        report("expired lock:", error_of(receiver.renew_message_lock, c))  # 7.14 does not wait for the result of a settlement
    with client.get_queue_receiver("tour", receive_mode=ServiceBusReceiveMode.RECEIVE_AND_DELETE) as receiver:
        report("deleted:", *receive(receiver, 2))


def sessions(client):
    with client.get_queue_sender("carts") as sender:
        for body, session in (("x", "ann"), ("y", "bob"), ("z", "ann")):
            sender.send_messages(ServiceBusMessage(body, session_id=session))
    with client.get_queue_receiver("carts", session_id=NEXT_AVAILABLE_SESSION) as receiver:
        messages = receive(receiver, 2)
        for message in messages:
            receiver.complete_message(message)
        receiver.session.renew_lock()
        receiver.session.set_state("paid")
        report("session:", receiver.session.session_id, *messages)
    with client.get_queue_receiver("carts", session_id="ann") as receiver:
        report("session state:", receiver.session.get_state().decode())


def topics(client):
    with client.get_topic_sender("events") as sender:
        sender.send_messages([ServiceBusMessage(str(amount), application_properties={"amount": amount}) for amount in (50, 500)])
    with client.get_subscription_receiver("events", "all") as receiver:
        report("subscription all:", *receive(receiver, 2))
    with client.get_subscription_receiver("events", "large") as receiver:
        large, = receive(receiver, 1)
        report("subscription large:", large, large.application_properties[b"lane"].decode())


def tour():
    client, admin = connect(connection_string, 0), connect_admin()
    create_entities(admin)
    sessions(client)
    topics(client)
    inspect_entities(admin)
    send_and_peek(client)
    settle(client)
    report("missing entity:", error_of(client.get_queue_sender("missing").send_messages, ServiceBusMessage("x")))
    stranger = connect(connection_string.replace("=secret", "=wrong"), 0)
    report("bad key:", error_of(stranger.get_queue_sender("tour").send_messages, ServiceBusMessage("x")))
    report("done")


{"work": work, "receive": receive_with_defaults, "tour": tour}[mode]()
