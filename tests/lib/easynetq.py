"""Error messages as EasyNetQ writes them."""
import datetime
import decimal
import json


def typed(number, value):
    return {"Type": number, "Value": value}


WRITTEN = {"tenant": typed(14, "bm9ydGg="), "version": typed(6, 2), "price": typed(11, 1.5), "at": typed(12, 1767600000),
           "raw": typed(17, "AP8="), "path": typed(15, [typed(16, {"ok": typed(2, True)}), typed(1, None)])}
ORIGINAL = {"tenant": "north", "version": 2, "price": decimal.Decimal("1.5"), "at": datetime.datetime(2026, 1, 5, 8),
            "raw": b"\0\xff", "path": [{"ok": True}, None]}


def error_message(queue, body='{"Id":1}', headers=WRITTEN):
    properties = {"Type": "Shop.Order, Shop", "Timestamp": 1767600000, "Expiration": "01:00:00", "UserId": "admin", "Headers": headers}
    return json.dumps({"RoutingKey": queue, "Exchange": "", "Queue": queue, "Exception": "Shop.LateException: slow", "Message": body,
                       "BasicProperties": properties})


def check_restored(properties, body):
    headers = {**properties.headers, "at": properties.headers["at"].replace(tzinfo=None)}
    del headers["nixie-redrive"]
    assert (body, headers) == (b'{"Id":1}', ORIGINAL)
    assert (properties.type, properties.timestamp, properties.expiration, properties.user_id) == (
        "Shop.Order, Shop", 1767600000, "3600000", None)
