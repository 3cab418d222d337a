"""Imitations of services that the tests cannot run: a Kafka broker's quota, and the sources of AWS credentials."""

import contextlib
import datetime
import functools
import http.server
import json
import socket
import socketserver
import threading
from urllib.parse import parse_qsl, urlsplit

S3_NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"


def serve(scope, server):
    """Runs a server until the scope ends, and returns its port."""
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    scope.callback(server.server_close)
    scope.callback(server.shutdown)
    return server.server_address[1]


class KafkaProxies:
    """Proxies in front of a mock Kafka cluster, which then gives their addresses as those of its brokers.

    `connect` gets a function that exchanges a request with the broker. It returns the function that answers one client.
    """

    def __init__(self, scope, kafka, connect, tls=None):
        self.connect, self.tls = connect, tls
        addresses = []
        for broker, address in enumerate(kafka.brokers.split(","), start=1):
            port = serve(scope, self.proxy(int(address.split(":")[1])))
            kafka.library.rd_kafka_mock_broker_set_host_port(kafka.cluster, broker, b"127.0.0.1", port)
            addresses.append(f"127.0.0.1:{port}")
        kafka.brokers = ",".join(addresses)

    def proxy(self, port):
        proxies = self

        class Handler(socketserver.BaseRequestHandler):
            def handle(self):
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as broker:
                    client = proxies.tls.wrap_socket(self.request, server_side=True) if proxies.tls else self.request
                    with client, client.makefile("rb") as requests, broker.makefile("rb") as responses:

                        def exchange(request):
                            broker.sendall(with_length(request, 4))
                            return responses.read(int.from_bytes(responses.read(4), "big"))

                        answer = proxies.connect(exchange)
                        while size := requests.read(4):
                            client.sendall(with_length(answer(requests.read(int.from_bytes(size, "big"))), 4))

        return socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)


def with_length(data, width):
    return len(data).to_bytes(width, "big") + data


class Quota:
    """Adds `throttle_ms` to each response of a mock Kafka cluster to a produce request.

    As with Kafka (KIP-219), the request has been handled as usual. `produced` has the bytes of those requests.
    If `follower` is such a request, the broker gets it after each one, as if from another producer.
    """

    def __init__(self, scope, kafka):
        self.throttle_ms = 0
        self.produced = []
        self.follower = None
        self.produce_key = kafka.PRODUCE.to_bytes(2, "big")
        KafkaProxies(scope, kafka, lambda exchange: functools.partial(self.answer, exchange))

    def answer(self, exchange, request):
        response = exchange(request)
        if request.startswith(self.produce_key):
            response = self.throttle(request, response)
            if self.follower:
                exchange(self.follower)
        return response

    def throttle(self, request, response):
        self.produced.append(request)
        # Up to version 8, the throttle time is the last field.
        assert int.from_bytes(request[2:4], "big") <= 8
        return response[:-4] + self.throttle_ms.to_bytes(4, "big")


class Aws:
    """A bucket, the Security Token Service, and the metadata services of a container and of an instance.

    Each key's ID is its source and a number. `signers` has the key and the session token of each request to the bucket.
    """

    def __init__(self, scope):
        self.lifetime = datetime.timedelta(hours=1)
        self.issued = 0
        self.signers = []
        self.objects = {}
        aws = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def respond(self):
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                url = urlsplit(self.path)
                parameters = dict(parse_qsl(body.decode() if self.command == "POST" else url.query))
                if url.path.startswith("/bucket"):
                    status, content = aws.store(
                        self.command, url.path.removeprefix("/bucket/"), parameters, self.headers, body
                    )
                else:
                    status, text = aws.answer(self.command, url.path, parameters, self.headers)
                    content = text.encode()
                self.wfile.write(b"HTTP/1.0 %d -\r\ncontent-length: %d\r\n\r\n%s" % (status, len(content), content))

            do_GET = do_POST = do_PUT = do_DELETE = respond

        self.url = f"http://127.0.0.1:{serve(scope, http.server.ThreadingHTTPServer(('127.0.0.1', 0), Handler))}"

    def issue(self, source):
        self.issued += 1
        key = f"{source}{self.issued}"
        expiry = (datetime.datetime.now(datetime.UTC) + self.lifetime).strftime("%Y-%m-%dT%H:%M:%SZ")
        return {"AccessKeyId": key, "SecretAccessKey": "secret", "Token": f"token-of-{key}", "Expiration": expiry}

    def store(self, method, name, parameters, headers, body):
        key = parameters.get("X-Amz-Credential", "").split("/")[0]
        self.signers.append((key, parameters.get("X-Amz-Security-Token", "")))
        if "list-type" in parameters:
            entry = "<Contents><Key>{}</Key><ETag>-</ETag><LastModified>-</LastModified><Size>0</Size></Contents>"
            entries = [
                entry.format(found) for found in sorted(self.objects) if found.startswith(parameters.get("prefix", ""))
            ]
            return 200, f"<ListBucketResult xmlns='{S3_NAMESPACE}'>{''.join(entries)}</ListBucketResult>".encode()
        if method == "GET":
            return (200, self.objects[name]) if name in self.objects else (404, b"")
        if method == "DELETE":
            self.objects.pop(name, None)
        elif "if-none-match" in headers and name in self.objects:
            return 412, b""
        else:
            self.objects[name] = body
        return 200, b""

    def answer(self, method, path, parameters, headers):
        if parameters.get("Action") == "AssumeRoleWithWebIdentity" and parameters["WebIdentityToken"] == "of-the-pod":
            keys = self.issue("pod")
            keys["SessionToken"] = keys.pop("Token")
            text = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
            for element in ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"]:
                text = f"<{element}>{text}</{element}>"
            return 200, text

        if path == "/container" and headers["authorization"] == "of-the-task":
            return 200, json.dumps(self.issue("container"))

        if (method, path) == ("PUT", "/latest/api/token"):
            return 200, "of-the-session"
        if headers["x-aws-ec2-metadata-token"] == "of-the-session":
            if path == "/latest/meta-data/iam/security-credentials/":
                return 200, "archiver"
            if path == "/latest/meta-data/iam/security-credentials/archiver":
                return 200, json.dumps({"Code": "Success", **self.issue("instance")})
        return 403, ""
