"""Connects to each port with Python's default TLS checks. Arguments: CA CLIENT PORT..."""

import socket
import ssl
import sys

context = ssl.create_default_context(cafile=sys.argv[1])
assert context.verify_flags & ssl.VERIFY_X509_STRICT, "the default checks are not strict"
context.load_cert_chain(sys.argv[2])
for port in sys.argv[3:]:
    for name in ("localhost", "127.0.0.1"):
        context.wrap_socket(socket.create_connection(("127.0.0.1", int(port))), server_hostname=name).close()
