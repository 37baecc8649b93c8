"""A TCP relay to a server that can lose the reply to one claim."""
import contextlib
import select
import socket
import socketserver
import threading


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        is_lost = False
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
            while not is_lost or self.server.is_silent:
                source = select.select([self.request, upstream], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                is_lost = is_lost or (source is upstream and self.server.takes(data))
                if not is_lost:
                    (self.request if source is upstream else upstream).sendall(data)


class ReplyRelay(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), Handler)
        self.upstream, self.url = upstream, f"http://127.0.0.1:{self.server_address[1]}"
        self.lock, self.countdown, self.is_silent, self.has_lost = threading.Lock(), -1, False, False
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def lose_claim(self, after=0, is_silent=False):
        """Passes on `after` replies with messages, and loses the next. Its connection closes, unless the loss is silent."""
        self.countdown, self.is_silent = after, is_silent

    def takes(self, reply):
        if b'"lease"' not in reply:
            return False
        with self.lock:
            self.countdown -= 1
            self.has_lost |= self.countdown == -1
            return self.countdown == -1
