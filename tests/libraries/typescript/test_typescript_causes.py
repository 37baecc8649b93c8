"""The causes of real errors of Zod and Axios."""
import json

import pytest

VALIDATING = """
import { z } from 'ZOD';
const Order = z.object({ lines: z.array(z.object({ quantity: z.number().int() })), email: z.string(),
  pay: z.union([z.object({ kind: z.literal('card'), last4: z.string() }), z.object({ kind: z.literal('bank'), iban: z.string() })]).optional() });
function handle(message) {
  try {
    Order.parse(message.json());
  } catch (error) {
    throw WRAPS ? new nixie.PermanentError('the order is invalid', { cause: error }) : error;
  }
}
await nixie.work('orders', handle);
"""
FETCHING = """
import axios from 'axios';
const partner = axios.create({ baseURL: process.env.PARTNER, timeout: 500 });
await nixie.work('orders', (message) => partner.get(message.json()));
"""


def fail_all(q, worker, payloads):
    """Returns the number of letters by title."""
    q.put(max_retries=1)
    for payload in payloads:
        q.enqueue(json.dumps(payload))
    worker.wait_for(lambda: q.counts()["dead"] == len(payloads))
    return {group["title"]: group["count"] for group in q.groups()}


@pytest.mark.parametrize("wraps", ["false", "true"])
@pytest.mark.parametrize("zod", ["zod", "zod3"])
def test_each_invalid_field_is_one_cause(orders, node, zod, wraps):
    q = orders()
    worker = node(code=VALIDATING.replace("ZOD", zod).replace("WRAPS", wraps), NIXIE_SERVER=q.url)
    payloads = [{"lines": [{"quantity": 1}] * good + [{"quantity": bad + 0.5}] * bad, "email": "a"}
                for good, bad in [(0, 1), (1, 2), (3, 4), (0, 50), (7, 1000)]]
    assert fail_all(q, worker, [*payloads, {"lines": []}]) == {"ZodError: lines.quantity (invalid_type)": 5, "ZodError: email (invalid_type)": 1}


@pytest.mark.parametrize("zod", ["zod", "zod3"])
def test_the_members_of_a_union_stay_apart(orders, node, zod):
    q = orders()
    worker = node(code=VALIDATING.replace("ZOD", zod).replace("WRAPS", "false"), NIXIE_SERVER=q.url)
    titles = fail_all(q, worker, [{"lines": [], "email": "a", "pay": {"kind": kind}} for kind in ("card", "bank", "cash", "gold", "bank")])
    assert sorted(titles.values()) == [1, 2, 2]
    assert all("pay (invalid_union)" in title and "iban (invalid_type in option 2)" in title for title in titles), titles


def test_a_failed_request_names_its_host(orders, node, hanging):
    q = orders()
    worker = node(code=FETCHING, NIXIE_SERVER=q.url, PARTNER=f"http://ann:secret@{hanging}/rates")
    assert fail_all(q, worker, ["/1", "/2?key=secret"]) == {"AxiosError: timeout of 500ms exceeded [host 127.0.0.1]": 2}
    assert "secret" not in q.read(q.letters()[0])["detail"]
