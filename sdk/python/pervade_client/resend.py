"""Keeps a device's messages in memory until a broker or gateway has acknowledged them."""

from __future__ import annotations

import threading

from .device import Message


class ResendBuffer:
    """The newest `capacity` messages that have not been acknowledged. Several threads may use it.

    Send all of `pending()` after each reading and reconnection. No message counts twice.
    """

    def __init__(self, capacity: int = 10_000) -> None:
        self.capacity = capacity
        self._messages: dict[Message, None] = {}
        self._lock = threading.Lock()

    def push(self, message: Message) -> Message | None:
        """Adds a message. If the buffer was full, removes and returns the oldest one."""
        with self._lock:
            self._messages[message] = None
            if len(self._messages) <= self.capacity:
                return None
            oldest = next(iter(self._messages))
            del self._messages[oldest]
            return oldest

    def pending(self) -> list[Message]:
        """Returns the messages to send, oldest first."""
        with self._lock:
            return list(self._messages)

    def acknowledge(self, message: Message) -> None:
        """Removes a message that has arrived, if the buffer still has it."""
        with self._lock:
            self._messages.pop(message, None)
