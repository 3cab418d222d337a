"""Child processes, ports and waiting."""
import contextlib
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
WAIT_SECONDS_MAX = 120
ports_taken = set()


def free_port():
    """Returns a port below the ephemeral range, so that no connection takes it while its server is down."""
    while True:
        port = random.SystemRandom().randrange(12_000, 32_000)
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
            if port not in ports_taken:
                ports_taken.add(port)
                return port


def until(what, test, seconds=WAIT_SECONDS_MAX):
    """Polls until `test` returns something true, and returns that. Network errors count as false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if result := test():
                return result
        time.sleep(0.05)
    raise TimeoutError(f"timed out waiting for {what}")


def is_listening(port):
    socket.create_connection(("127.0.0.1", port), 1).close()
    return True


class Scope(contextlib.ExitStack):
    """A temporary directory, and the cleanup of everything that runs in it."""

    def __init__(self):
        super().__init__()
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="pervade-sinks-"))
        # PostgreSQL can run as another user.
        self.path.chmod(0o755)
        self.callback(shutil.rmtree, self.path, ignore_errors=True)


class Process:
    """A program that can be killed and started again. Its output goes to a log."""

    def __init__(self, scope, name, command, **options):
        self.command, self.options = [str(part) for part in command], {"cwd": scope.path, **options}
        self.log_path = scope.path / f"{name}.log"
        self.start()
        scope.callback(self.kill)

    def start(self):
        with open(self.log_path, "ab") as log:
            self.child = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **self.options)

    def kill(self, number=signal.SIGKILL):
        self.child.send_signal(number)
        return self.child.wait()

    def log(self):
        return self.log_path.read_text(errors="replace")

    def check(self):
        assert self.child.poll() is None, f"{self.command[0]} exited:\n{self.log()[-3000:]}"
        return True


def binary():
    return os.environ["PERVADE_BIN"]
