"""Stories of meters. Unless a story says otherwise, a kWh costs 0.30, and a meter draws 400 W, which is 86.40 in 30 days."""
import re
from decimal import Decimal

from deal import ARBITER, CUSTOMER, NEXT_TENANT, OWNER, REFEREE, SETUP_RISKS, SUPPLIER, Deal, codes, supply
from testkit import until
from world import DAY, HOUR, START, Refused, text_of

# An exchange is declared on the day after it.
EXCHANGE_RISKS = ["past-start"]
# The keys of the first three development accounts, which are public.
KEYS = {
    OWNER: "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80",
    SUPPLIER: "59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d",
    CUSTOMER: "5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a",
}
# The public keys of the secrets 1 and 2.
METER_KEYS = [
    "secp256k1:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
    "secp256k1:02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5",
]


def day(number):
    return START + round(number * DAY)


def rows(first_day, last_day, watts=400, watts_after_a_day=None, first_value=1_000_000):
    """Returns a row for every six hours. The register has `first_value` at the start of the year."""
    later_watts = watts if watts_after_a_day is None else watts_after_a_day
    hours = range(first_day * 24, last_day * 24 + 1, 6)
    return [[START + hour * HOUR, first_value + round(watts * min(hour, 24) + later_watts * max(hour - 24, 0))] for hour in hours]


def cost(watts_after_a_day, days):
    """Returns the cost of a day at 400 W, and of the remaining days at another power."""
    return Decimal("0.30") * 24 * (400 + watts_after_a_day * (days - 1)) / 1_000


def refuses(step):
    try:
        step()
    except Refused:
        return True
    return False


def a_tenant_who_moves_out_pays_only_for_its_own_days(world):
    """At 1 kW, a day costs 7.20."""
    meter = world.add("meter", rows(-1, 31, watts=1_000))
    other = world.add("meter", rows(-1, 31, watts=1_000))
    leaving = Deal(world, supply(meter, START, "30d"))
    staying = Deal(world, supply(other, START, "30d"))
    yield day(9)
    next_offer = supply(meter, day(10), "20d", supplier=world.accounts[SUPPLIER], customer=world.accounts[NEXT_TENANT], currency="EUR")
    assert "already-paid" in codes(leaving.review(SUPPLIER, "pervade_draftAgreement", offer=next_offer))
    leaving.amend({"end": text_of(day(10))})
    arriving = Deal(world, next_offer, customer=NEXT_TENANT)

    assert (yield from leaving.settled()) == 72
    assert (yield from arriving.settled()) == 144
    assert (yield from staying.settled()) == 216


def two_tenants_divide_what_a_meter_has_counted_while_it_was_silent(world):
    """The meter draws 1 kW, and half as much in its silence from day 4 to day 16. The tenants change on day 10."""
    readings = rows(-1, 4, watts=1_000) + rows(16, 21, watts=1_000, first_value=1_000_000 - 144_000)
    meters = [world.add("meter", readings, is_private) for is_private in [True, False]]
    leaving = [Deal(world, supply(meter, START, "10d")) for meter in meters]
    arriving = [Deal(world, supply(meter, day(10), "10d"), customer=NEXT_TENANT) for meter in meters]
    control = Deal(world, supply(world.add("meter", readings), START, "10d", margin="23h"))

    # With a margin of less than a day, the bill is closed after the waiting time, with an estimate of 1 kW.
    held = yield from control.reaches("held")
    assert (Decimal(held["byDefault"]), [it.details()["periods"][0]["stage"] for it in leaving]) == (72, ["open"] * 2)
    yield day(16)
    for deal in leaving + arriving:
        yield from deal.reaches("held")
    # Each has four days at 1 kW, and six at 500 W.
    for deal in leaving + arriving:
        assert (yield from deal.settled()) == Decimal("50.40")


def a_utility_gains_nothing_by_cutting_the_link_of_its_meter(world):
    """The link is cut after a day, in the agreement's only period. A rating of 43 MW needs an override, and changes nothing."""
    healthy = Deal(world, supply(world.add("meter", rows(-1, 31)), START, "30d"))
    cut = [
        Deal(world, supply(world.add("meter", rows(-1, 1)), START, "30d", kilowatts=kilowatts), risks=risks)
        for kilowatts, risks in [("43", []), ("43000", ["high-rating", "high-tolerance"])]
    ]
    assert ["high-rating" in codes(deal.reviews[CUSTOMER]) for deal in cut] == [False, True]
    assert (yield from healthy.settled()) == Decimal("86.40")
    yield from cut[1].starts_waiting()
    yield from cut[0].outwaits_meter()
    for deal in cut:
        held = yield from deal.reaches("held")
        assert Decimal(held["byDefault"]) == Decimal("86.40"), held
    for deal in cut:
        assert (yield from deal.settled()) == Decimal("86.40")


