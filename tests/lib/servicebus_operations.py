"""Service Bus's management operations, sessions and transactions, on top of lib.servicebus."""
import calendar
import time

from proton import UNDESCRIBED, Array, Data, Delivery, Message, Terminus, int32, uint, ulong

from lib.client import FORM, T0, at
from lib.servicebus import Received, Refused, Sender, described, numbers

T0_MS = calendar.timegm(time.strptime(T0, FORM)) * 1000
SESSION_FILTER = "com.microsoft:session-filter"
DECLARE, DISCHARGE, DECLARED, TRANSACTIONAL_STATE = 0x31, 0x32, 0x33, 0x34


def move_clock(http, seconds):
    http.now = at(seconds)
    http.get("/queues")


def longs(*values):
    return Array(UNDESCRIBED, Data.LONG, *values)


def uuids(*values):
    return Array(UNDESCRIBED, Data.UUID, *values)


def sequence(received):
    return received.annotations["x-opt-sequence-number"]


class Management:
    """The node of one entity. In arguments, an underscore stands for a hyphen."""

    def __init__(self, connection, entity):
        self.connection, self.node = connection, f"{entity}/$management"
        self.status = None

    def __call__(self, operation, transaction=None, **arguments):
        """Returns the reply's body, or raises Refused."""
        operation, body = f"com.microsoft:{operation}", {name.replace("_", "-"): value for name, value in arguments.items()}
        if transaction:
            sender, receiver = self.connection.nodes[self.node]
            transaction.send(sender, Message(id=ulong(next(numbers)), body=body, properties={"operation": operation}))
            reply = receiver.receive().message
        else:
            reply = self.connection.request(self.node, operation, body)
        self.status = reply.properties["statusCode"]
        if self.status >= 300:
            raise Refused(str(reply.properties["errorCondition"]), reply.properties["statusDescription"])
        return reply.body

    def peek(self, start=0, count=100, **more):
        reply = self("peek-message", from_sequence_number=start, message_count=int32(count), **more)
        return [Received(None, None, bytes(item["message"])) for item in reply["messages"]]

    def receive_deferred(self, *sequences, mode=1, **more):
        reply = self("receive-by-sequence-number", sequence_numbers=longs(*sequences), receiver_settle_mode=uint(mode), **more)
        found = [Received(None, None, bytes(item["message"])) for item in reply["messages"]]
        assert [r.lock_token for r in found] == [item.get("lock-token") for item in reply["messages"]]
        return found

    def settle(self, received, status, **more):
        self("update-disposition", lock_tokens=uuids(received.lock_token), disposition_status=status, **more)


class Coordinator(Sender):
    def __init__(self, connection):
        self.connection, self.link = connection, connection.session.sender(f"coordinator-{next(numbers)}")
        self.link.target.type = Terminus.COORDINATOR
        connection.attach(self.link)

    def declare(self):
        delivery = self.start(Message(body=described(DECLARE, [None])))
        self.connection.until(lambda: delivery.settled, self.link)
        assert delivery.remote_state == DECLARED
        return Transaction(self, bytes(delivery.remote.data[0]))


class Transaction:
    def __init__(self, coordinator, identifier):
        self.coordinator, self.id = coordinator, identifier

    def _update(self, delivery, *outcome):
        delivery.local.data = [self.id, *outcome]
        delivery.update(TRANSACTIONAL_STATE)
        self.coordinator.connection.until(lambda: delivery.settled)
        assert delivery.remote_state == TRANSACTIONAL_STATE
        identifier, answer = delivery.remote.data
        assert identifier == self.id
        if answer.descriptor == Delivery.REJECTED and answer.value[0]:
            raise Refused(*map(str, answer.value[0].value[:2]))
        delivery.settle()

    def send(self, sender, message):
        self._update(sender.start(message))

    def settle(self, received, outcome=Delivery.ACCEPTED, *fields):
        self._update(received.delivery, described(int(outcome), list(fields)))

    def discharge(self, fail):
        self.coordinator.send(Message(body=described(DISCHARGE, [self.id, fail])))

    def commit(self):
        self.discharge(False)

    def roll_back(self):
        self.discharge(True)
