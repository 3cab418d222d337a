"""Lists the commands from the binary's help, and has the arguments of those that read a chain."""

import contextlib
import http.server
import json
import re
import subprocess
import threading
from collections.abc import Iterator

from chain import ACTIVE_AGREEMENT, ENDED_AGREEMENT, FLEET, LARGE_FLEET, METER, PRIVATE_METER, Facts, risks
from node import DATA, THINGS, Node

# The commands that are not timed, by the reason. There are no patterns, because one could match a new command.
UNTIMED = {
    "it sends a transaction": """
        thing add, thing replay, thing alarm, thing resume, thing retry, thing skip, thing read, thing write,
        thing invoke, thing grant, thing offer, thing accept, thing remove, fleet add, fleet enroll, mapping define,
        mapping bind, gateway replace, device register, device publish, device send, device simulate, agreement offer,
        agreement accept, agreement decline, agreement settle, agreement paid, agreement fund, agreement withdraw,
        agreement amend, agreement replace, agreement correct, agreement end, agreement colleague add,
        agreement colleague remove, agreement trust, agreement agent, agreement consent, contract deploy, contract send,
        contract register-abi, readings count, readings invalidate, readings decode, readings accept, readings withdraw,
        private reader add, private reader remove, private erase, private retention, member activate,
        member second-node, member add-node, member remove-node, member add-account, member revoke-account,
        member set-admin, member rotate, governance propose member, governance propose validator,
        governance propose parameter, governance propose gateway, governance propose permission,
        governance propose fork, governance propose upgrade, governance propose key-rotation, governance vote, fund""",
    "it changes the node or its data directory": """
        sink forget, admin add-peer, admin remove-peer, admin log-level, admin reload, admin restart, restore, import,
        datadir prune, datadir reindex, datadir repair-agreements, datadir delete-agreement, datadir migrate,
        recovery accept""",
    "it reads no chain": """
        mapping list, mapping show, mapping check, mapping run, mapping init, mapping subject, mapping wrap,
        gateway try, device new, agreement new, contract new, contract table, keys new, keys show, keys import,
        keys node, genesis new, genesis check, testnet init, member init, member join, member trust, member backup-key,
        completions, man""",
    "it only asks for the chain's ID, to sign with a key": "member consent",
    "it runs until it is stopped": "devnet, gateway, signer, thing watch, device watch",
    "the start of the node is timed by itself": "node",
    "its purpose is to read all that a node stores": "backup, datadir check, datadir rehearse",
    "a development chain has no consensus": "verify, device verify, recovery report, recovery plan",
    "a development chain has no network": "admin peers",
}
# The commands that need the node to be stopped.
OFFLINE = {"datadir stats"}


def untimed() -> set[str]:
    return {name.strip() for names in UNTIMED.values() for name in names.split(",")}


def timed(facts: Facts, sink: str = "", overrides: str = "") -> dict[str, list[str]]:
    """Returns the arguments of each run by the command. A run has an empty directory below that of `prepare`."""
    owner = facts.accounts[0]
    ended, active = str(ENDED_AGREEMENT), str(ACTIVE_AGREEMENT)
    balance = f"{THINGS.address} balanceOf(address)(uint256,uint256) {facts.contract}"
    checkpoint = f"--checkpoint {facts.checkpoint}"
    return {
        "status": [""],
        "explain": [METER, PRIVATE_METER, FLEET, LARGE_FLEET, "--trigger 1", "--request 1", f"--agreement {ended}"],
        "thing list": [f"--owner {owner}"],
        "thing show": [METER, PRIVATE_METER, FLEET],
        "thing latest": [METER, PRIVATE_METER],
        "thing history": [METER, f"{METER} --interval 1h", PRIVATE_METER, FLEET],
        "thing consumption": [f"{it} --from {facts.day()} --to {facts.day(3)}" for it in (METER, FLEET)],
        "thing credential": [METER],
        "gateway list": [""],
        "gateway allowance": [facts.gateway],
        "device call": [f"../device.json {balance}"],
        "agreement try": ["../offer.json"],
        "agreement review": [f"{ended} {overrides}"],
        "agreement list": [f"--agreement {ended}", "--mine", f"--device {METER}"],
        "agreement bills": [f"--agreement {ended}", "--mine"],
        "agreement show": [ended, active],
        "agreement bill": [ended, active],
        "agreement invoice": [ended],
        "agreement prove": [f"{ended} bill.json {checkpoint}"],
        "agreement colleague list": [""],
        "contract call": [balance],
        "readings export": [f"- --thing {it}" for it in (METER, PRIVATE_METER, FLEET)],
        "readings prove": [f"bundle.json --thing {it} --yes {checkpoint}" for it in (METER, PRIVATE_METER)],
        "readings corrections": ["", FLEET],
        "sink run": [f"{sink} --once --name age --thing {METER} --cursor cursor --secret ../sink.secret"],
        "private status": ["", PRIVATE_METER],
        "private tag": [PRIVATE_METER],
        "member list": [""],
        "governance list": [""],
        "governance show": ["", "1"],
        "checkpoint": [""],
        "export": ["blocks.rlp 1 10"],
        "datadir stats": [""],
    }


class Receiver(http.server.BaseHTTPRequestHandler):
    """Accepts the events of a webhook sink."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def prepare(node: Node, facts: Facts) -> Iterator[dict[str, list[str]]]:
    """Provides the files and the receiver that the commands need, and yields their arguments."""
    owner, customer = facts.accounts[:2]
    (node.scope.path / "offer.json").write_text(json.dumps(facts.offer(owner, customer, METER)))
    node.command(f"device new device.json --id urn:example:device --from-genesis {DATA}/genesis.json")
    codes = risks(node.rpc("pervade_reviewAgreement", {"account": owner, "agreement": ENDED_AGREEMENT}))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        try:
            yield timed(
                facts, f"http://127.0.0.1:{receiver.server_port}", f"--override {','.join(codes)}" if codes else ""
            )
        finally:
            receiver.shutdown()


def listed(binary: str, path: tuple[str, ...] = ()) -> Iterator[str]:
    """Yields the name of each command at or below a path that can run without a subcommand."""
    text = subprocess.check_output([binary, *path, "--help"], text=True)
    # The top level lists its commands under several headings, which all precede the options.
    section = re.search(r"^Commands:\n(.*?)\n\n" if path else r"^Usage:(.*?)^Options:", text, re.M | re.S)
    children = [it for it in re.findall(r"^  ([a-z][\w-]*)", section[1] if section else "", re.M) if it != "help"]
    usages = text.split("Usage:")[1].split("\n\n")[0].splitlines()
    if path and any("<COMMAND>" not in usage for usage in usages):
        yield " ".join(path)
    elif not children:
        raise LookupError(f"cannot find the subcommands in `pervade {' '.join(path)} --help`")
    for child in children:
        yield from listed(binary, (*path, child))
