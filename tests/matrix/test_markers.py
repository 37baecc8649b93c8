"""No route shows a masked value to a restricted role. The routes come from the server's tables, so a new one joins by itself."""
import re

import pytest

from matrix.marker_search import MANAGEMENT_ROUTES, ROLES, ROUTES, leaks, table, visit
from matrix.markers import MASK, Markers, b64, quoting

# These need a role that is not tested, or a server feature that the scenario lacks.
PRIVILEGED = {"CONSUME", "CONFIGURE", "ADMINISTER"}
WITHOUT_DATA = re.compile(r"/scans/|/cluster$|/policies/|/connections/|/nodes/|/bindings/.*\{name\}|/health/")


def test_no_restricted_role_sees_a_marker(tmp_path):
    scenario, visitors = visit(tmp_path, MASK, ROLES)
    for role, visitor in visitors.items():
        found = leaks(scenario.markers, visitor)
        assert not found, f"{role} sees:\n" + "\n".join(f"{name}: {markers}" for name, markers in found.items())
    served = set().union(*(visitor.served for visitor in visitors.values()))
    permitted = [(method, path) for method, path, action in ROUTES + MANAGEMENT_ROUTES if action not in PRIVILEGED]
    assert [path for method, path in permitted if method == "GET" and f"GET {path}" not in served and not WITHOUT_DATA.search(path)] == []
    assert sum(f"{method} {path}" in served for method, path in permitted) > 0.75 * len(permitted)
    assert {"SQS GetQueueAttributes", "SQS ListMessageMoveTasks", "Pub/Sub GetSnapshot", "Pub/Sub Seek", "Service Bus GET ENTITY"} <= served


def test_without_the_mask_every_marker_is_found(tmp_path):
    scenario, visitors = visit(tmp_path, None, ["read"])
    found = leaks(scenario.markers, visitors["read"])
    assert set().union(*found.values()) == set(scenario.markers.forms)
    paths = "events audit redrives groups groups/{key}/differences queues/{queue} queues/{queue}/export".split()
    paths.append("queues/{queue}/uids/{key}")
    assert {"alert", *(f"GET /{path}" for path in paths)} <= set(found)


def test_the_route_table_is_read_completely(client):
    paths = client.get("/openapi.json").json["paths"]
    described = {(method.upper(), path) for path, item in paths.items() for method in item if method != "parameters"}
    assert {(method, re.sub(r"\{\w+\}", "", path)) for method, path, _ in ROUTES} == {(m, re.sub(r"\{\w+\}", "", p)) for m, p in described}
    assert len(MANAGEMENT_ROUTES) == len(table("api/management/routes.c", r"\{METHOD_"))


@pytest.mark.parametrize("padding", [b"", b"a", b"ab"])
def test_the_search_finds_encoded_markers(padding):
    markers = Markers()
    for quote in quoting(markers.text("a"))["detail"].splitlines()[1:-1]:
        assert markers.found_in(b64(padding + quote.encode()).encode()) == {"a"}
