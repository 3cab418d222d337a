"""The life cycle of agreements, as `w3.pervade.agreements`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from eth_utils import to_checksum_address
from web3 import Web3
from web3.exceptions import ContractLogicError
from web3.logs import DISCARD
from web3.types import TxReceipt

from .connection import INTERFACES, RevertError, with_margin

AGREEMENTS_ADDRESS = "0x0000000000000000000000000000000000007105"

Json = Mapping[str, Any]


class NotApproved(Exception):
    """A review has errors, or risks without an override, which are in `findings`. Nothing was signed."""

    def __init__(self, review: Json) -> None:
        self.findings = [it for it in review["findings"] if it["severity"] != "note" and not it["isOverridden"]]
        super().__init__("; ".join(f"{it['code']}: {it['message']!r}" for it in self.findings))


class Agreements:
    """The agreements of `w3.eth.default_account`. It signs whatever the node prepares, so the account must trust that node.

    Keyword arguments and results have the fields of the JSON-RPC methods. Amounts are decimal strings, and periods count from 0.
    """

    def __init__(self, w3: Web3) -> None:
        self._w3 = w3

    def draft(self, offer: Json, overrides: Iterable[str] = ()) -> Json:
        """Reviews an offer file. `overrides` are the codes of the risks that the account accepts."""
        return self._rpc("draftAgreement", offer=offer, account=self._account(), overrides=[*overrides])

    def offer(self, draft: Json) -> int:
        """Makes the offer that `draft` has reviewed, and returns the agreement's number. Raises `NotApproved`."""
        offered = self._w3.eth.contract(AGREEMENTS_ADDRESS, abi=INTERFACES["IAgreements"]).events.Offered()
        events = [event for receipt in self._sign(draft) for event in offered.process_receipt(receipt, errors=DISCARD)]
        return next(event["args"]["id"] for event in events if event["address"] == AGREEMENTS_ADDRESS)

    def draft_amendment(self, agreement: int, amendment: Json, overrides: Iterable[str] = ()) -> Json:
        """Reviews an amendment file: a change, a correction or an end."""
        return self._rpc("draftAmendment", agreement=agreement, amendment=amendment, account=self._account(), overrides=[*overrides])

    def amend(self, draft: Json) -> Sequence[Json]:
        """Proposes what `draft_amendment` has reviewed, and returns the accounts that must still sign it. Raises `NotApproved`."""
        return self.accept(draft)

    def review(self, agreement: int, overrides: Iterable[str] = (), *, offer_hash: str | None = None) -> Json:
        """Reviews the other party's offer or amendment. `offer_hash` chooses among several amendments."""
        return self._rpc("reviewAgreement", agreement=agreement, offerHash=offer_hash, account=self._account(), overrides=[*overrides])

    def accept(self, review: Json) -> Sequence[Json]:
        """Signs and funds exactly what `review` has reviewed, and returns the accounts that must still sign it. Raises `NotApproved`."""
        self._sign(review)
        return review["awaited"]

    def act(self, kind: str, agreement: int | None = None, **details: Any) -> Sequence[Json]:
        """Takes any other step, as in `act("withdraw", 7)` or `act("share", 7, period=0, shares=["70%"])`, and returns who must still act."""
        action = self._rpc("prepareAgreementAction", kind=kind, agreement=agreement, account=self._account(), **details)
        self._send(action["transactions"])
        return action["waitsFor"]

    def list(self, **filters: Any) -> Iterator[Json]:
        """Yields agreements, by default newest first. The filters include `account`, `search`, `payment` and `waiting`."""
        return self._rows("getAgreements", "agreements", filters)

    def bills(self, **filters: Any) -> Iterator[Json]:
        """Yields bills, corrections and fees, with the filters of `list`."""
        return self._rows("getBills", "bills", filters)

    def mandates(self) -> Json:
        """Returns the `company` for which the account acts, and the rights that it has `granted` to colleagues."""
        return self._rpc("getMandates", account=self._account())

    def get(self, agreement: int) -> Json:
        """Returns an agreement, with the steps that the account can take."""
        return self._rpc("getAgreement", agreement=agreement, account=self._account())

    def bill(self, agreement: int, **choice: Any) -> Json:
        """Returns the bill for a `period` and an `item`."""
        return self._rpc("getAgreementBill", agreement=agreement, **choice)

    def proof(self, agreement: int, **choice: Any) -> str:
        """Returns the proof of a bill, as the text of a file for `pervade verify`."""
        return Web3.to_json(self._rpc("getAgreementProof", agreement=agreement, **choice))

    def invoice(self, agreement: int, period: int = 0, **choice: Any) -> Json:
        """Returns the `ubl`, `html` and `csv` of a `payee`'s document: for a settled period, an amendment's `version`, or a `number`."""
        return self._rpc("getInvoice", agreement=agreement, period=period, **choice)

    def _rows(self, method: str, name: str, filters: dict[str, Any]) -> Iterator[Json]:
        while True:
            page = self._rpc(method, **filters)
            yield from page[name]
            if page["next"] is None:
                return
            filters["cursor"] = page["next"]

    def _account(self) -> str | None:
        return self._w3.eth.default_account or None

    def _rpc(self, method: str, **parameter: Any) -> Any:
        return self._w3.manager.request_blocking(f"pervade_{method}", [parameter])

    def _sign(self, review: Json) -> Sequence[TxReceipt]:
        if not review["isApproved"]:
            raise NotApproved(review)
        return self._send(review["transactions"])

    def _send(self, transactions: Sequence[Json]) -> Sequence[TxReceipt]:
        if not transactions:
            raise ValueError(f"{self._account()} has nothing to sign; check its role and the agreement's status")
        eth, receipts = self._w3.eth, []
        for prepared in transactions:
            call = {"from": self._account(), "data": prepared["data"], "value": int(prepared["value"], 16)}
            if prepared["to"]:
                call["to"] = to_checksum_address(prepared["to"])
            try:
                sent = eth.send_transaction({**call, "gas": with_margin(eth.estimate_gas(call))})
            except ContractLogicError as error:
                raise RevertError.from_error(error) from None
            receipts.append(eth.wait_for_transaction_receipt(sent))
            if receipts[-1]["status"] != 1:
                raise RevertError(f"transaction {sent.to_0x_hex()} reverted; prepare the step again")
        return receipts