def a_silent_meters_next_reading_corrects_the_estimate_in_either_direction(world):
    """The meter is silent from the second day until day 33, and does not resend. No one takes a step."""
    deals = {}
    for watts in [400, 800, 0]:
        all_rows = rows(-1, 61, watts_after_a_day=watts)
        meter = world.add("meter", [row for row in all_rows if not day(1) < row[0] < day(33)])
        deals[watts] = Deal(world, supply(meter, START, "30d", periods=2))
    for deal in deals.values():
        assert (yield from deal.settled(0)) == Decimal("86.40")
    for watts, deal in deals.items():
        yield from deal.settled(1)
        assert deal.total() == cost(watts, 60), (watts, deal.total())


def an_escrow_pays_for_a_silent_meter_once_it_reports_again(world):
    """The same in ether, with a doubled consumption. An escrow pays no estimate, and keeps the funds instead."""
    all_rows = rows(-1, 61, watts_after_a_day=800)
    meter = world.add("meter", [row for row in all_rows if not day(1) < row[0] < day(33)])
    # With this rating, the second period alone could not pay for both.
    deal = Deal(world, supply(meter, START, "30d", periods=2, kilowatts="1", currency="ether", minimumTerm="60d"))
    assert (yield from deal.settled(0)) == cost(400, 1)
    yield from deal.settled(1)
    assert deal.total() == cost(800, 60) and "could not pay" not in deal.details()["nextStep"], deal.details()


def a_meter_that_never_returns_is_estimated_and_the_referee_can_correct_that(world):
    """After a day of 400 W, one meter's use doubles and another's stops. A technician reads both after the settlement."""
    deals = {watts: Deal(world, supply(world.add("meter", rows(-1, 1)), START, "30d")) for watts in [800, 0]}
    yield from deals[0].starts_waiting()
    yield from deals[800].outwaits_meter()
    for deal in deals.values():
        assert (yield from deal.settled()) == Decimal("86.40")
    for (watts, deal), claimant in zip(deals.items(), [SUPPLIER, CUSTOMER]):
        deal.propose({"corrects": 0, "amount": f"{cost(watts, 30) - Decimal('86.40'):.2f}"}, claimant)
        assert deal.total() == Decimal("86.40"), "one party alone has corrected the bill"
        deal.accept(REFEREE)
        assert deal.total() == cost(watts, 30), (watts, deal.total())


def a_charger_that_is_idle_in_the_first_and_last_hours_pays_for_its_sessions(world):
    """It reports only when one of four sessions of 30 kWh starts or ends, and is idle for 14 hours at each end of three days."""
    def charger(*hours):
        sessions = [[START + (hour + 2 * has_ended) * HOUR, 500_000 + 30_000 * (index + has_ended)] for index, hour in enumerate(hours) for has_ended in [0, 1]]
        offer = supply(world.add("meter", sessions), START, "3d")
        offer["parameters"]["registers"][0]["counter"] = {"maxPerHour": "22"}
        return Deal(world, offer)

    busy = charger(0, 28, 42, 70)
    idle = charger(14, 28, 42, 56)
    used_again = charger(14, 28, 42, 56, 84)
    yield START + 86 * HOUR
    yield from idle.outwaits_meter()
    for deal in [busy, used_again, idle]:
        deal.expect((yield from deal.settled()), "36.00")


def a_minimum_charge_applies_to_each_period_and_a_query_agrees_with_the_bills(world):
    """At 50 W, 15 days cost 5.40, so each period costs its minimum of 10.00. The meters are silent from day 13 until day 20."""
    for_days = [row for row in rows(-1, 31, watts=50) if not day(13) < row[0] < day(20)]
    meters = [world.add("meter", for_days, is_private=is_private) for is_private in [False, True]]
    unbilled = world.add("meter", for_days)
    deals = [Deal(world, supply(meter, START, "15d", periods=2, lowest="10.00"), risks=["wrong-range"]) for meter in meters]
    for deal in deals:
        assert (yield from deal.settled(0)) == 10
    for deal in deals:
        yield from deal.settled(1)
        assert deal.total() == 20, deal.total()

    for meter, without_limits in zip(meters + [unbilled], [0, 0, 1]):
        query = {"source": meter.thing, "interval": "day", "fromDate": text_of(START)[:10], "toDate": text_of(day(30))[:10]}
        [series] = world.rpc("pervade_getConsumption", query)["series"]
        assert [int(it["quantity"], 16) for it in series["values"]] == [1_200] * 30, series
        assert series["withoutLimits"] == without_limits and not any(it["doubtful"] for it in series["values"]), series


