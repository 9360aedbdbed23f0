#!/usr/bin/env python3
"""A receiver of webhooks that prints each message as a line.

receiver.py ADDRESS PORT_FILE
"""

import http.server
import json
import pathlib
import sys

address, port_file = sys.argv[1:]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print(json.dumps(json.loads(self.rfile.read(int(self.headers["Content-Length"])))), flush=True)
        self.send_response(204)
        self.end_headers()


server = http.server.HTTPServer((address, 0), Receiver)
pathlib.Path(port_file).write_text(str(server.server_port))
server.serve_forever()
