"""The rate alert counts dead letters from the moment it is configured. The test clock would hide a gap before the first check."""
from lib.alert_receiver import alert, kill, receiver, told  # noqa: F401
from lib.client import Client


def test_a_burst_before_the_first_check_is_counted(start, receiver):  # noqa: F811
    client = Client(start("--alerts-private", test_clock=False))
    q = client.queue("orders")
    kill(q)
    q.put(alerts=[alert(receiver, "rate", per_minute=2)])
    kill(q)
    kill(q)
    assert told(receiver, 1)["deaths_a_minute"] == 2
    client.close()