def a_corrected_replacement_cannot_be_undone_by_one_party(world):
    """The old meter stops on day 14, and is replaced on day 15. The first declaration overstates it by 720 kWh, or 216.00."""
    new = world.add("meter", rows(15, 31, first_value=0)[1:])
    corrected, uncorrected = (Deal(world, supply(world.add("meter", rows(-1, 14)), START, "30d")) for _ in range(2))
    spare = world.add("meter", rows(15, 31, first_value=0)[1:])
    yield day(16)

    def exchange(meter, error):
        used = 400 * 24 * 15
        return {"from": text_of(day(15)), "replace": [{"to": {"device": meter.id}, "lastValue": str(1_000_000 + used + error), "firstValue": str(used)}]}

    uncorrected.amend(exchange(spare, 720_000), EXCHANGE_RISKS)
    first = corrected.propose(exchange(new, 720_000), risks=EXCHANGE_RISKS)
    ruling = corrected.review(REFEREE, "pervade_reviewAgreement", EXCHANGE_RISKS, agreement=corrected.id)
    acceptance = corrected.accept(CUSTOMER, EXCHANGE_RISKS)
    # The old meter has also counted 9.6 kWh on its silent day.
    assert any("adds 729600 Wh" in it["message"] for it in acceptance["findings"]), acceptance["findings"]
    corrected.amend(exchange(new, 0), EXCHANGE_RISKS)

    for role, review in [(SUPPLIER, first), (CUSTOMER, acceptance), (REFEREE, ruling)]:
        assert refuses(lambda: world.send(world.accounts[role], review["transactions"][-1:])), "an old signature still counts"
    assert corrected.awaited(corrected.propose(exchange(new, 720_000), risks=EXCHANGE_RISKS)) == [CUSTOMER]
    assert (yield from corrected.settled()) == Decimal("86.40")
    assert (yield from uncorrected.settled()) == Decimal("302.40")


def the_command_line_says_that_a_private_replacement_waits_for_the_owner(world):
    """The meters draw 236.85 W, which is 170.532 kWh in 30 days, or 51.16."""
    old = world.add("meter", rows(-1, 15, watts=236.85), is_private=True)
    new = world.add("meter", rows(15, 31, watts=236.85, first_value=0)[1:], is_private=True)
    deal = Deal(world, supply(old, START, "30d"))
    for name in ["password", "key"]:
        (world.path / name).touch(mode=0o600)
    (world.path / "password").write_text("secret")
    for role, key in KEYS.items():
        (world.path / "key").write_text(key)
        world.run("keys", "import", "key", f"key-{role}", "--password", "password")
    yield day(16)

    def run(role, *arguments):
        risks = ",".join(SETUP_RISKS + EXCHANGE_RISKS)
        return world.run("agreement", *arguments, "--override", risks, "--yes", "--key", f"key-{role}", "--password", "password")

    used = round(236.85 * 24 * 15)
    proposed = run(SUPPLIER, "replace", deal.id, new.id, "--from", text_of(day(15)), "--last", 1_000_000 + used, "--first", used)
    accept = ["accept", deal.id, "--hash", re.search(r"^hash +(\S+)", proposed, re.M)[1]]
    for output in [proposed, run(CUSTOMER, *accept)]:
        assert re.search("^waits for", output, re.M) and not re.search("^done", output, re.M), output
    assert deal.version() == 0 and deal.awaited(deal.details()["amendments"][0]) == [OWNER]
    # The explorer shows an owner only the step, which must therefore say what it shares.
    step = world.rpc("pervade_prepareAgreementAction", {"kind": "consent", "agreement": deal.id, "account": world.accounts[OWNER]})
    assert all(it in step["label"] for it in [old.id, new.id, "the arbiter"]), step["label"]
    assert "waits for" not in run(OWNER, *accept) and deal.version() == 1
    assert (yield from deal.settled()) == Decimal("51.16")


