"""A slow link for benchmarks, which also counts its traffic."""
import contextlib
import queue
import socket
import threading
import time

# The proxy sees only payloads. A segment also has IP and TCP headers, a TLS record and an acknowledgment.
SEGMENT_BYTES, SEGMENT_OVERHEAD = 1400, 52 + 22 + 52


def background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Link:
    """A TCP proxy with a delay in each direction."""

    def __init__(self, target):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.target = self.listener.getsockname()[1], target
        self.bytes, self.delay, self.is_up, self.sockets, self.connected_at = 0, 0, True, [], 0
        background(self.accept)

    def accept(self):
        while True:
            near = self.listener.accept()[0]
            if not self.is_up:
                near.close()
                continue
            far = socket.create_connection(("127.0.0.1", self.target))
            if not self.sockets:
                self.connected_at = time.monotonic()
            for source, sink in (near, far), (far, near):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.sockets.append(source)
                transit = queue.Queue()
                background(self.read, source, transit)
                background(self.write, sink, transit)

    def read(self, source, transit):
        with contextlib.suppress(OSError):
            while data := source.recv(65_536):
                self.bytes += len(data) + SEGMENT_OVERHEAD * -(-len(data) // SEGMENT_BYTES)
                transit.put((time.monotonic() + self.delay, data))
        transit.put(None)

    @staticmethod
    def write(sink, transit):
        with contextlib.suppress(OSError):
            for due, data in iter(transit.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def cut(self):
        self.is_up = False
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)
