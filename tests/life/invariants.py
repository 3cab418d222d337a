"""What must hold once a procedure is over. Each `find_` function returns the first violation, or nothing."""
import shutil
import time
from decimal import Decimal

from agreement import MARGIN_SECONDS, NEIGHBOR_SECONDS, PERIOD_SECONDS
from commands import field
from meter import REGISTER, STEP_SECONDS
from waiting import Refused, eventually, until

READINGS = "every acknowledged reading is in each entitled member's queries and sinks, or a gap is reported"
BILLS = "every period settles at the right amount, and both parties can invoice and prove it"
SAYS_SO = "a node that cannot do its duty says so, and names the remedy"
QUIET = "a healthy node raises no alert"


def check(consortium, is_final=False):
    for node in consortium.nodes():
        node.await_ready()
    now = time.time()
    # Only a new reading shows that the whole path still works.
    until("the meters report", lambda: consortium.site.acknowledged_until() > now)
    last = check_readings(consortium)
    eventually(BILLS, lambda: find_wrong_bill(consortium, last, is_final))
    until("Prometheus reaches every program", lambda: consortium.prometheus.has_evaluated_after(now))
    eventually(QUIET, lambda: consortium.alerts() or [it for node in consortium.nodes() for it in node.problems()])


def check_at_the_end(consortium):
    """Waits for the bills of the period in which the last event has happened, and asks for all readings and bills again."""
    now = int(time.time())
    end = now + (consortium.supply_start - now) % PERIOD_SECONDS
    time.sleep(end + NEIGHBOR_SECONDS - now)
    until("the last period ends", lambda: consortium.site.acknowledged_until() >= end + NEIGHBOR_SECONDS)
    for node in consortium.nodes():
        node.note_start()
    check(consortium, is_final=True)


def check_records(consortium, member):
    """Checks that a node without old blocks can still invoice and prove the first period of each agreement."""
    for agreement in consortium.agreements:
        if member in agreement.parties:
            eventually(BILLS, lambda: find_wrong_amount(member.node, agreement, [1]) or find_wrong_document(member.node, agreement, [1]))


def check_readings(consortium):
    """Checks the readings that are acknowledged by now, and returns the time of the last."""
    last = consortium.site.acknowledged_until()
    for meter in consortium.site.meters:
        check_meter(consortium, meter, last)
    return last


def check_meter(consortium, meter, last):
    for member in consortium.members.values():
        check_member(consortium, member, meter, last)


def check_member(consortium, member, meter, last):
    eventually(READINGS, lambda: find_lost_reading(consortium, member, meter, last))


def find_lost_reading(consortium, member, meter, last):
    first = 0
    if meter.is_private and member is consortium.customer:
        first = consortium.supply_start
    elif meter.is_private and member is not consortium.supplier:
        shared = [it.end_of(it.periods) + MARGIN_SECONDS for it in consortium.agreements if it.meter is meter and member in it.parties]
        return find_leak(member.node, meter, max(shared, default=-1) + 1)

    for node in member.nodes():
        # Queries are expensive, so a process returns the older readings only once, and again at the end.
        start = max(first, node.queried_until[meter] + 1)
        if start <= last and (problem := find_difference(meter, meter.times(start, last), *query(node, meter, start))):
            return f"a query on {node.name} {problem}"
        node.queried_until[meter] = last
    sink = member.sink
    if sink and (problem := find_difference(meter, meter.times(first, last), sink.readings(meter), sink.gaps(meter))):
        return f"the sink of {member.name} {problem}"

    if member is consortium.supplier:
        missed = {it for it in meter.excursions if it <= last} - member.sink.alarms(meter)
        return missed and f"the sink of {member.name} lacks the alarms of {meter.id} at {sorted(missed)}"


def find_difference(meter, times, readings, gaps):
    if false := [it for it in readings if meter.registers.get(it[0]) != it[1]]:
        return f"has readings that {meter.id} has not sent: {false}"
    expected = [it for it in times if not any(it in gap for gap in gaps)]
    if lost := sorted(set(expected) - {it for it, _ in readings}):
        return f"lacks {len(lost)} of {len(expected)} readings of {meter.id}, from {lost[0]} to {lost[-1]}"