def one_party_can_end_an_agreement_only_after_its_minimum_term_and_notice(world):
    """Three periods of ten days cost 28.80 each."""
    def agree(**limits):
        return Deal(world, supply(world.add("meter", rows(-1, 31)), START, "10d", periods=3, **limits))

    free, bound, in_time, too_late = agree(), agree(minimumTerm="20d"), agree(notice="2d"), agree(notice="2d")
    yield day(1)
    for deal in [free, bound, in_time]:
        deal.act(CUSTOMER, "giveNotice")
    yield day(9)
    too_late.act(SUPPLIER, "giveNotice")
    for deal, periods in [(free, 1), (in_time, 1), (bound, 2), (too_late, 2)]:
        yield from deal.settled(periods - 1)
        assert deal.total() == periods * Decimal("28.80"), (deal.id, deal.total())


def a_customer_is_warned_of_its_own_open_extension_before_it_signs_a_new_offer(world):
    """The supplier answers the proposal with an offer for the same days, and could then accept the proposal too."""
    for is_private in [False, True]:
        meter = world.add("meter", [], is_private=is_private)
        deal = Deal(world, supply(meter, START, "10d"))
        parties = {"supplier": world.accounts[SUPPLIER], "customer": world.accounts[CUSTOMER], "arbiter": world.accounts[ARBITER]}
        renewal = supply(meter, day(10), "10d", currency="EUR", **parties)

        def warnings():
            findings = deal.review(CUSTOMER, "pervade_draftAgreement", offer=renewal)["findings"]
            return {it["severity"] for it in findings if it["code"] == "already-paid"}

        risks = codes(deal.review(CUSTOMER, "pervade_draftAgreement", offer=renewal))
        prepared = deal.review(CUSTOMER, "pervade_draftAgreement", risks, offer=renewal)["transactions"]
        deal.propose({"periods": 2}, CUSTOMER)
        try:
            world.send(world.accounts[CUSTOMER], prepared)
        except Refused as error:
            assert "since this review" in str(error), error
        else:
            raise AssertionError("the chain took an offer that was reviewed before the extension was signed")
        assert warnings() == {"override"}
        deal.act(CUSTOMER, "decline")
        deal.propose({"periods": 2})
        assert warnings() == set(), "the customer has not signed the supplier's proposal"
        deal.amend({"cancel": True})
    yield START


def a_customer_signs_many_offers_at_once_but_not_for_one_private_meter_under_two_ids(world):
    """The customer reviews four offers before it signs any. The first and the last have meters with the same key."""
    parties = {"supplier": world.accounts[SUPPLIER], "customer": world.accounts[CUSTOMER], "arbiter": world.accounts[ARBITER]}
    meters = [world.add("meter", [], is_private=key is not None, key=key) for key in [METER_KEYS[0], METER_KEYS[1], None, METER_KEYS[0]]]

    def review(role, method, **request):
        request["account"] = world.accounts[role]
        risks = codes(world.rpc(method, request)) - {"already-paid"}
        return world.rpc(method, {**request, "overrides": sorted(risks)})

    ids = []
    for meter in meters:
        draft = review(SUPPLIER, "pervade_draftAgreement", offer=supply(meter, START, "10d", currency="EUR", **parties))
        assert draft["isApproved"], draft["findings"]
        world.send(world.accounts[SUPPLIER], draft["transactions"])
        ids.append(world.rpc("pervade_getAgreements", {"limit": 1})["agreements"][0]["id"])
    *others, twin = reviews = [review(CUSTOMER, "pervade_reviewAgreement", agreement=it) for it in ids]
    assert all(it["isApproved"] for it in reviews), [it["findings"] for it in reviews]

    for it in others:
        world.send(world.accounts[CUSTOMER], it["transactions"])
    try:
        world.send(world.accounts[CUSTOMER], twin["transactions"])
    except Refused as error:
        assert f"agreement {ids[0]} since this review" in str(error), error
    else:
        raise AssertionError("the chain took two signatures for one key")
    again = review(CUSTOMER, "pervade_reviewAgreement", agreement=ids[-1])
    assert "already-paid" in codes(again) and not again["isApproved"], again["findings"]
    yield START


