"""A rollback restores a copy that an earlier release wrote, and starts that release on it."""
import shutil

import pytest

from lib.client import T0
from lib.server import Server
from lib.storage import restore

from .archives import unpack
from .conftest import PREVIOUS, RELEASES, Released, build
from .storage import Plain
from .stored_data import OFFLINE


def enqueue(server, queue="rollback"):
    return Plain(server, now=T0).enqueue(queue, "job")


@pytest.mark.parametrize("release", RELEASES)
def test_each_restore_of_a_released_copy_has_new_ids(release, tmp_path):
    unpack(release, tmp_path)
    ids = []
    for _ in range(2):
        restore("--replace", tmp_path / "data", tmp_path / "restored")
        with Server(tmp_path / "restored", *OFFLINE) as server:
            ids.append(enqueue(server))
    with Server(tmp_path / "data", *OFFLINE) as server:
        assert len({enqueue(server), *ids}) == 3


def test_the_previous_release_continues_with_new_ids_and_leases(tmp_path):
    program, data = build(PREVIOUS) / "build/nixie", tmp_path / "data"
    with Released(program, data) as server:
        first = enqueue(server, "jobs")
    shutil.copytree(data, tmp_path / "before")
    with Server(data) as server:
        lost, late = enqueue(server), Plain(server, now=T0).claim("jobs")
    restore("--replace", tmp_path / "before", data)
    with Released(program, data) as server:
        claimed = Plain(server, now=T0).claim("jobs")
        assert enqueue(server) > lost and claimed["id"] == late["id"] == first and claimed["lease"] != late["lease"]
