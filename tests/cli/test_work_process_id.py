"""`nixie work` identifies its process in each claim."""
import re


def test_each_process_has_one_random_id(fake):
    def process_id():
        pending = [{"id": 1, "lease": "1-1", "payload": "p"}]

        def reply(_method, _path, body):
            results = [{"id": item["id"], "status": "succeeded"} for item in body["items"]]
            return 200, {"results": results, "messages": [pending.pop()] if pending else []}

        server = fake(reply)
        assert server.cli.work_all("--worker", "same", "--", "true").code == 0
        ids = [headers["Nixie-Process"] for _, _, body, headers in server.requests if body and "claim" in body]
        assert len(ids) >= 2 and len(set(ids)) == 1 and re.fullmatch("[0-9a-f]{32}", ids[0])
        return ids[0]

    assert process_id() != process_id()
