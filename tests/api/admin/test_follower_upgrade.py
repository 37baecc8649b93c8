"""A follower of release 0.6 reports no name, and cannot verify a log that uses later features."""
from lib.client import T0, Client


def test_a_follower_with_an_unverified_folder_replaces_the_unnamed_one(start):
    client = Client(start(), now=T0)
    log = client.get("/backup").json

    def report(**members: object) -> list[str]:
        assert client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, **members}).status == 200
        return [follower["name"] for follower in client.get("/backup").json["followers"]]

    assert report(backup_id="1" * 16) == ["unnamed"]
    assert report(follower="host:/b", at_ms=0) == ["unnamed", "host:/b"]
    assert report(follower="host:/b") == ["host:/b"]
    assert report() == report(follower="host:/b") == ["host:/b", "unnamed"]  # a second old follower stays listed
