"""Measures how fast the sink copies a fleet's readings to PostgreSQL.

The time includes starting the process and looking up the IDs of the things.
"""
import argparse
import statistics
import time

import servers
from chain import AIR, Node
from testkit import Scope, binary, require_optimized, until


def load(node, devices, messages):
    node.add_fleet(devices)
    for serial in range(1, messages):
        node.publish_air(serial % devices, serial)
    until("the messages", lambda: node.metric("pervade_observations_total") >= messages * len(AIR))


def copy(node, postgres, schema):
    """Copies all readings into new tables, and returns their number and the seconds that it took."""
    command = "sink", "run", postgres.url, "--once", "--schema", schema
    # A sink without events only creates the tables.
    node.run(*command, "--events", "none")
    postgres.query(f"UPDATE {schema}.sink SET next_event = NULL")
    postgres.query("CHECKPOINT")

    started = time.monotonic()
    node.run(*command)
    seconds = time.monotonic() - started
    return postgres.query(f"SELECT count(*) FROM {schema}.reading_values")[0]["count"], seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--devices", type=int, default=500)
    parser.add_argument("--messages", type=int, default=60_000, help="with three readings each")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    require_optimized(binary())
    with Scope() as scope:
        postgres = servers.Postgres(scope)
        node = Node(scope, "--dev.gaslimit", 200_000_000)
        load(node, options.devices, options.messages)
        # A restart empties the caches of recent blocks, which a real backlog would not be in.
        node.kill()
        node.start()

        rates = []
        for run in range(options.runs):
            count, seconds = copy(node, postgres, f"run{run}")
            assert count >= options.messages * len(AIR), f"the sink stored only {count} readings"
            rates.append(count / seconds)
            print(f"{count} readings in {seconds:.2f} s", flush=True)
    print(f"median: {statistics.median(rates):,.0f} readings per second")


if __name__ == "__main__":
    main()
