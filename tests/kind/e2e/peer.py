#!/usr/bin/env python3
"""Connects to an index node with a client certificate, as its peers do. Prints `accepted` or `rejected: REASON`.

Usage: peer.py LOCAL_PORT HOST CA_FILE CERTIFICATE_FILE KEY_FILE
"""

import socket
import ssl
import sys

port, host, ca, certificate, key = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
context.load_cert_chain(certificate, key)
context.set_alpn_protocols(["h2"])
with socket.create_connection(("127.0.0.1", int(port)), timeout=10) as raw, context.wrap_socket(raw, server_hostname=host) as peer:
    # With TLS 1.3, the handshake ends before the server verifies the client certificate. The result is visible only in the first response.
    try:
        peer.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        answer = peer.recv(9)
    except ssl.SSLError as error:
        sys.exit(print(f"rejected: {error.reason}"))
# An HTTP/2 connection starts with a SETTINGS frame.
print("accepted" if len(answer) == 9 and answer[3] == 4 else f"unexpected response: {answer!r}")
