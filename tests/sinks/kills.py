"""Kills the sinks, the node and the targets at random while a fleet reports, and then checks the targets against the logs.

PostgreSQL has two sinks on one schema, of which one runs inside the node. It must have every reading exactly once. Kafka and the
webhook must have every reading at least once, and in order per thing. The mock Kafka cluster is "killed" by dropping its
connections and refusing new ones, and gets new partition leaders meanwhile. Everything else gets SIGKILL. All targets are slow, so that
many kills hit a delivery in flight.
"""
import argparse
import base64
import collections
import contextlib
import json
import random
import sys
import threading
import time

import servers
from chain import Node, check_at_least_once, check_exactly_once, reading_of, stored_readings
from testkit import Process, Scope, free_port, until

DEVICES = 40


def run(kills, seed, rate):
    print(f"{kills} kills, seed {seed}", flush=True)
    choose = random.Random(seed)
    with Scope() as scope:
        postgres, kafka, port = servers.Postgres(scope), servers.Kafka(scope), free_port()
        secret = "whsec_" + base64.b64encode(choose.randbytes(32)).decode()
        (scope.path / "secret").write_text(secret)
        receiver = Process(scope, "receiver", [sys.executable, servers.__file__, "webhook", port, secret, "received"])
        (scope.path / "sinks.toml").write_text(f'[[sink]]\nname = "inside"\nurl = "{postgres.url}"\n')
        node = Node(scope, "--dev.period", "200ms", "--sinks", "sinks.toml")
        node.add_fleet(DEVICES)
        topic, records = kafka.create("readings"), kafka.consume("readings")
        sinks = {
            "postgres-sink": node.sink("postgres-sink", postgres.url),
            "kafka-sink": node.sink("kafka-sink", topic, "--cursor", "kafka.cursor"),
            "webhook-sink": node.sink("webhook-sink", f"http://127.0.0.1:{port}", "--secret", "secret", "--cursor", "webhook.cursor", "--connections", 4),
        }
        node.wait_for_sink("inside")
        postgres.query("""
            CREATE FUNCTION pervade.dawdle() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(0.2); RETURN NULL; END' LANGUAGE plpgsql;
            CREATE TRIGGER before_commit AFTER UPDATE ON pervade.sink FOR EACH ROW EXECUTE FUNCTION pervade.dawdle();
            CREATE CONSTRAINT TRIGGER in_commit AFTER UPDATE ON pervade.sink INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pervade.dawdle()""")
        kafka.delay(100)
        is_done = threading.Event()
        scope.callback(is_done.set)

        def publish():
            for serial in range(1, sys.maxsize):
                node.publish_air(serial % DEVICES, serial)
                # Bursts make batches that take long enough for a kill to hit them.
                if serial % rate == 0 and is_done.wait(1):
                    return

        publisher = threading.Thread(target=publish)
        publisher.start()
        victims, order, counts = {**sinks, "node": node, "postgres": postgres, "kafka": kafka, "receiver": receiver}, [], collections.Counter()
        for _ in range(kills):
            order = order or choose.sample(sorted(victims), len(victims))
            name = order.pop()
            time.sleep(choose.uniform(0, 1))
            if name in sinks:
                sinks[name].check()
            victims[name].kill()
            if name == "kafka":
                kafka.move_leader("readings", choose.randrange(kafka.PARTITIONS), choose.randint(1, kafka.BROKERS))
            time.sleep(choose.uniform(0, 0.5))
            victims[name].start()
            counts[name] += 1
        is_done.set()
        publisher.join()
        kafka.delay(0)

        # The gateway can still be publishing, so only the blocks up to here are compared.
        last = node.head()
        for name in [*sinks, "inside"]:
            node.wait_for_sink(name)
        expected = node.readings(last=last)
        assert len(expected) > kills * rate / 4, f"only {len(expected)} readings reached the chain"
        print(f"killed {dict(counts)}; the chain has {len(expected)} readings")
        compared = lambda readings: [reading for reading in readings if int(reading.id[:12]) <= last]
        check_exactly_once(expected, compared(stored_readings(postgres, "pervade")))
        print("PostgreSQL has each exactly once")

        with contextlib.suppress(TimeoutError):
            until("the consumer", lambda: {reading.id for reading in expected} <= {json.loads(record.value())["id"] for record in records[:]}, 30)
        consumed = compared(reading_of(servers.record_event(record).get_data()) for record in records[:])
        posted = []
        for line in (scope.path / "received").read_text().splitlines():
            with contextlib.suppress(json.JSONDecodeError):
                posted.append(reading_of(json.loads(line)))
        for name, received in [("Kafka", consumed), ("the webhook", compared(posted))]:
            check_at_least_once(expected, received)
            print(f"{name} has each in order per thing, with {len(received) - len(expected)} repeats")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=100)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    parser.add_argument("--rate", type=int, default=100, help="messages per second, with three readings each")
    run(**vars(parser.parse_args()))
