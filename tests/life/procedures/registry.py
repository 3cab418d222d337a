"""The table of procedures."""
from collections import namedtuple

from consortium import NAMES

PARTIES = NAMES[:2]
# One node must keep the whole history, from which the others backfill.
PRUNERS = [name for name in NAMES if name != "auditor"]

Event = namedtuple("Event", "procedure members is_possible")
# The events by their names, such as `halt` or `kill:customer`.
EVENTS = {}


def procedure(of=None, only_if=lambda *_: True):
    """Makes an event of a function, or one for each member in `of`. The precondition gets that member."""
    def register(function):
        for members in [[name] for name in of] if of else [[]]:
            EVENTS[":".join([function.__name__, *members])] = Event(function, members, only_if)
        return function
    return register
