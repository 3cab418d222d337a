"""The procedures of the book. Each one ends with all programs running."""
import random

from waiting import Broken

from . import business, gateways, keys, network, nodes
from .registry import EVENTS


def members_of(consortium, name):
    return [consortium.members[it] for it in EVENTS[name].members]


def is_possible(consortium, name):
    return EVENTS[name].is_possible(*members_of(consortium, name))


def apply(consortium, name):
    if not is_possible(consortium, name):
        raise Broken(f"the precondition of {name} does not hold")
    EVENTS[name].procedure(consortium, *members_of(consortium, name))


def choose(consortium, count):
    """Yields random events, in which every possible procedure has a turn before the next round begins.

    Preconditions depend only on the earlier events, so a seed always gives the same ones.
    """
    chance = random.Random(consortium.seed)
    used = set()
    for _ in range(count):
        by_procedure = {}
        for name, event in EVENTS.items():
            if is_possible(consortium, name):
                by_procedure.setdefault(event.procedure, []).append(name)
        if used >= by_procedure.keys():
            used.clear()
        procedure = chance.choice([it for it in by_procedure if it not in used])
        used.add(procedure)
        yield chance.choice(by_procedure[procedure])
