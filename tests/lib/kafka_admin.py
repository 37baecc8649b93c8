"""Operator actions on a topic of a test Kafka cluster, sent in Kafka's wire protocol to avoid starting a second JVM."""
import struct

from .kafka import _text

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
              "allow.everyone.if.no.acl.found": "true"}
OPERATIONS = {"All": 2, "Read": 3, "Write": 4, "Create": 5, "Delete": 6, "Describe": 8, "DescribeConfigs": 10}
DENY, ALLOW = 2, 3
LIST_OFFSETS, CREATE_ACLS, DELETE_ACLS, ALTER_CONFIGS = 2, 30, 31, 44
ONE = struct.pack(">i", 1)  # length of an array


class Topic:
    """The ACL methods need brokers with the AUTHORIZER settings."""

    def __init__(self, kafka, name):
        self.kafka, self.name = kafka, name

    def set_config(self, name, value):
        self._request(ALTER_CONFIGS, 0, ONE + _text(name) + b"\0" + _text(str(value)) + b"\0")

    def grant(self, operation):
        """The first ACL of a topic denies every operation that no ACL allows."""
        self._acl(CREATE_ACLS, operation, ALLOW)

    def deny(self, operation):
        self.grant("All")
        self._acl(CREATE_ACLS, operation, DENY)

    def allow(self, operation):
        """Reverts deny()."""
        self._acl(DELETE_ACLS, operation, DENY)

    def first_offset(self):
        body = struct.pack(">i", -1) + ONE + _text(self.name) + ONE + struct.pack(">iq", 0, -2)
        with self.kafka.leader(self.name).ask(LIST_OFFSETS, 1, body, timeout=30) as reply:
            reply.skip(4 + len(_text(self.name)) + 18)
            return reply.take(">q")

    def _acl(self, api, operation, permission):
        self._request(api, 1, b"\3" + _text("User:*") + _text("*") + bytes([OPERATIONS[operation], permission]))

    def _request(self, api, version, details):
        with self.kafka.brokers[1].ask(api, version, ONE + b"\2" + _text(self.name) + details, timeout=30) as reply:
            reply.skip(8)  # throttle time, array length
            error = reply.take(">h")
            assert error == 0, f"Kafka error {error}: {reply.text()}"
