"""Stories of shipments. The freight is 2,000.00, the trip takes eight hours, and the logger reports every five minutes."""
from decimal import Decimal

from deal import ABSENT_ARBITER, ARBITER, CUSTOMER, OWNER, REFEREE, SILENT_CUSTOMER, SUPPLIER, Deal, shipment
from testkit import until
from world import DAY, HOUR, MINUTE, START, text_of

FREIGHT = 2_000
# The third and the fourth hour of the trip.
OUTAGE = range(START + 2 * HOUR + 1, START + 4 * HOUR)


def trip(celsius_in_outage=5):
    """Returns the rows of a truck that drives east at 49 km/h, and then stays at its destination."""
    def row(step):
        time = START + step * 5 * MINUTE
        return [time, celsius_in_outage if time in OUTAGE else 5, (5_252_000 + step % 3) / 1e5, round(13.405 - 0.06 * min(96, max(96 - step, 0)), 3)]

    return [row(step) for step in range(-4, 105)]


def outside(rows):
    return [row for row in rows if row[0] not in OUTAGE]


def agree(world, rows, is_private=False, roles={}, **changes):
    return Deal(world, shipment(world.add("truck", rows, is_private), START, **changes), **roles)


def a_canceled_shipment_costs_only_its_fee(world):
    """The trucks drive all the same, for another customer."""
    canceled, with_fee, delivered = (agree(world, trip()) for _ in range(3))
    canceled.amend({"cancel": True})
    yield START + 2 * HOUR
    with_fee.amend({"cancel": True, "amount": "150.00"})
    assert (yield from delivered.settled()) == FREIGHT
    assert [canceled.total(), with_fee.total()] == [0, 150]

    correction = {"amount": "-50.00", "reason": "The truck had not left"}
    assert "The cancellation then costs 100.00 EUR instead of 150.00 EUR." in with_fee.amend(correction)["summary"]
    assert with_fee.total() == 100
    assert not with_fee.review(SUPPLIER, "pervade_draftAmendment", agreement=with_fee.id, amendment=correction)["isApproved"]


def a_carrier_gains_nothing_by_withholding_the_readings_of_a_frozen_load(world):
    frozen = trip(celsius_in_outage=-3)
    admitted, withheld, harmless = (agree(world, rows) for rows in [frozen, outside(frozen), trip()])
    assert (yield from harmless.settled()) == FREIGHT
    assert (yield from admitted.settled()) == 0
    assert (yield from withheld.settled()) == 0


def an_outage_of_two_hours_costs_nothing_if_the_logger_resends(world):
    """Both offers have the default terms, and no one takes a step. The carrier was warned of what the other logger costs."""
    truck = world.add("truck", outside(trip()))
    resending = Deal(world, shipment(truck, START))
    forgetful = agree(world, outside(trip()))
    yield START + DAY
    assert resending.details()["periods"][0]["stage"] == "open"
    truck.rows = [row for row in trip() if row[0] in OUTAGE]
    world.deliver()
    assert (yield from resending.settled()) == FREIGHT

    loss = FREIGHT - (yield from forgetful.settled())
    review = forgetful.reviews[SUPPLIER]
    rehearsed = next(it["amounts"] for it in review["rehearsals"] if it["name"] == "outage")
    assert 0 < loss <= FREIGHT - Decimal(rehearsed["byDefault"]), (loss, rehearsed)
    assert "resends" in forgetful.summary(SUPPLIER), review["summary"]


def a_delivered_shipment_settles_as_soon_as_the_logger_fills_its_gap(world):
    """The shorter gap is forgiven, and the longer one holds money. The tracker reports nothing after the stored readings."""
    gaps = [OUTAGE[: minutes * MINUTE] for minutes in [10, 30]]
    trucks = [world.add("truck", [row for row in trip() if row[0] not in gap]) for gap in gaps]
    deals = [Deal(world, shipment(truck, START)) for truck in trucks]
    yield START + 9 * HOUR
    yield START + 10 * HOUR
    assert [deal.details()["periods"][0]["stage"] for deal in deals] == ["running"] * 2
    for truck, gap in zip(trucks, gaps):
        truck.rows = [row for row in trip() if row[0] in gap]
    world.deliver()
    until("the early settlements", lambda: all(deal.details()["periods"][0]["stage"] == "settled" for deal in deals))
    assert [deal.total() for deal in deals] == [FREIGHT] * 2


