"""Tests of sinks and the archiver with poolers, publications, quotas, logins, cloud roles and damaged cursors."""

import copy
import datetime
import functools
import json
import pathlib
import shutil
import signal
import ssl
import subprocess
import unittest

import imitations
import kafka_login
import psycopg
import servers
from chain import AIR, HUMIDITY, TEMPERATURE, Node, check_exactly_once, reading_of, stored_readings
from testkit import Process, Scope, binary, free_port, is_listening, until

DEVICES = 4
MESSAGES = 12
# Error codes of the Kafka protocol.
UNSUPPORTED_FOR_MESSAGE_FORMAT = 43
NOT_ENOUGH_REPLICAS = 19


class Services(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.scope = cls.enterClassContext(Scope())
        cls.postgres = servers.Postgres(cls.scope, "--wal_level=logical", "--fsync=off")
        cls.kafka = servers.Kafka(cls.scope)
        cls.quota = imitations.Quota(cls.scope, cls.kafka)
        cls.node = Node(cls.scope)
        cls.node.add_fleet(DEVICES)
        for serial in range(1, MESSAGES):
            cls.node.publish_air(serial % DEVICES, serial)
        until("the readings", lambda: len(cls.node.readings()) == MESSAGES * len(AIR))
        cls.expected = cls.node.readings()

    def once(self, *arguments, succeeds=True):
        return self.node.run("sink", "run", "--once", *arguments, succeeds=succeeds)

    def database(self, name):
        """Creates a database, and returns a client for it."""
        self.postgres.query(f"CREATE DATABASE {name}")
        client = copy.copy(self.postgres)
        client.url = self.postgres.url.removesuffix("postgres") + name
        return client

    def test_postgres_stores_in_published_tables(self):
        database = self.database("published")
        # Without a publication, the tables stay as every earlier release has made them.
        self.once(database.url, "--schema", "earlier", "--events", "none")
        database.query("UPDATE earlier.sink SET next_event = NULL; CREATE PUBLICATION everything FOR ALL TABLES")
        with self.assertRaisesRegex(psycopg.Error, "replica identity"):
            database.query("UPDATE earlier.sink SET updated_at = now()")

        for schema in ["earlier", "later"]:
            self.once(database.url, "--schema", schema)
            check_exactly_once(self.expected, stored_readings(database, schema))
            # An erasure deletes from these tables.
            database.query(f"DELETE FROM {schema}.reading_values; DELETE FROM {schema}.series")

    def test_postgres_names_the_fix_for_a_published_table_of_another_owner(self):
        database = self.database("foreign_owner")
        self.once(database.url, "--events", "none")
        database.query("""
            UPDATE pervade.sink SET next_event = NULL; CREATE USER guest PASSWORD 'guest';
            GRANT USAGE ON SCHEMA pervade TO guest; GRANT ALL ON ALL TABLES IN SCHEMA pervade TO guest""")
        url = database.url.replace("//postgres", "//guest:guest")
        self.once(url)
        database.query("CREATE PUBLICATION everything FOR ALL TABLES")
        self.assertIn("REPLICA IDENTITY FULL as the table's owner", self.once(url, "--events", "none", succeeds=False))

    def pgbouncer(self, mode):
        port = free_port()
        config = self.scope.path / f"{mode}.ini"
        config.write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={self.postgres.port} user=postgres\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\npool_mode = {mode}\n"
        )
        program = shutil.which("pgbouncer") or "/usr/sbin/pgbouncer"
        pooler = Process(self.scope, f"pgbouncer-{mode}", [program, config], **self.postgres.user)
        until("PgBouncer", lambda: pooler.check() and is_listening(port))
        return f"postgres://postgres@127.0.0.1:{port}/postgres"

    def test_pgbouncer_allows_a_changed_filter_but_not_two_at_once(self):
        url = self.pgbouncer("transaction")
        for events in ["firing", "request"]:
            self.once(url, "--schema", "turns", "--events", events)

        first = self.node.sink("pooled", url, "--schema", "pooled")
        self.addCleanup(self.node.run, "sink", "forget", "pooled")
        self.node.wait_for_sink("pooled")
        check_exactly_once(self.expected, stored_readings(self.postgres, "pooled"))
        changed = [url, "--schema", "pooled", "--events", "firing"]
        self.assertIn("a sink with another filter", self.once(*changed, succeeds=False))

        # The transaction that holds the lock keeps no rows from VACUUM.
        holders = """
            SELECT backend_xid, backend_xmin FROM pg_stat_activity JOIN pg_locks USING (pid)
            WHERE locktype = 'advisory'"""
        self.assertEqual(self.postgres.query(holders), [{"backend_xid": None, "backend_xmin": None}])
        first.kill(signal.SIGKILL)
        until("the end of the lock", lambda: not self.postgres.query(holders), seconds=30)
        self.once(*changed)

    def test_direct_sink_needs_only_one_connection(self):
        self.postgres.query(
            "CREATE USER single PASSWORD 'single' CONNECTION LIMIT 1; CREATE SCHEMA single AUTHORIZATION single"
        )
        self.once(self.postgres.url.replace("//postgres", "//single:single"), "--schema", "single")
        check_exactly_once(self.expected, stored_readings(self.postgres, "single"))

    def topic(self, name, throttle_ms=0):
        """Creates a topic, and returns the arguments of a sink for it."""
        self.quota.throttle_ms = throttle_ms
        self.quota.produced.clear()
        return [self.kafka.create(name), "--cursor", f"{name}.cursor"]

    def consumed(self, topic, kafka=None, login=None):
        records = (kafka or self.kafka).consume(topic, login)
        until("the records", lambda: len({record.value() for record in records[:]}) == len(self.expected))
        return [reading_of(servers.record_event(record).get_data()) for record in records]

    def test_kafka_quota_repeats_no_record(self):
        requests = []
        for name, throttle_ms in [("free", 0), ("limited", 500)]:
            self.once(*self.topic(name, throttle_ms))
            check_exactly_once(self.expected, self.consumed(name))
            requests.append(len(self.quota.produced))
        self.assertEqual(requests[0], requests[1])

    def test_kafka_quota_finds_records_among_those_of_another_producer(self):
        url = self.kafka.create("shared", partitions=1)
        self.quota.throttle_ms = 0
        self.once(url, "--cursor", "other.cursor", "--property", HUMIDITY)
        self.quota.follower = self.quota.produced[-1]
        self.addCleanup(setattr, self.quota, "follower", None)

        self.quota.throttle_ms = 500
        self.quota.produced.clear()
        self.once(url, "--cursor", "shared.cursor", "--property", TEMPERATURE)
        self.assertEqual(len(self.quota.produced), 1)

    def test_kafka_quota_hides_no_error(self):
        arguments = self.topic("failing", throttle_ms=500)
        self.kafka.fail_requests(NOT_ENOUGH_REPLICAS, 100)
        self.addCleanup(self.kafka.clear_failures)
        self.assertIn("its records are not in the topic", self.once(*arguments, succeeds=False))
        self.kafka.clear_failures()
        self.once(*arguments)
        self.assertEqual(set(self.consumed("failing")), set(self.expected))

    def test_kafka_logs_in_with_each_mechanism_over_tls(self):
        key = [
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-keyout",
            "broker.key",
            "-out",
            "broker.pem",
        ]
        subject = [
            "-subj",
            "/CN=broker",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-addext",
            "basicConstraints=critical,CA:FALSE",
        ]
        subprocess.run(
            ["openssl", "req", "-x509", *key, *subject], cwd=self.scope.path, check=True, capture_output=True
        )
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.scope.path / "broker.pem", self.scope.path / "broker.key")
        kafka, logins, password = servers.Kafka(self.scope), [], "a=b, c@d"
        imitations.KafkaProxies(
            self.scope, kafka, functools.partial(kafka_login.Connection, "erp", password, logins), tls
        )
        for name, text in [("right", password), ("wrong", "other")]:
            (self.scope.path / name).touch(0o600)
            (self.scope.path / name).write_text(text + "\n")

        for mechanism in kafka_login.MECHANISMS:
            topic = mechanism.lower()
            url = kafka.create(topic).replace("kafka://", "kafkas://erp@") + f"?sasl={topic}"
            arguments = [url, "--cursor", f"login-{topic}.cursor"]
            refusal = self.once(*arguments, "--ca", "broker.pem", "--secret", "wrong", succeeds=False)
            self.assertIn("SaslAuthenticationFailed", refusal)
            self.assertNotIn(mechanism, logins)
            self.once(*arguments, "--ca", "broker.pem", "--secret", "right")
            self.assertIn(mechanism, logins)

            # librdkafka logs in too, which holds the imitation to a widespread client.
            login = {
                "security.protocol": "SASL_SSL",
                "sasl.mechanism": mechanism,
                "sasl.username": "erp",
                "sasl.password": password,
            }
            login["ssl.ca.location"] = str(self.scope.path / "broker.pem")
            check_exactly_once(self.expected, self.consumed(topic, kafka, login))

        self.assertIn("certificate", self.once(*arguments, "--secret", "right", succeeds=False))

    def test_kafka_compression_can_be_turned_off(self):
        url, *cursor = self.topic("plain")
        self.kafka.fail_requests(UNSUPPORTED_FOR_MESSAGE_FORMAT, 100)
        self.addCleanup(self.kafka.clear_failures)
        self.assertIn("compression=none", self.once(url, *cursor, succeeds=False))
        self.assertFalse(any(b"specversion" in request for request in self.quota.produced))

        self.kafka.clear_failures()
        self.once(f"{url}?compression=none", *cursor)
        self.assertEqual(sum(request.count(b"specversion") for request in self.quota.produced), len(self.expected))

    def test_damaged_cursor_names_its_file_and_a_remedy_that_works(self):
        received = []
        secret = "whsec_" + "A" * 44
        (self.scope.path / "secret").write_text(secret)
        receiver = servers.Receiver(0, secret, lambda event, _: received.append(reading_of(event.get_data())) or 204)
        arguments = [
            f"http://127.0.0.1:{imitations.serve(self.scope, receiver)}",
            "--secret",
            "secret",
            "--cursor",
            "hook.cursor",
        ]
        file = self.scope.path / "hook.cursor"
        # This is the cursor of a sink that has read block 1, which is before the first reading.
        genesis, first = (self.node.rpc("eth_getBlockByNumber", number, False)["hash"] for number in ["0x0", "0x1"])
        intact = json.dumps(
            {"version": 1, "genesisHash": genesis, "next": f"000000000002-000000-0000000-00000 #1:{first}"}
        )

        def flipped(offset):
            return intact[:offset] + chr(ord(intact[offset]) ^ 1) + intact[offset + 1 :]

        position = intact.index("000000000002")
        # The flips hit the version, the chain, the block (past the head, and not), the transaction and the last block.
        for offset in [
            intact.index("1"),
            intact.index("0x") + 9,
            position,
            position + 11,
            position + 18,
            intact.index("#") + 1,
        ]:
            file.write_text(flipped(offset))
            self.assertRegex(
                self.once(*arguments, succeeds=False), r"hook\.cursor: .*delete this file", flipped(offset)
            )
            self.assertEqual((file.read_text(), received), (flipped(offset), []))

        file.unlink()
        self.once(*arguments, "--from-block", "earliest")
        self.assertEqual(received, self.expected)
        # The control
        file.write_text(intact)
        self.once(*arguments)
        self.assertEqual(received, 2 * self.expected)

    def archive(self, aws, **variables):
        """Runs the archiver once. Every endpoint is the imitation, and no setting of this machine applies."""
        endpoints = {
            "AWS_ENDPOINT_URL": aws.url,
            "AWS_ENDPOINT_URL_STS": aws.url,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
        }
        environment = {"HOME": self.scope.path, "PERVADE_RPC": self.node.url, **endpoints, **variables}
        command = [pathlib.Path(binary()).with_name("pervade-archiver"), "run", "--once", "--archive", "s3://bucket"]
        aws.signers.clear()
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)

    def test_archiver_signs_with_the_first_role_that_the_environment_has(self):
        aws = imitations.Aws(self.scope)
        token = self.scope.path / "identity"
        token.write_text("of-the-pod")
        pod = {"AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/archiver"}
        container = {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{aws.url}/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN": "of-the-task",
        }
        fixed = {"AWS_ACCESS_KEY_ID": "fixed", "AWS_SECRET_ACCESS_KEY": "secret"}
        for variables, signer in [
            ({"AWS_EC2_METADATA_DISABLED": "true"}, ("", "")),
            ({}, ("instance1", "token-of-instance1")),
            (container, ("container2", "token-of-container2")),
            (container | pod, ("pod3", "token-of-pod3")),
            (container | pod | fixed, ("fixed", "")),
        ]:
            done = self.archive(aws, **variables)
            self.assertEqual((done.returncode, set(aws.signers)), (0, {signer}), done.stderr)

        # Keys that are about to expire are replaced.
        aws.lifetime = datetime.timedelta(seconds=60)
        self.archive(aws)
        self.assertGreater(len(set(aws.signers)), 1)

        # The instance's role must not take the place of one that fails.
        token.write_text("of-another-pod")
        failed = self.archive(aws, **pod)
        self.assertEqual(aws.signers, [])
        self.assertIn("cannot get the keys of the IAM role", failed.stderr)
        self.assertNotIn("of-another-pod", failed.stderr)
