"""The targets: PostgreSQL, librdkafka's mock cluster, and a webhook receiver that uses the official SDKs.

As a program, `servers.py postgres|kafka FILE` runs one server for the guides and writes its address to the file.
"""
import contextlib
import ctypes
import http.server
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

import confluent_kafka
import psycopg
import standardwebhooks
from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from cloudevents.core.bindings.kafka import KafkaMessage, from_kafka_event
from testkit import Process, Scope, free_port, until

# The user `nobody`, because PostgreSQL does not run as root.
NOBODY = 65_534


class Postgres:
    """A cluster that trusts the user `postgres` and asks all others for a password."""

    def __init__(self, scope, *settings):
        self.port, self.path = free_port(), scope.path / "postgres"
        self.path.mkdir()
        self.user = {"user": NOBODY, "group": NOBODY} if os.geteuid() == 0 else {}
        self.own(self.path)
        programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=pathlib.Path("/usr/bin"))
        create = [programs / "initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync", self.path]
        subprocess.run(create, check=True, stdout=subprocess.DEVNULL, cwd=scope.path, **self.user)
        by_certificate = "hostssl all certified 127.0.0.1/32 trust clientcert=verify-ca\n" if "--ssl=on" in settings else ""
        (self.path / "pg_hba.conf").write_text(by_certificate + "host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
        command = [programs / "postgres", "-D", self.path, "-p", self.port, "-h", "127.0.0.1", "-k", "", *settings]
        self.process = Process(scope, "postgres", command, **self.user)
        scope.callback(self.process.kill, signal.SIGQUIT)
        self.url = f"postgres://postgres@127.0.0.1:{self.port}/postgres"
        self.wait()

    def own(self, path):
        if self.user:
            os.chown(path, NOBODY, NOBODY)

    def query(self, statement, *parameters):
        with psycopg.connect(self.url, autocommit=True, row_factory=psycopg.rows.dict_row) as connection:
            cursor = connection.execute(statement, parameters or None)
            return cursor.fetchall() if cursor.description else None

    def wait(self):
        def is_ready():
            # A new server exits while processes of a killed one still use the shared memory.
            if self.process.child.poll() is not None:
                self.process.start()
            with contextlib.suppress(psycopg.OperationalError):
                return self.query("SELECT 1")

        until("PostgreSQL", is_ready)

    def kill(self):
        pid = self.process.child.pid
        self.process.child.send_signal(signal.SIGSTOP)
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(child), signal.SIGKILL)
        self.process.kill()

    def start(self):
        self.wait()


class Kafka:
    """A cluster of three brokers that implement the Kafka protocol, and consumers that read from it."""

    BROKERS, PARTITIONS, PRODUCE = 3, 12, 0

    def __init__(self, scope):
        libraries = pathlib.Path(confluent_kafka.__file__).parents[1] / "confluent_kafka.libs"
        self.library = library = ctypes.CDLL(str(next(libraries.glob("librdkafka*"))))
        for name in ["rd_kafka_conf_new", "rd_kafka_new", "rd_kafka_mock_cluster_new"]:
            getattr(library, name).restype = ctypes.c_void_p
        library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
        config, error = ctypes.c_void_p(library.rd_kafka_conf_new()), ctypes.create_string_buffer(512)
        library.rd_kafka_conf_set(config, b"log_level", b"3", error, ctypes.c_size_t(512))
        owner = ctypes.c_void_p(library.rd_kafka_new(0, config, error, ctypes.c_size_t(512)))
        self.cluster = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(owner, self.BROKERS))
        self.brokers = library.rd_kafka_mock_cluster_bootstraps(self.cluster).decode()
        self.scope = scope

    def create(self, topic, partitions=PARTITIONS):
        assert self.library.rd_kafka_mock_topic_create(self.cluster, topic.encode(), partitions, self.BROKERS) == 0
        return f"kafka://{self.brokers}/{topic}"

    def fail_requests(self, code, count):
        """Fails the next produce requests with an error code."""
        codes = (ctypes.c_int * count)(*[code] * count)
        self.library.rd_kafka_mock_push_request_errors_array(self.cluster, self.PRODUCE, ctypes.c_size_t(count), codes)

    def clear_failures(self):
        self.library.rd_kafka_mock_clear_request_errors(self.cluster, self.PRODUCE)

    def delay(self, milliseconds):
        self.library.rd_kafka_mock_broker_set_rtt(self.cluster, -1, milliseconds)

    def move_leader(self, topic, partition, broker):
        self.library.rd_kafka_mock_partition_set_leader(self.cluster, topic.encode(), partition, broker)

    def kill(self):
        """Closes all connections and rejects new ones. The records stay, as they would on a broker's disk."""
        self.library.rd_kafka_mock_broker_set_down(self.cluster, -1)

    def start(self):
        self.library.rd_kafka_mock_broker_set_up(self.cluster, -1)

    def consume(self, topic, login=None):
        """Returns a list that fills with the topic's records. The mock keeps only 5 MB per partition."""
        settings = {"group.id": topic, "enable.auto.commit": False, "log_level": 0, "reconnect.backoff.max.ms": 200}
        consumer = confluent_kafka.Consumer({"bootstrap.servers": self.brokers, "auto.offset.reset": "earliest", **settings, **(login or {})})
        consumer.assign([confluent_kafka.TopicPartition(topic, index, 0) for index in range(self.PARTITIONS)])
        records, is_done = [], threading.Event()

        def read():
            while not is_done.is_set():
                records.extend(record for record in consumer.consume(1_000, 0.1) if not record.error())
            consumer.close()

        thread = threading.Thread(target=read)
        thread.start()
        self.scope.callback(thread.join)
        self.scope.callback(is_done.set)
        return records


def record_event(record):
    """Parses a Kafka record with the CloudEvents SDK."""
    return from_kafka_event(KafkaMessage(dict(record.headers()), record.key(), record.value()))


class Receiver(http.server.ThreadingHTTPServer):
    """A webhook. It verifies and parses each request with the SDKs, and passes it to `accept` for a status."""

    def __init__(self, port, secret, accept):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body, headers = self.rfile.read(int(self.headers["content-length"])), dict(self.headers)
                try:
                    standardwebhooks.Webhook(secret).verify(body, headers)
                    status = accept(from_http_event(HTTPMessage(headers, body)), {"headers": headers, "body": body.decode()})
                except standardwebhooks.WebhookVerificationError:
                    status = 401
                self.wfile.write(f"HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n".encode())

        super().__init__(("127.0.0.1", port), Handler)

    def handle_error(self, request, address):
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, address)


def receive_into(port, secret, path):
    """Runs a receiver that appends each event to a file before it responds."""
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def accept(event, _):
        # The leading newline ends a line that a kill has cut short.
        os.write(file, f"\n{json.dumps(event.get_data())}".encode())
        time.sleep(0.002)
        return 204

    Receiver(int(port), secret, accept).serve_forever()


def serve(kind, path):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with Scope() as scope:
        if kind == "postgres":
            address = f"127.0.0.1:{Postgres(scope).port}"
        else:
            kafka = Kafka(scope)
            kafka.create("pervade")
            address = kafka.brokers.split(",")[0]
        pathlib.Path(path).write_text(address)
        signal.pause()


if __name__ == "__main__":
    receive_into(*sys.argv[2:]) if sys.argv[1] == "webhook" else serve(*sys.argv[1:])
