"""Mocks of hosted Kafka services: a TLS and SASL proxy for a plaintext broker, and the servers with credentials."""

import base64
import contextlib
import hashlib
import hmac
import http.server
import json
import re
import socket
import socketserver
import ssl
import struct
import threading
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

SECRET = "MY_SECRET"
BROKER_PORT = 19092
API_VERSIONS, SASL_HANDSHAKE, SASL_AUTHENTICATE = 18, 17, 36
SASL_AUTHENTICATION_FAILED = 58

# What clients have sent, without the parts that depend on the time or on the client's name.
seen: set[str] = set()
# API keys that the proxy does not advertise.
hidden_apis: set[int] = set()
# Error statuses for the next HTTP requests, and error messages for the next logins.
http_failures: list[int] = []
login_failures: list[str] = []


def jwt(subject: str) -> str:
    parts = [{"alg": "RS256"}, {"sub": subject, "iat": 1, "exp": 4_000_000_000, "scope": "kafka"}, "signature"]
    return ".".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts)


def credentials(key_id: str, token_field: str) -> dict[str, str]:
    return {
        "AccessKeyId": key_id,
        "SecretAccessKey": SECRET,
        token_field: "to/ken+=",
        "Expiration": "2099-01-01T00:00:00Z",
    }


def check_signature(credential: str, timestamp: str, head: str, body: str, signature: str) -> str:
    """Verifies AWS Signature Version 4, and returns the credential without its date."""
    scope = credential.split("/", 1)[1]
    request = hashlib.sha256(f"{head}\n{hashlib.sha256(body.encode()).hexdigest()}".encode()).hexdigest()
    key = f"AWS4{SECRET}".encode()
    for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{request}"]:
        key = hmac.digest(key, part.encode(), "sha256")
    if key.hex() != signature:
        raise PermissionError("wrong signature")
    return credential.replace(f"/{timestamp[:8]}", "")


def check_presigned(host: str, query: dict[str, str]) -> str:
    del query["User-Agent"]
    signature = query.pop("X-Amz-Signature")
    head = f"GET\n/\n{urlencode(sorted(query.items()), quote_via=quote)}\nhost:{host}\n\nhost"
    query["X-Amz-Credential"] = check_signature(query["X-Amz-Credential"], query.pop("X-Amz-Date"), head, "", signature)
    # Java reads the clock twice, so its lifetime can be shorter than 900 s.
    assert 880 < int(query.pop("X-Amz-Expires")) <= 900
    return f"{host} {sorted(query.items())}"


def check_login(mechanism: str, message: str) -> str:
    """Returns the form of a valid SASL message that can be compared."""
    if login_failures:
        raise PermissionError(login_failures.pop())
    if mechanism == "AWS_MSK_IAM":
        fields = json.loads(message)
        assert fields.pop("version") == "2020_10_22" and all(name.islower() for name in fields)
        host = fields.pop("host")
        return check_presigned(
            host, {name.title().replace("dheaders", "dHeaders"): value for name, value in fields.items()}
        )
    if mechanism == "PLAIN":
        assert message.endswith(SECRET)
        return message
    header, token, extensions = re.findall(r"^(.*\x01auth=Bearer )([^\x01]+)(.*\x01\x01)$", message)[0]
    if token != jwt("client"):
        url = urlsplit(base64.urlsafe_b64decode(token + "==").decode())
        # The path is empty in Amazon's Java library, and "/" in its Python library and in Ottla.
        token = f"{url.scheme} {url.path or '/'} {check_presigned(url.netloc, dict(parse_qsl(url.query)))}"
    return str([header, token, sorted(extensions.split("\x01"))])


