"""Two servers, shared by all cells."""
import pytest

from lib.server import Server
from matrix.cell import Node


def running_node(tmp_path_factory):
    """The clients stay connected while their process runs other tests, which can take longer than the default idle timeout."""
    with Server(tmp_path_factory.mktemp("matrix") / "data", "--segment-bytes", "8M", "--push-allow", "127.0.0.1",
                "--idle-timeout", "3600", amqp="127.0.0.1:0") as server:
        node = Node(server)
        yield node
        node.disconnect()


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    yield from running_node(tmp_path_factory)


@pytest.fixture(scope="session")
def spare(tmp_path_factory):
    yield from running_node(tmp_path_factory)
