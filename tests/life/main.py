"""Takes a founded consortium through the book's procedures, and checks its invariants after each one.

    main.py PERVADE --seed 7 --events 30              Random events
    main.py PERVADE --events 'kill:customer halt'     These events
    main.py PERVADE --seed 7 --seeds 10 --jobs 3      Ten networks with the seeds 7 to 16, three at a time

It uses only the command line, JSON-RPC, MQTT and the metrics. docs/development/testing.md lists the invariants.
"""
import argparse
import functools
import multiprocessing
import os
import pathlib
import random
import resource
import signal
import sys
import tempfile
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kit"))

import invariants
import procedures
import waiting
from consortium import Consortium
from testkit import Scope
from waiting import Broken


def live(consortium, events, say):
    """Applies and checks the events, and returns whether all invariants have held."""
    applied = []
    started = time.monotonic()
    try:
        consortium.found()
        invariants.check(consortium)
        say(f"ok      the founding, after {time.monotonic() - started:.0f} s")
        for event in events:
            applied.append(event)
            procedures.apply(consortium, event)
            invariants.check(consortium)
            say(f"ok      {event}, after {time.monotonic() - started:.0f} s")
        invariants.check_at_the_end(consortium)
    except Broken as broken:
        say(f"FAILED  {broken}", *consortium.complaints() or ["no node reports a problem"],
            f"to repeat: make test-life SEED={consortium.seed} EVENTS='{' '.join(applied) or 0}'")
        return False
    say(f"ok      {len(applied)} events, with {consortium.summary()}, after {time.monotonic() - started:.0f} s")
    return True


def run_seed(listed, seed):
    """Runs one network, and returns whether it has passed."""
    def say(first, *lines):
        print(f"{first} (seed {seed})", *lines, sep="\n", flush=True)

    def keep_evidence():
        if not has_passed:
            kept = scope.path.replace(tempfile.mkdtemp(prefix="pervade-life-"))
            say(f"the logs and the data directories are in {kept}")

    has_passed = False
    with Scope() as scope:
        # This runs after all programs have stopped.
        scope.callback(keep_evidence)
        consortium = Consortium(scope, seed)
        events = procedures.choose(consortium, int(listed)) if listed.isdigit() else listed.split()
        try:
            has_passed = live(consortium, events, say)
        except Exception:
            say("FAILED  the checker has crashed", traceback.format_exc())
    return has_passed


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="the number of seeds")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of networks at a time")
    parser.add_argument("--events", default="30", help=f"a number, or a list of: {' '.join(procedures.EVENTS)}")
    parser.add_argument("--patience", type=int, default=waiting.patience_seconds, help="the seconds in which an invariant must hold")
    arguments = parser.parse_args()
    if not arguments.events.isdigit() and (unknown := set(arguments.events.split()) - set(procedures.EVENTS)):
        parser.error(f"unknown events {' '.join(unknown)}; --help lists all")

    waiting.patience_seconds = arguments.patience
    os.environ["PERVADE_BIN"] = os.path.abspath(arguments.binary)
    # The workers inherit this handler, so they stop their programs too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    seeds = range(arguments.seed, arguments.seed + arguments.seeds)
    # Each seed gets a new process, which returns its ports when it exits.
    with multiprocessing.get_context("fork").Pool(min(arguments.jobs, len(seeds)), maxtasksperchild=1) as pool:
        results = pool.map(functools.partial(run_seed, arguments.events), seeds, chunksize=1)
        pool.close()
        pool.join()

    failed = [seed for seed, has_passed in zip(seeds, results) if not has_passed]
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"{usage.ru_utime + usage.ru_stime:.0f} CPU seconds; failed seeds: {failed or 'none'}")
    print(f"{len(seeds) - len(failed)} passed, {len(failed)} failed")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