def receive(stream: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (piece := stream.recv(size - len(data))):
            raise ConnectionError
        data += piece
    return data


def read_frame(stream: socket.socket) -> bytes:
    return receive(stream, int.from_bytes(receive(stream, 4)))


def sized(data: bytes, width: int = 4) -> bytes:
    return len(data).to_bytes(width) + data


def limit_apis(response: bytes, is_flexible: bool) -> bytes:
    """Rewrites an ApiVersions response. SaslAuthenticate is limited to version 1."""
    layout, start = (">hhhx", 7) if is_flexible else (">hhh", 10)
    end = start + struct.calcsize(layout) * (int.from_bytes(response[6:start]) - is_flexible)
    apis = [
        struct.pack(layout, key, low, 1 if key == SASL_AUTHENTICATE else high)
        for key, low, high in struct.iter_unpack(layout, response[start:end])
        if key not in hidden_apis
    ]
    return response[:6] + (len(apis) + is_flexible).to_bytes(start - 6) + b"".join(apis) + response[end:]


class Proxy(socketserver.BaseRequestHandler):
    mechanism = ""
    is_authenticated = False

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", BROKER_PORT)) as broker:
            while True:
                self.request.sendall(sized(self.respond(read_frame(self.request), broker)))

    def respond(self, request: bytes, broker: socket.socket) -> bytes:
        key, version, correlation, id_length = struct.unpack_from(">hh4sh", request)
        body = request[10 + max(id_length, 0) :]
        if key == SASL_HANDSHAKE:
            self.mechanism = body[2:].decode()
            return struct.pack(">4shi", correlation, 0, 1) + body
        if key == SASL_AUTHENTICATE:
            return request[4:8] + self.authenticate(body[4:].decode()) + bytes(8)
        assert key == API_VERSIONS or self.is_authenticated and key not in hidden_apis
        broker.sendall(sized(request))
        response = read_frame(broker)
        return limit_apis(response, version >= 3) if key == API_VERSIONS and response[4:6] == bytes(2) else response

    def authenticate(self, message: str) -> bytes:
        try:
            seen.add(f"{self.mechanism} {check_login(self.mechanism, message)}")
        except PermissionError as error:
            return SASL_AUTHENTICATION_FAILED.to_bytes(2) + sized(str(error).encode(), 2) + sized(b"")
        self.is_authenticated = True
        challenge = b'{"version":"2020_10_22","request-id":"1"}' if self.mechanism == "AWS_MSK_IAM" else b""
        return struct.pack(">hh", 0, -1) + sized(challenge)


class Provider(http.server.BaseHTTPRequestHandler):
    """A token endpoint, AWS STS, and the metadata services of containers, EC2 and Azure."""

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        form, authorization = dict(parse_qsl(body)), self.headers.get("Authorization", "")
        if http_failures:
            self.reply(json.dumps({"error_description": f"{SECRET} has expired"}), http_failures.pop())
        elif action := form.get("Action"):
            seen.add(f"STS {self.signer(body) if action == 'AssumeRole' else authorization} {body}")
            fields = credentials("ROLE_" + form["RoleArn"].split("/")[-1], "SessionToken")
            xml = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
            for name in ["Credentials", f"{action}Result", f"{action}Response"]:
                xml = f"<{name}>{xml}</{name}>"
            self.reply(xml)
        else:
            # Kafka does not percent-encode the scope by default, so the decoded forms are compared.
            seen.add(f"POST {self.path} {self.headers['Content-Type']} {authorization} {form}")
            self.reply(json.dumps({"access_token": jwt("client")}))

    def signer(self, body: str) -> str:
        credential, names, signature = re.findall(r"=([^,]+)", self.headers["Authorization"])
        lines = "".join(f"{name}:{self.headers[name]}\n" for name in names.split(";"))
        signer = check_signature(
            credential, self.headers["X-Amz-Date"], f"POST\n/\n\n{lines}\n{names}", body, signature
        )
        return f"{self.headers['Host']} {signer} {self.headers['X-Amz-Security-Token']}"

    def do_PUT(self) -> None:
        assert self.path == "/latest/api/token" and self.headers["X-aws-ec2-metadata-token-ttl-seconds"]
        self.reply("session")

    def do_GET(self) -> None:
        roles, session = "/latest/meta-data/iam/security-credentials/", ("X-aws-ec2-metadata-token", "session")
        (header, value), response = {
            roles: (session, "node"),
            roles + "node": (session, json.dumps(credentials("INSTANCE", "Token"))),
            "/container": (("Authorization", jwt("pod")), json.dumps(credentials("CONTAINER", "Token"))),
            "/azure?resource=kafka": (("Metadata", "true"), json.dumps({"access_token": jwt("client")})),
        }[self.path]
        assert self.headers[header] == value
        self.reply(response)

    def reply(self, body: str, status: int = 200) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def handle(self) -> None:
        # Some tests use a client that rejects the certificate.
        with contextlib.suppress(OSError):
            super().handle()


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


def serve(port: int, handler: type[socketserver.BaseRequestHandler], certificate: str | None = None) -> None:
    server = Server(("127.0.0.1", port), handler)
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{certificate}.pem", f"{certificate}.key")
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()
