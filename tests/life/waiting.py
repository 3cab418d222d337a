"""Waiting for what must eventually hold."""
import http.client
import time

# Development builds on a busy machine are slow, and polling slows them further, so the pauses grow.
FIRST_PAUSE_SECONDS = 0.2
PAUSE_SECONDS_MAX = 2
# The time after which a claim counts as broken. `--patience` changes it.
patience_seconds = 300


class Broken(Exception):
    """An invariant does not hold, or a step of a procedure does not work as the book says."""


class Refused(Broken):
    """A command has failed, or a node has answered with an error."""


def eventually(claim, find_problem):
    """Polls until `find_problem` returns nothing, or else raises the claim with its last problem."""
    deadline = time.monotonic() + patience_seconds
    pause_seconds = FIRST_PAUSE_SECONDS
    while True:
        try:
            problem = find_problem()
        except (Refused, OSError, http.client.HTTPException) as error:
            problem = repr(error)
        if not problem:
            return
        if time.monotonic() > deadline:
            raise Broken(f"{claim}: {problem}")
        time.sleep(pause_seconds)
        pause_seconds = min(1.25 * pause_seconds, PAUSE_SECONDS_MAX)


def until(claim, test):
    eventually(claim, lambda: None if test() else f"not within {patience_seconds} s")
