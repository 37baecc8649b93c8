"""Queue settings in the web console."""


def test_effective_policy_and_concurrent_changes(desk):
    desk.client.put("/queues/orders", {"max_retries": 250, "max_deliveries": 2})
    desk.client.put("/policies/limits", {"pattern": "orders", "definition": {"max-length": 9}})
    desk.play("effective_policy")
    assert desk.client.get("/queues/orders").json["policy"]["owner"] == "bob"
