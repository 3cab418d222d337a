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
    """Yields random events. Preconditions depend only on the earlier events, so a seed always gives the same ones."""
    chance = random.Random(consortium.seed)
    for _ in range(count):
        by_procedure = {}
        for name, event in EVENTS.items():
            if is_possible(consortium, name):
                by_procedure.setdefault(event.procedure, []).append(name)
        yield chance.choice(chance.choice(list(by_procedure.values())))
