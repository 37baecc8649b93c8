"""The network between Nixie and a broker's ports on loopback, which a test can cut, stall and restore."""
import contextlib
import re
import select
import socket
import threading

# Scenarios that all start at once overload their brokers, which then miss Nixie's timeouts before any fault. Later they mostly wait.
STARTING = threading.Semaphore(4)


def shut_down(sockets):
    for s in sockets:
        with contextlib.suppress(OSError):
            s.shutdown(socket.SHUT_RDWR)


class Network:
    """A cut closes every connection, also new ones. A stall holds all data, and delivers it when the network is restored.

    Creating a network waits while several others have not yet got their first fault.
    """

    def __init__(self):
        self.start_up = contextlib.ExitStack()
        self.start_up.enter_context(STARTING)
        self.listeners, self.sockets = [], []
        self.fault = self.trigger = self.failed_client = None
        self.has_failed, self.flows = threading.Event(), threading.Event()
        self.flows.set()
        self.refuses_connections = False
        self.edit_request = self.edit_reply = bytes  # from the received data to the data to forward

    def route(self, target, advertised=None):
        """Returns a port that leads to the target port. advertised(port) is the form in which replies name the broker."""
        listener = socket.create_server(("127.0.0.1", 0))
        self.listeners.append(listener)
        port = listener.getsockname()[1]
        old, new = (advertised(target), advertised(port)) if advertised else (b"", b"")
        assert len(old) == len(new)
        threading.Thread(target=self._accept, args=(listener, target, old, new), daemon=True).start()
        return port

    def fail_after(self, pattern, fault):
        """The data that first matches the pattern, in either direction, is the last to arrive."""
        self.start_up.close()
        self.trigger = re.compile(pattern, re.DOTALL), fault

    def fail(self, fault):
        self.start_up.close()
        self.fault = fault
        if fault == "cut":
            shut_down(self.sockets)
            self.flows.set()
        else:
            self.flows.clear()
        self.has_failed.set()

    def is_abandoned(self):
        """Whether the connection that matched the pattern was cut, or closed by its client."""
        if self.fault == "cut":
            return True
        poll = select.poll()
        poll.register(self.failed_client, select.POLLRDHUP)
        return bool(poll.poll(0))

    def restore(self):
        self.fault = None
        self.flows.set()

    def close(self):
        shut_down(self.listeners)
        self.fail("cut")
        for listener in self.listeners:
            listener.close()

    def _accept(self, listener, *route):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(listener.accept()[0], *route), daemon=True).start()

    def _serve(self, client, target, old, new):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", target)) as broker:
            self.sockets.append(client)
            if self.fault == "cut" or self.refuses_connections:
                return
            replies = threading.Thread(target=self._copy, args=(broker, client, lambda data: self.edit_reply(data.replace(old, new))),
                                       daemon=True)
            replies.start()
            self._copy(client, broker, lambda data: self.edit_request(data))
            replies.join()

    def _copy(self, source, sink, edit):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(1 << 20)) and self.flows.wait() and self.fault != "cut":
                trigger = self.trigger
                if is_last := trigger and trigger[0].search(data):
                    self.trigger, self.failed_client = None, source if source in self.sockets else sink
                    self.flows.clear()  # before the other side can answer
                sink.sendall(edit(data))
                if is_last:
                    self.fail(trigger[1])
        self.flows.wait()
        shut_down([source, sink])