def a_late_truck_gets_two_more_hours(world):
    """The period ends an hour before the delivery. The parties extend it before its end, after it, or never."""
    before, after, never = (agree(world, trip(), is_private, period="7h") for is_private in [False, True, False])
    extension = {"end": text_of(START + 9 * HOUR)}
    yield START + 6 * HOUR
    changes = before.amend(extension)["changes"]
    assert "Length of period 1" in [it["label"] for it in changes], changes
    yield START + DAY
    assert after.details()["periods"][0]["stage"] == "open"
    after.amend(extension)
    for deal in [before, after]:
        assert (yield from deal.settled()) == FREIGHT
    assert (yield from never.settled()) == 0


def a_gap_that_the_shipper_causes_costs_the_carrier_no_more_than_its_review_showed(world):
    """The shipper jams the logger of a harmless trip. The carrier bears gaps, but has a cap or asks the referee."""
    ignored, ruled, conceded = (agree(world, outside(trip())) for _ in range(3))
    capped = agree(world, outside(trip()), gapCap="300.00")
    assert "2000.00" in ignored.summary(SUPPLIER) and "300.00" in capped.summary(SUPPLIER)
    for deal in [ruled, conceded]:
        yield from deal.reaches("held")
    ruled.act(REFEREE, "share", period=0, shares=["100%"])
    assert conceded.act(SUPPLIER, "acceptEstimate", period=0)["waitsFor"], "the party that bears the gap has settled it alone"
    assert conceded.details()["periods"][0]["stage"] == "held"
    conceded.act(CUSTOMER, "acceptEstimate", period=0)
    assert [ruled.total(), conceded.total()] == [FREIGHT, FREIGHT]
    assert (yield from capped.settled()) == FREIGHT - 300
    assert (yield from ignored.settled()) == 0


def an_absent_arbiter_is_replaced_but_time_alone_decides_nothing(world):
    """The customer never states. The carrier turns to the validators, or for private readings to the referee."""
    roles = {"customer": SILENT_CUSTOMER, "arbiter": ABSENT_ARBITER}
    public, private = (agree(world, trip(), is_private, roles) for is_private in [False, True])
    yield from public.reaches("disputed")
    public.propose({"arbiter": "validators", "expiry": text_of(world.now + DAY)})
    assert public.version() == 0, "the arbiter had no time to rule"
    # This can move the clock past the deadline of the public dispute, so it comes second.
    yield from private.reaches("disputed")

    yield START + 60 * DAY
    assert [it.details()["periods"][0]["stage"] for it in [public, private]] == ["disputed"] * 2
    public.propose({"arbiter": "validators"})
    private.propose({"arbiter": world.accounts[ARBITER]})
    # The new arbiter can read the logger, so its owner must consent.
    private.act(OWNER, "consent")
    assert [public.version(), private.version()] == [1, 0]
    private.accept(REFEREE)
    for deal in [public, private]:
        assert (yield from deal.settled()) == FREIGHT


STORIES = [
    a_canceled_shipment_costs_only_its_fee,
    a_carrier_gains_nothing_by_withholding_the_readings_of_a_frozen_load,
    an_outage_of_two_hours_costs_nothing_if_the_logger_resends,
    a_delivered_shipment_settles_as_soon_as_the_logger_fills_its_gap,
    a_late_truck_gets_two_more_hours,
    a_gap_that_the_shipper_causes_costs_the_carrier_no_more_than_its_review_showed,
    an_absent_arbiter_is_replaced_but_time_alone_decides_nothing,
]
