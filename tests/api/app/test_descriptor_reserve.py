"""Connections leave some file descriptors to the log, whichever numbers those have."""
import contextlib
import resource

from lib.raw import Raw, request


def status_of(raw, method, path, body=None):
    return raw.send(request(method, path, body)).reply().status


def test_a_new_connection_does_not_take_a_descriptor_that_files_need(start):
    server = start("--segment-bytes", "1M", "--payload-max", "256K", "--idle-timeout", 600)
    resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (256, 256))
    with contextlib.ExitStack() as stack:
        admitted = []
        while status_of(raw := stack.enter_context(Raw(server)), "GET", "/queues") == 200:
            admitted.append(raw)
        assert raw.closed()

        def replace_oldest(count):
            for _ in range(count):
                assert admitted.pop(0).half_close().closed()
            return status_of(stack.enter_context(Raw(server)), "GET", "/queues")

        # Each segment takes one of the descriptors that were kept back.
        for _ in range(40):
            assert status_of(admitted[-1], "POST", "/queues/q/messages", b'{"payload": "%s"}' % (b"x" * 250_000)) == 201
        assert replace_oldest(3) == 503
        assert replace_oldest(20) == 200
