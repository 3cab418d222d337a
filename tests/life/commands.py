"""The command line, HTTP, and the keys that commands sign with."""
import json
import os
import secrets
import subprocess
import urllib.request

from testkit import binary
from waiting import Refused

# A handover between gateways may take ten minutes for one step.
COMMAND_SECONDS_MAX = 900
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def pervade(directory, line, rpc=""):
    """Runs a command in a directory, and returns its output."""
    environment = os.environ | {"NO_PROXY": "127.0.0.1"} | ({"PERVADE_RPC": rpc} if rpc else {})
    options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "timeout": COMMAND_SECONDS_MAX}
    done = subprocess.run([binary(), *line.split()], cwd=directory, env=environment, **options)
    if done.returncode:
        raise Refused(f"`pervade {line}` failed: {done.stdout[-1_000:]}{done.stderr}")
    return done.stdout


def field(output, label):
    """Returns the word that follows a label at the start of a line."""
    return next(words[1] for words in map(str.split, output.splitlines()) if words[:1] == [label])


def fetch_json(url, body=None):
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"content-type": "application/json"})
    with HTTP.open(request, timeout=120) as response:
        return json.load(response)


def write_secret(path, text):
    path.touch(0o600)
    path.write_text(text)


class Key:
    """The files NAME.json and NAME-password.txt. In a command, it stands for the options that sign with it."""

    def __init__(self, directory, name):
        self.file = directory / f"{name}.json"
        self.password = directory / f"{name}-password.txt"

    @property
    def address(self):
        """A rotation replaces the file."""
        return "0x" + json.loads(self.file.read_text())["address"]

    @classmethod
    def generate(cls, directory, name):
        directory.mkdir(exist_ok=True)
        write_secret(directory / f"{name}-password.txt", secrets.token_hex(16))
        pervade(directory, f"keys new {name}.json --password {name}-password.txt")
        return cls(directory, name)

    def __str__(self):
        return f"--key {self.file} --password {self.password}"
