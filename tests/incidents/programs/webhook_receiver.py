"""Receives orders as webhooks, on the port that is its argument."""
import http.server
import json
import sys

import shop


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            shop.handle(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        except Exception as error:
            self.send_error(500, explain=repr(error))
        else:
            self.send_response(204)
            self.end_headers()


Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
