"""A named token's expiry shows in the doctor and the metrics before its clients are refused."""
from lib.client import T0, Client, at
from lib.observe import metric

SERVER_TOKEN, DAY = "s" * 24, 86400


def test_the_doctor_and_the_metrics_announce_an_expiry(start):
    client = Client(start("--token", SERVER_TOKEN), token=SERVER_TOKEN, now=T0)
    for name, expiry in ("soon", {"expires_seconds": 3600}), ("later", {"expires_seconds": 20 * DAY}), ("never", {}):
        assert client.post("/tokens", {"name": name, "roles": ["consume"], **expiry}).status == 201

    def announced(seconds):
        return [(f["fact"].split()[2], f["advisory"]) for f in client.get("/doctor", now=at(seconds)).json["findings"] if f["code"] == "D152"]

    soon, later = (metric(client, f'nixie_token_expiry_timestamp_seconds{{name="{name}"}}') for name in ("soon", "later"))
    assert later - soon == 20 * DAY - 3600 and b'name="never"' not in client.get("/metrics").body
    assert (announced(0), announced(5 * DAY), announced(7 * DAY)) == ([("soon", True)], [], [("later", True)])