def find_leak(node, meter, start):
    try:
        return query(node, meter, start)[0] and f"{node.name} can read {meter.id} from {start} on"
    except Refused as refusal:
        return "not a reader" not in str(refusal) and refusal


def query(node, meter, start):
    """Returns a node's readings as pairs of a time and a value, and the times that it reports as pruned or lost."""
    readings = set()
    gaps = []
    criteria = {"source": meter.thing, "fromBlock": "earliest", "fromTimeMs": hex(1_000 * start)}
    while True:
        page = node.rpc("pervade_getObservations", criteria)
        values = [it["observation"] for it in page["observations"]]
        readings |= {(seconds(it["timeMs"]), int(it["value"])) for it in values if it["iri"] == REGISTER}
        # The other reasons are temporary, or deny that the member is entitled.
        lost = [it for it in page.get("gaps") or [] if it["reason"] == "disputed"]
        gaps += [range(seconds(it["fromTimeMs"]), seconds(it["toTimeMs"]) + 1) for it in lost]
        if page.get("retained"):
            gaps.append(range(seconds(page["retained"]["fromTimeMs"]) + 1))
        if not page.get("next"):
            return readings, gaps
        criteria |= {"cursor": page["next"], "toBlock": page["toBlock"]}


def seconds(milliseconds):
    return int(milliseconds, 16) // 1_000


def find_wrong_bill(consortium, last, is_final):
    """Checks the amount of every due period. Documents are expensive, so until the end each process issues only those of
    one period per agreement."""
    for agreement in consortium.agreements:
        due = agreement.due_periods(last)
        for node in [node for party in agreement.parties for node in party.nodes()]:
            # A repeated attempt must pick the same period.
            sample = [due[last // STEP_SECONDS % len(due)]] if due and not node.proved_periods[agreement.id] else []
            problem = find_wrong_amount(node, agreement, due) or find_wrong_document(node, agreement, due if is_final else sample)
            if problem:
                return f"agreement {agreement.id} on {node.name}: {problem}"


def find_wrong_amount(node, agreement, periods):
    settled = node.settled_periods[agreement.id]
    unchecked = sorted(set(periods) - settled)
    details = unchecked and node.rpc("pervade_getAgreement", {"agreement": agreement.id})
    for period in unchecked:
        shown = details["periods"][period - 1]
        if shown["stage"] != "settled":
            return f"period {period} is {shown['stage']}. {details['nextStep']}"
        if Decimal(shown["due"]) != agreement.amount(period):
            return f"period {period} has settled at {shown['due']} instead of {agreement.amount(period)}"
        settled.add(period)


def find_wrong_document(node, agreement, periods):
    proved = node.proved_periods[agreement.id]
    documents = node.scope.path / "documents"
    for period in sorted(set(periods) - proved):
        shutil.rmtree(documents, ignore_errors=True)
        try:
            invoice = node.cli(f"agreement invoice {agreement.id} --period {period} --dir {documents}")
            node.cli(f"agreement prove {agreement.id} {documents}/proof.json --period {period}")
            proof = node.cli(f"verify {documents}/proof.json --from-genesis genesis.json")
        except Refused as refusal:
            return refusal
        amounts = {"invoiced": field(invoice, "net"), "proved": field(proof, "due")}
        if any(Decimal(it) != agreement.amount(period) for it in amounts.values()):
            return f"period {period} is {amounts} instead of {agreement.amount(period)}"
        proved.add(period)


def check_says_so(consortium, node, alert, remedy):
    """Checks that a node raises an alert, and that its status has the words of a remedy."""
    def find_silence():
        status = node.cli("status")
        if remedy not in status:
            return f"the status of {node.name} lacks `{remedy}`:\n{status}"
        if not any(it["alertname"] == alert and it.get("instance", node.name) == node.name for it in consortium.alerts()):
            return f"{node.name} does not raise {alert}"

    eventually(SAYS_SO, find_silence)


def check_explains(node, agreement, remedy):
    def find_silence():
        explanation = node.cli(f"explain --agreement {agreement.id}")
        return remedy not in explanation and f"`explain` on {node.name} lacks `{remedy}`:\n{explanation}"

    eventually(SAYS_SO, find_silence)
