"""Takes a founded consortium through the book's procedures, and checks its invariants after each one.

    main.py PERVADE --seed 7 --events 30              Random events
    main.py PERVADE --events 'kill:customer halt'     These events

It uses only the command line, JSON-RPC, MQTT and the metrics. docs/development/testing.md lists the invariants.
"""
import argparse
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kit"))

import invariants
import procedures
from consortium import Consortium
from testkit import Scope
from waiting import Broken


def live(consortium, events):
    """Applies and checks the events, and returns whether all invariants have held."""
    applied = []
    started = time.monotonic()
    try:
        consortium.found()
        invariants.check(consortium)
        for event in events:
            applied.append(event)
            procedures.apply(consortium, event)
            invariants.check(consortium)
            print(f"ok      {event}, after {time.monotonic() - started:.0f} s", flush=True)
        invariants.check_at_the_end(consortium)
    except Broken as broken:
        print(f"FAILED  {broken}")
        print(*consortium.complaints() or ["no node reports a problem"], sep="\n")
        print(f"to repeat: make test-life SEED={consortium.seed} EVENTS='{' '.join(applied) or 0}'")
        return False
    print(f"{len(applied)} events passed, with {consortium.summary()}")
    return True


def keep_logs(scope):
    kept = tempfile.mkdtemp(prefix="pervade-life-")
    for log in scope.path.glob("*.log"):
        shutil.copy(log, kept)
    print(f"the logs are in {kept}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--events", default="30", help=f"a number, or a list of: {' '.join(procedures.EVENTS)}")
    arguments = parser.parse_args()
    is_random = arguments.events.isdigit()
    if not is_random and (unknown := set(arguments.events.split()) - set(procedures.EVENTS)):
        parser.error(f"unknown events {' '.join(unknown)}; --help lists all")

    os.environ["PERVADE_BIN"] = os.path.abspath(arguments.binary)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    print(f"seed    {arguments.seed}", flush=True)
    with Scope() as scope:
        consortium = Consortium(scope, arguments.seed)
        events = procedures.choose(consortium, int(arguments.events)) if is_random else arguments.events.split()
        has_passed = False
        try:
            has_passed = live(consortium, events)
        finally:
            if not has_passed:
                keep_logs(scope)
    return not has_passed


if __name__ == "__main__":
    sys.exit(main())
