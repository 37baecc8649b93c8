"""A page so far into a queue that the server comes to it over several turns."""
from concurrent.futures import ThreadPoolExecutor

from lib.client import Client


def test_deep_pages(queue):
    ids = [i for _ in range(13) for i in queue.batch([{"payload": "x"}] * 1000)["ids"]]

    def page(**options):
        return [m["id"] for m in queue.list(limit=3, **options)]

    for offset in (4999, 5000, 5001, 10000, 10001, 12345, 12998):
        assert page(offset=offset) == ids[offset:offset + 3]
    assert page(offset=13000) == page(offset=1000000) == []
    assert page(offset=6000, after=ids[999]) == ids[7000:7003]
    queue.claim_many(1000)
    assert page(offset=6000, status="pending") == ids[7000:7003]


def test_what_leaves_meanwhile_does_no_harm(queue):
    ids = [i for _ in range(13) for i in queue.batch([{"payload": "x"}] * 1000)["ids"]]
    worker = Client(queue.client.server).queue(queue.name)
    with ThreadPoolExecutor(1) as other:
        claims = other.submit(lambda: [worker.claim_many(100) for _ in range(20)])
        while True:
            is_last = claims.done()
            page = [m["id"] for m in queue.list(status="pending", limit=3, offset=10500)]
            at = ids.index(page[0])
            assert 10500 <= at <= 12500 and page == ids[at:at + 3]
            if is_last:
                break
    assert at == 12500


def test_a_page_of_many(queue):
    """It is written over several turns, too, and what comes and goes meanwhile leaves no gap."""
    ids = [i for _ in range(3) for i in queue.batch([{"payload": "x" * 1000}] * 1000)["ids"]]
    worker = Client(queue.client.server).queue(queue.name)
    with ThreadPoolExecutor(1) as other:
        claims = other.submit(lambda: [worker.claim_many(10) for _ in range(100)])
        while True:
            is_last = claims.done()
            page = [m["id"] for m in queue.list(status="pending", limit=1000)]
            assert len(page) == 1000 and page[-1] - page[0] < 2000 and page == sorted(set(page) & set(ids))
            if is_last:
                break
    assert page == ids[1000:2000]