def a_referee_and_a_customer_cannot_sign_for_one_meter_at_once(world):
    """The supplier asks the referee to move an agreement to a meter that the customer is about to buy from."""
    parties = {"supplier": world.accounts[SUPPLIER], "customer": world.accounts[CUSTOMER], "arbiter": world.accounts[ARBITER]}
    for order in [CUSTOMER, REFEREE], [REFEREE, CUSTOMER]:
        new = world.add("meter", [])
        deal = Deal(world, supply(world.add("meter", []), START, "10d"))
        deal.propose({"from": text_of(day(5)), "replace": [{"to": {"device": new.id}, "lastValue": "1000", "firstValue": "0"}]})
        offer = supply(new, START, "10d", currency="EUR", **parties)
        risks = codes(deal.review(CUSTOMER, "pervade_draftAgreement", offer=offer))
        reviews = {
            CUSTOMER: deal.review(CUSTOMER, "pervade_draftAgreement", risks, offer=offer),
            REFEREE: deal.review(REFEREE, "pervade_reviewAgreement", agreement=deal.id),
        }
        first, second = order
        world.send(world.accounts[first], reviews[first]["transactions"])
        try:
            world.send(world.accounts[second], reviews[second]["transactions"])
        except Refused as error:
            assert "since this review" in str(error), error
        else:
            raise AssertionError("the chain took two signatures for one meter")
        if second == REFEREE:
            deal.accept(REFEREE, ["already-paid"])
        assert deal.version() == 1
        deal.amend({"cancel": True}, ["already-paid"])
    yield START


def a_notice_voids_a_proposed_end_which_then_delays_no_bill(world):
    """An agent leaves a period open while its party's proposal would change it. Five days cost 14.40."""
    deal = Deal(world, supply(world.add("meter", rows(-1, 6)), START, "5d", periods=3))
    yield day(1)
    deal.propose({"end": text_of(day(9))})
    deal.act(CUSTOMER, "giveNotice")
    assert "is void, because a party has given notice" in deal.details()["nextStep"], deal.details()["nextStep"]
    yield day(5) + 2 * HOUR
    until("the last bill", lambda: deal.details()["summary"]["status"] == "ended")
    assert deal.total() == Decimal("14.40")


def a_correction_shows_the_new_amount_and_is_not_signed_twice_unnoticed(world):
    """Five days cost 14.40."""
    deals = [Deal(world, supply(world.add("meter", rows(-1, 6)), START, "5d", confidential=it)) for it in [False, True]]
    correction = {"corrects": 0, "amount": "-4.00"}
    for deal in deals:
        yield from deal.settled()
        assert "Period 1 then costs 10.40 EUR instead of 14.40 EUR." in deal.amend(correction)["summary"]
        assert not deal.review(SUPPLIER, "pervade_draftAmendment", agreement=deal.id, amendment=correction)["isApproved"]
        deal.propose(correction, CUSTOMER, risks=["already-paid"])
        for role in [SUPPLIER, REFEREE]:
            review = deal.review(role, "pervade_reviewAgreement", agreement=deal.id)
            assert "already-paid" in codes(review) and not review["transactions"], review["findings"]
            assert "Period 1 then costs 6.40 EUR instead of 10.40 EUR." in review["summary"], review["summary"]
        deal.act(CUSTOMER, "decline")


STORIES = [
    a_tenant_who_moves_out_pays_only_for_its_own_days,
    two_tenants_divide_what_a_meter_has_counted_while_it_was_silent,
    a_utility_gains_nothing_by_cutting_the_link_of_its_meter,
    a_silent_meters_next_reading_corrects_the_estimate_in_either_direction,
    an_escrow_pays_for_a_silent_meter_once_it_reports_again,
    a_meter_that_never_returns_is_estimated_and_the_referee_can_correct_that,
    a_charger_that_is_idle_in_the_first_and_last_hours_pays_for_its_sessions,
    a_minimum_charge_applies_to_each_period_and_a_query_agrees_with_the_bills,
    a_corrected_replacement_cannot_be_undone_by_one_party,
    the_command_line_says_that_a_private_replacement_waits_for_the_owner,
    one_party_can_end_an_agreement_only_after_its_minimum_term_and_notice,
    a_customer_is_warned_of_its_own_open_extension_before_it_signs_a_new_offer,
    a_customer_signs_many_offers_at_once_but_not_for_one_private_meter_under_two_ids,
    a_referee_and_a_customer_cannot_sign_for_one_meter_at_once,
    a_notice_voids_a_proposed_end_which_then_delays_no_bill,
    a_correction_shows_the_new_amount_and_is_not_signed_twice_unnoticed,
]
