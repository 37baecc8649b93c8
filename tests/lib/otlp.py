"""Builds OTLP requests in their JSON form, and converts them to Protobuf."""
import json
import struct

NUMBERS = {"resourceSpans": 1, "resourceLogs": 1, "resource": 1, "scopeSpans": 2, "scopeLogs": 2, "scope": 1, "spans": 2, "logRecords": 2,
           "key": 1, "value": 2, "stringValue": 1, "intValue": 3, "kvlistValue": 6, "values": 1, "name": 1, "attributes": 1}
NUMBERS_WITHIN = {
    "spans": {"traceId": 1, "spanId": 2, "parentSpanId": 4, "name": 5, "kind": 6, "attributes": 9, "events": 11, "links": 13},
    "events": {"timeUnixNano": 1, "name": 2, "attributes": 3},
    "links": {"traceId": 1, "spanId": 2},
    "logRecords": {"timeUnixNano": 1, "severityNumber": 2, "body": 5, "attributes": 6, "traceId": 9, "spanId": 10,
                   "observedTimeUnixNano": 11, "eventName": 12},
}
CLIENT, CONSUMER = 3, 5
WARN, ERROR = 13, 17


def varint(n):
    return bytes([n]) if n < 0x80 else bytes([n & 0x7f | 0x80]) + varint(n >> 7)


def protobuf_field(number, name, value):
    if name.endswith("UnixNano"):
        return varint(number << 3 | 1) + struct.pack("<Q", int(value))
    if name in ("kind", "intValue", "severityNumber"):
        return varint(number << 3) + varint(int(value))
    if isinstance(value, dict):
        data = protobuf(value, name)
    else:
        data = bytes.fromhex(value) if name.endswith("Id") else value.encode(errors="surrogateescape")
    return varint(number << 3 | 2) + varint(len(data)) + data


def protobuf(message, parent=None):
    """Omits the fields that Nixie does not read."""
    numbers = NUMBERS_WITHIN.get(parent, NUMBERS)
    return b"".join(protobuf_field(numbers[name], name, item) for name, value in message.items() if name in numbers
                    for item in (value if isinstance(value, list) else [value]))


def encode(request, content_type):
    return json.dumps(request).encode() if content_type == "application/json" else protobuf(request)


def any_value(value):
    if isinstance(value, dict):
        return {"kvlistValue": {"values": attributes(value)}}
    return {"intValue": str(value)} if isinstance(value, int) else {"stringValue": value}


def attributes(pairs):
    return [{"key": key, "value": any_value(value)} for key, value in pairs.items()]


def traces(*spans, resource=None):
    return {"resourceSpans": [{"resource": {"attributes": attributes(resource or {})}, "scopeSpans": [{"spans": list(spans)}]}]}


def logs(*records, logger="shop", resource=None):
    return {"resourceLogs": [{"resource": {"attributes": attributes(resource or {})},
                              "scopeLogs": [{"scope": {"name": logger}, "logRecords": list(records)}]}]}
