"""Tells the stories of agreements on a development node, or those whose names contain an argument.

    main.py PERVADE [NAME...]

A story is a generator that yields the time at which it goes on. All stories share one node and one calendar, so the
clock crosses the year once. They use only the node's public interfaces, and calculate what is owed themselves.
"""
import heapq
import os
import pathlib
import sys
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kit"))
os.environ["PERVADE_BIN"] = os.path.abspath(sys.argv[1])

import household
import meters
import shipments
from deal import appoint
from testkit import Scope
from world import EVE, World


def tell(world, stories):
    """Runs the stories in the order of time, and returns the number of those that have failed."""
    waiting = [(EVE, story.__name__, story(world)) for story in stories]
    heapq.heapify(waiting)
    failed = 0
    while waiting:
        time, name, story = heapq.heappop(waiting)
        if time > world.now:
            world.advance(time)
        try:
            heapq.heappush(waiting, (next(story), name, story))
        except StopIteration:
            print(f"ok      {name}", flush=True)
        except Exception:
            failed += 1
            print(f"FAILED  {name}\n{traceback.format_exc()}", flush=True)
    return failed


stories = [story for module in [meters, shipments, household] for story in module.STORIES]
stories = [it for it in stories if any(name in it.__name__ for name in sys.argv[2:] or [""])]
with Scope() as scope:
    world = World(scope)
    appoint(world)
    failed = tell(world, stories)
    if failed:
        print(*[line for line in world.node.log().splitlines() if " INFO " not in line][-20:], sep="\n")
print(f"{len(stories) - failed} passed, {failed} failed")
sys.exit(failed > 0 or not stories)
