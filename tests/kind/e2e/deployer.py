#!/usr/bin/env python3
"""A receiver of webhooks that patches a Deployment with each pushed image, if the signature is right.

deployer.py ADDRESS PORT_FILE SECRET NAMESPACE DEPLOYMENT
"""

import base64
import hmac
import http.server
import json
import pathlib
import subprocess
import sys

address, port_file, secret, namespace, deployment = sys.argv[1:]


class Deployer(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
        signature = "v1," + base64.b64encode(hmac.digest(secret.encode(), signed, "sha256")).decode()
        status = 401
        if hmac.compare_digest(signature, self.headers["webhook-signature"]):
            image = "app={registryUrl}/{repository}:{tag}".format(**json.loads(body)["data"])
            command = ["kubectl", "--namespace", namespace, "set", "image", f"deployment/{deployment}", image]
            status = 500 if subprocess.run(command, check=False, stdout=subprocess.DEVNULL).returncode else 204
        self.send_response(status)
        self.end_headers()


server = http.server.HTTPServer((address, 0), Deployer)
pathlib.Path(port_file).write_text(str(server.server_port))
server.serve_forever()
