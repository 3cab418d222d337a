"""Checks that a binary opens the data sets of earlier releases, upgrades their chains, and finishes their work.

    check.py PERVADE               All data sets
    check.py PERVADE 0.4.0         One data set

`pervade-gateway` and `pervade-archiver` must be next to PERVADE, and `tests/clients/run.sh --install` must have run.
"""

import argparse
import json
import os
import sys
import tarfile
import tempfile
import time
import traceback
from pathlib import Path

import recording  # noqa: F401 (It makes the helpers of other suites importable.)

# isort: split
import waiting
from recording import completion, corrections, exports, host, resumption, upgrade
from recording.network import Network
from waiting import Broken

HERE = Path(__file__).parent
STEPS = [
    exports.killed_data_directories_pass_the_check,
    resumption.parties_start,
    exports.old_genesis_and_member_files_are_accepted,
    exports.old_proofs_show_the_same,
    exports.old_archive_exports_and_proves,
    resumption.halted_nodes_give_the_recorded_answers,
    resumption.chain_continues,
    resumption.pooled_transactions_are_included,
    resumption.journaled_readings_arrive_once,
    resumption.triggers_continue_from_their_state,
    resumption.outboxes_deliver_once,
    resumption.queued_commands_end_once,
    resumption.dead_letter_is_kept,
    upgrade.newest_version_activates,
    completion.open_proposal_passes,
    completion.waiting_firings_are_delivered_once,
    completion.people_take_their_steps,
    completion.new_readings_arrive_once,
    completion.agreements_settle_at_the_right_amounts,
    completion.parties_get_equal_invoices,
    completion.new_bills_have_proofs,
    completion.escrows_pay_out,
    completion.old_triggers_keep_firing_once,
    completion.old_answers_still_hold,
    completion.sinks_deliver_the_rest_once,
    completion.old_archive_grows,
    completion.backup_snapshot_and_export_restore_nodes,
    completion.restored_node_gives_the_old_answers,
    corrections.old_readings_can_be_corrected,
    completion.data_directories_pass_the_check,
]
# After a failure of one of these, the later steps could only time out.
ESSENTIAL_STEPS = [resumption.parties_start, resumption.chain_continues]
# The network resumes this long after it was killed, whatever the date is.
DOWNTIME_SECONDS = 60


def run_step(step, network, facts, release):
    """Prints the result of a step, and returns whether it has passed."""
    started = time.monotonic()
    problem = None
    try:
        step(network, facts)
    except Broken as broken:
        problem = str(broken)
    except Exception:  # noqa: BLE001 (The later steps must still run.)
        problem = traceback.format_exc()

    result = "FAILED" if problem else "ok"
    print(f"{result:8}{release}: {step.__name__.replace('_', ' ')} ({time.monotonic() - started:.0f} s)", flush=True)
    if problem:
        print(problem, flush=True)
    return not problem


def check(directory):
    """Returns whether each step has passed with this data set."""
    results = []

    def keep_evidence():
        if not all(results):
            kept = network.path.replace(tempfile.mkdtemp(prefix="pervade-release-"))
            print(f"the logs and the data directories are in {kept}")

    with Network() as network:
        # This runs after all programs have stopped.
        network.callback(keep_evidence)
        with tarfile.open(directory / "data.tar.xz") as archive:
            # The archive is our own, and keys must keep their permissions.
            archive.extraction_filter = lambda entry, _: entry
            archive.extractall(network.path)
        facts = json.loads((network.path / "facts.json").read_text())
        host.set_clock(facts["killedAt"] + DOWNTIME_SECONDS)
        for step in STEPS:
            results.append(run_step(step, network, facts, directory.name))
            if not results[-1] and step in ESSENTIAL_STEPS:
                break
    return results


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("releases", nargs="*", help="versions, or the directories of data sets")
    parser.add_argument("--patience", type=int, default=waiting.patience_seconds, help="the seconds for each wait")
    arguments = parser.parse_args()
    directories = [HERE / it for it in arguments.releases] or sorted(it.parent for it in HERE.glob("*/data.tar.xz"))
    if not directories:
        parser.error(f"{HERE} has no data set")

    host.isolate()
    waiting.patience_seconds = arguments.patience
    os.environ["PERVADE_BIN"] = os.path.abspath(arguments.binary)
    results = [result for directory in directories for result in check(directory)]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return not all(results)


if __name__ == "__main__":
    sys.exit(main())
