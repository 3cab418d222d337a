// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {Agreement, CUSTOMER, Difference, Period, Proposal, SUPPLIER, Signature, Version, excess, min} from "./Agreement.sol";
import {Offers} from "./Offers.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {SignedMath} from "@openzeppelin/contracts/utils/math/SignedMath.sol";

/// @title How an agreement of Agreements.sol is changed, corrected and ended by consent
/// @notice An amendment is a whole offer that replaces the one in force, so it is published, accepted and declined by the same functions.
abstract contract Amendments is Offers {
    /// @dev A node reads every version of a public annex to get the latest one.
    uint256 private constant AMENDMENTS_MAX = 1_000;
    uint8 private constant NO_PERIOD = type(uint8).max;

    /// @dev A hash does not cover the published bytes. If it could be proposed again, they could be swapped just before an acceptance.
    mapping(bytes32 offerHash => bool) private wasProposed;

    function amend(Offer calldata current, Offer calldata offer, uint16 periods, bytes calldata annex, Reviewed calldata reviewed) external payable {
        Agreement storage self = _find(current);
        require(self.phase == Phase.Active || self.phase == Phase.Ended, WrongPhase(self.phase));
        require(self.version < AMENDMENTS_MAX, InvalidAmendment(AmendmentFault.TooMany));
        _checkAmendment(self, current, offer);
        Difference memory difference = _difference(self, current, offer);
        _checkApplies(self, offer, difference);
        // A small mandate must neither give away a large agreement, nor exceed its limit by one amendment after another.
        self.highestLimit = Math.max(self.highestLimit, _periodLimit(current));
        difference.value = uint144(_value(offer, self.highestLimit) + self.lumpSums);
        uint256 side = _proposingSide(self.id, offer, difference.value);
        bytes32 offerHash = _hash(offer);
        require(!wasProposed[offerHash], DuplicateOffer(self.id));
        wasProposed[offerHash] = true;
        if (side == CUSTOMER) _notePurchases(self.id, offer, reviewed);
        _drop(self, offer, side);

        Proposal storage proposal = self.proposals[side];
        proposal.offerHash = offerHash;
        proposal.proposedBlock = uint40(block.number);
        proposal.consents = ~_neededConsents(self, current, offer);
        proposal.difference = difference;
        emit AmendmentProposed(self.id, offerHash, offer);
        _announce(self.id, offer, current.payees.length, current.streams.length);
        if (annex.length != 0) proposal.publishedBytes = _publish(self.id, offer, 0, 0, annex);
        _sign(self, offer, proposal, side, periods);
        _enact(offer);
    }

    function publish(Offer calldata offer, uint32 offset, bytes calldata part) external {
        if (offer.amendment.agreement == 0) return _publishOffer(offer, offset, part);
        (Agreement storage self, Proposal storage proposal) = _pending(offer);
        _proposingSide(self.id, offer, proposal.difference.value);
        proposal.publishedBytes = _publish(self.id, offer, proposal.publishedBytes, offset, part);
    }

    function accept(Offer calldata offer, uint16 periods, Reviewed calldata reviewed) external payable {
        if (offer.amendment.agreement == 0) return _acceptOffer(offer, periods, reviewed);
        (Agreement storage self, Proposal storage proposal) = _signable(offer);
        uint256 side = _signingSide(self.id, offer, proposal.difference.value);
        require(!proposal.signatures[side].isGiven, WrongRole(msg.sender));
        if (side == CUSTOMER) _notePurchases(self.id, offer, reviewed);
        emit AmendmentSigned(self.id, proposal.offerHash, _party(offer, side));
        _sign(self, offer, proposal, side, periods);
        _enact(offer);
    }

    function consent(Offer calldata offer, Reviewed calldata reviewed) external {
        if (offer.amendment.agreement == 0) return _consentToOffer(offer);
        (Agreement storage self, Proposal storage proposal) = _signable(offer);
        proposal.consents |= _rolesOfCaller(offer);
        if (msg.sender == offer.referee) {
            proposal.hasRefereeSigned = true;
            if (_refereeCanSign(proposal) && !proposal.signatures[CUSTOMER].isGiven) _notePurchases(self.id, offer, reviewed);
        }
        emit AmendmentSigned(self.id, proposal.offerHash, msg.sender);
        _enact(offer);
    }

    function decline(Offer calldata offer) external {
        if (offer.amendment.agreement == 0) return _declineOffer(offer);
        (Agreement storage self, Proposal storage proposal) = _pending(offer);
        bool hasExpired = block.timestamp > offer.timing.expiry;
        address account = hasExpired ? msg.sender : _party(offer, _signingSide(self.id, offer, proposal.difference.value));
        emit Declined(self.id, proposal.offerHash, account);
        bool needsBothParties = !_refereeCanSign(proposal) && !proposal.difference.isAppeal;
        if (hasExpired || account == offer.proposer || needsBothParties) return _drop(self, offer, _side(offer, offer.proposer));
        // The other party must not be able to keep a proposal from the referee. It can only take back its own acceptance.
        _refund(offer, proposal, _side(offer, account));
    }

    function awaited(Offer calldata offer) external view returns (address[] memory accounts) {
        if (_isProposedAmendment(offer)) {
            (Agreement storage amended, Proposal storage proposal) = _pending(offer);
            return _awaitedByAmendment(amended, offer, proposal);
        }
        Agreement storage self = _find(offer);
        if (self.phase <= Phase.Offered) accounts = _awaitedByOffer(self, offer);
    }

    function pendingOf(uint64 id) external view returns (PendingAmendment memory bySupplier, PendingAmendment memory byCustomer) {
        Proposal[2] storage proposals = _byId(id).proposals;
        return (_describe(proposals[SUPPLIER]), _describe(proposals[CUSTOMER]));
    }

    function costOf(Offer calldata current, Offer calldata offer, address party, uint16 periods)
        external view returns (uint16 funded, uint256 value, uint256 tokens)
    {
        Agreement storage self = _find(current);
        Difference memory difference = _difference(self, current, offer);
        uint256 side = _side(offer, party);
        funded = uint16(min(Math.max(periods, _leastPeriods(self, offer, difference, side)), _maxPeriods(self, offer, difference)));
        (uint256 amount, uint256 deposit) = _cost(self, offer, difference, side, funded);
        if (offer.money.token == address(0)) return (funded, amount + deposit, 0);
        return (funded, deposit, amount);
    }

    /// @dev Voids what was stated under the replaced version, and reopens the periods from `firstChanged` on.
    function _restate(Agreement storage self, Offer calldata offer, uint256 firstChanged, bool hasNewArbiter) internal virtual;

    /// @dev Puts a pending amendment in force, or returns an account that it still waits for.
    function _enact(Offer calldata offer) internal returns (address missing) {
        (Agreement storage self, Proposal storage proposal) = _pending(offer);
        Difference memory difference = proposal.difference;
        _checkApplies(self, offer, difference);
        address[] memory accounts = _awaitedByAmendment(self, offer, proposal);
        if (accounts.length != 0) return accounts[0];
        if (proposal.publishedBytes != offer.annexBytes) return offer.proposer;

        self.versions[++self.version] = Version(proposal.offerHash, proposal.proposedBlock);
        self.lumpSums += _absoluteLumpSums(offer);
        self.maxPeriods = _maxPeriods(self, offer, difference);
        uint256[2] memory kept = [_takeOver(self, offer, proposal, SUPPLIER), _takeOver(self, offer, proposal, CUSTOMER)];
        _drop(self, offer, SUPPLIER);
        _drop(self, offer, CUSTOMER);
        _payLumpSums(self, offer, kept);
        // A Shortfall belongs to the next event that announces a bill, also if a transaction has several steps.
        emit Amended(self.id, self.versions[self.version].offerHash, self.version);

        _restate(self, offer, difference.firstChanged, difference.hasNewArbiter);
        if (self.phase == Phase.Ended) {
            _releaseAll(self, offer);
        } else if (self.maxPeriods == 0) {
            _end(self, offer);
        } else {
            _shareWithParties(self, offer);
            _releaseSurplus(self, offer);
        }
    }

    /// @dev Returns whether an offer is an amendment that is not in force.
    function _isProposedAmendment(Offer calldata offer) internal view returns (bool) {
        if (offer.amendment.agreement == 0) return false;
        Agreement storage self = _byId(offer.amendment.agreement);
        return self.versions[self.version].offerHash != _hash(offer);
    }

    /// @dev Records a party's acceptance, and takes its payment. The token can call back, so a later step must find the proposal again.
    function _sign(Agreement storage self, Offer calldata offer, Proposal storage proposal, uint256 side, uint16 periods) private {
        Difference memory difference = proposal.difference;
        uint8 most = _maxPeriods(self, offer, difference);
        if (difference.fundsAnew && _rate(offer, side) != 0) {
            uint8 least = _leastPeriods(self, offer, difference, side);
            require(periods >= least && periods <= most, InvalidPeriodCount(least, most));
        } else {
            periods = most;
        }
        (uint256 amount, uint256 deposit) = _cost(self, offer, difference, side, periods);
        proposal.signatures[side] = Signature(SafeCast.toUint128(amount), SafeCast.toUint128(deposit), true, uint8(periods));
        // The cost can fall between a review and this call, when a period is decided.
        uint256 value = _collect(offer, side, amount, deposit);
        require(msg.value >= value, WrongValue(value));
        creditOf[_party(offer, side)][address(0)] += msg.value - value;
    }

    /// @dev Moves what a party has paid for an amendment into its purse, and returns how much of its balance no lump sum may take.
    function _takeOver(Agreement storage self, Offer calldata offer, Proposal storage proposal, uint256 side) private returns (uint256 kept) {
        Signature memory signature = proposal.signatures[side];
        delete proposal.signatures[side];
        kept = self.purses[side].balance;
        _addFunds(self.purses[side], signature.amount, signature.deposit);
        Difference memory difference = proposal.difference;
        if (!difference.fundsAnew) return kept;

        // The balance can have fallen since the signature, for example by a notice.
        uint256 owed = _pledged(self, side) + _lumpSumOf(offer, side);
        require(self.purses[side].balance >= owed, AmendmentUnfunded(_party(offer, side)));
        uint256 periods = self.maxPeriods;
        uint256 rate = _rate(offer, side);
        if (rate != 0) {
            uint256 affordable = self.decided + (self.purses[side].balance - owed) / rate;
            // Periods that the party has funded since its signature stay funded, as far as the money goes.
            periods = min(periods, Math.max(signature.periods, min(_funded(self, side), affordable)));
            require(periods <= affordable && periods >= _leastPeriods(self, offer, difference, side), AmendmentUnfunded(_party(offer, side)));
        }
        _setFunded(self, side, uint8(periods));
        return 0;
    }

    function _payLumpSums(Agreement storage self, Offer calldata offer, uint256[2] memory kept) private {
        Amendment calldata amendment = offer.amendment;
        int256 total = 0;
        for (uint256 i = 0; i < amendment.lumpSums.length; i++) {
            int256 amount = amendment.lumpSums[i];
            if (_isEscrow(offer)) _payAbove(self, offer, i, amount, kept[amount < 0 ? SUPPLIER : CUSTOMER]);
            total += amount;
        }
        Period storage corrected = self.periods[amendment.period];
        if (amendment.isCorrection) corrected.amount = _saturate(corrected.amount + total);
    }

    /// @dev Forgets a party's pending amendment, and returns what was paid for it.
    function _drop(Agreement storage self, Offer calldata offer, uint256 proposer) private {
        Proposal storage proposal = self.proposals[proposer];
        if (proposal.offerHash == 0) return;
        _refund(offer, proposal, SUPPLIER);
        _refund(offer, proposal, CUSTOMER);
        delete self.proposals[proposer];
    }

    function _refund(Offer calldata offer, Proposal storage proposal, uint256 side) private {
        Signature memory signature = proposal.signatures[side];
        delete proposal.signatures[side];
        creditOf[_party(offer, side)][offer.money.token] += signature.amount;
        creditOf[_party(offer, side)][address(0)] += signature.deposit;
    }

    /// @dev Returns what a party's purse lacks for an amendment: in the agreement's currency, and in wei for the arbiter.
    function _cost(Agreement storage self, Offer calldata offer, Difference memory difference, uint256 side, uint256 periods)
        private view returns (uint256 amount, uint256 deposit)
    {
        amount = _lumpSumOf(offer, side);
        if (difference.fundsAnew) {
            uint256 funds = _rate(offer, side) * excess(periods, self.decided);
            amount = excess(amount + funds + _pledged(self, side), self.purses[side].balance);
        }
        uint256 disputes = excess(_maxPeriods(self, offer, difference), self.decided);
        deposit = excess(offer.money.arbitrationDeposit * disputes, self.purses[side].deposit);
    }

    /// @dev Returns the lump sums that a party must pay through the escrow.
    function _lumpSumOf(Offer calldata offer, uint256 side) private pure returns (uint256 sum) {
        int128[] calldata amounts = offer.amendment.lumpSums;
        if (!_isEscrow(offer)) return 0;
        for (uint256 i = 0; i < amounts.length; i++) if ((amounts[i] < 0) == (side == SUPPLIER)) sum += SignedMath.abs(amounts[i]);
    }

    function _maxPeriods(Agreement storage self, Offer calldata offer, Difference memory difference) private view returns (uint8) {
        return difference.reschedules ? _periodCount(offer) : self.maxPeriods;
    }

    /// @dev Returns the periods that a party must fund anew, so that its signature ends the agreement no earlier than its notice could.
    function _leastPeriods(Agreement storage self, Offer calldata offer, Difference memory difference, uint256 side) private view returns (uint8) {
        uint256 running = min(_boundPeriods(offer, block.timestamp + 1), _funded(self, side));
        return uint8(min(Math.max(running, _boundPeriods(offer, 0)), _maxPeriods(self, offer, difference)));
    }

    function _awaitedByAmendment(Agreement storage self, Offer calldata offer, Proposal storage proposal) private view returns (address[] memory) {
        Period storage first = self.periods[self.decided];
        bool isArbiterOverdue = first.stage == Stage.Disputed && _hasPassed(first.deadline);
        bool needsOneParty = (proposal.hasRefereeSigned && _refereeCanSign(proposal)) || (proposal.difference.isAppeal && isArbiterOverdue);
        bool[2] memory hasAccepted;
        uint40 consents = proposal.consents;
        for (uint256 side = 0; side < 2; side++) {
            hasAccepted[side] = needsOneParty || proposal.signatures[side].isGiven;
            // A party consents for its own streams by accepting, and the referee cannot do that for it.
            if (!needsOneParty || proposal.signatures[side].isGiven) consents |= _rolesOf(offer, _party(offer, side));
        }
        return _awaited(offer, hasAccepted, consents);
    }

    function _refereeCanSign(Proposal storage proposal) private view returns (bool) {
        return block.timestamp <= proposal.difference.standInUntil;
    }

    /// @dev Returns the consents to what is new in an amendment. An absent arbiter or referee therefore blocks no other change.
    function _neededConsents(Agreement storage self, Offer calldata current, Offer calldata offer) private view returns (uint40 needed) {
        uint64 start = current.timing.boundaries[0];
        uint64 oldEnd = _boundary(current, current.timing.boundaries.length - 1);
        uint64 end = _boundary(offer, offer.timing.boundaries.length - 1);
        if (end > oldEnd || offer.referee != current.referee) needed |= uint40(1 << REFEREE);
        if (end > oldEnd || offer.arbiter != current.arbiter) needed |= uint40(1 << ARBITER);
        // A new arbiter can read the streams. A party that owns one is not asked, because it could then keep a dispute from ending.
        uint40 ownedByParties = _rolesOf(offer, offer.supplier) | _rolesOf(offer, offer.customer);
        // A narrow hold does not share its margin, so a shorter margin must not make up for a longer time.
        bool cutsMargin = self.hasNarrowHolds && offer.timing.marginSeconds < current.timing.marginSeconds;
        for (uint256 i = 0; i < offer.streams.length; i++) {
            uint40 bit = uint40(1 << (FIRST_OWNER + i));
            if (i >= current.streams.length || (offer.arbiter != current.arbiter && ownedByParties & bit == 0)) {
                needed |= bit;
                continue;
            }
            (uint64 oldFrom, uint64 oldTo) = _sharedSpan(current, i, start, oldEnd);
            (uint64 from, uint64 to) = _sharedSpan(offer, i, start, end);
            // The margin applies to each listed device's own time, so a shorter time of the list does not make up for a longer margin.
            bool widensList = _isList(offer.streams[i].device) && offer.timing.marginSeconds > current.timing.marginSeconds;
            if (from < oldFrom || to > oldTo || cutsMargin || widensList || _listsMore(current.streams[i], offer.streams[i])) needed |= bit;
        }
    }

    /// @dev Returns whether an amendment replaces a list with one that may share another device, or a device for more time.
    function _listsMore(SharedStream calldata current, SharedStream calldata next) private view returns (bool) {
        return next.device != current.device && !SETTLEMENT.coversDevices(next.stream, current.device, next.device);
    }

    function _difference(Agreement storage self, Offer calldata current, Offer calldata offer) private view returns (Difference memory found) {
        // The last boundary moves if periods are appended, or if the last period is extended.
        found.reschedules = _lastBoundary(offer) != _lastBoundary(current) || offer.timing.earlyEnd != current.timing.earlyEnd;
        bool hasNewLimits = offer.money.maxCharge != current.money.maxCharge || offer.money.maxCredit != current.money.maxCredit;
        bool bindsLonger = offer.timing.minimumEnd > current.timing.minimumEnd || offer.timing.noticeSeconds > current.timing.noticeSeconds;
        found.fundsAnew = found.reschedules || hasNewLimits || bindsLonger;
        // The last period that both versions have gets another end, or no longer is the last.
        found.firstChanged = found.reschedules ? uint8(excess(min(self.maxPeriods, _periodCount(offer)), 1)) : NO_PERIOD;
        found.maxPeriods = self.maxPeriods;
        found.hasNewArbiter = offer.arbiter != current.arbiter;

        if (_bargain(offer) != _bargain(current)) return found;
        bool hasLumpSums = offer.amendment.isCorrection || offer.amendment.lumpSums.length != 0;
        found.isAppeal = found.hasNewArbiter && offer.arbiter == address(0) && offer.annexRoot == current.annexRoot && !hasLumpSums;
        if (offer.referee == address(0)) return found;
        if (!hasLumpSums) found.standInUntil = type(uint40).max;
        else if (_isWithinLimits(self, offer)) found.standInUntil = uint40(_boundary(offer, offer.amendment.period + 1) + offer.timing.correctionSeconds);
    }

    function _lastBoundary(Offer calldata offer) private pure returns (uint64) {
        return offer.timing.boundaries[offer.timing.boundaries.length - 1];
    }

    /// @dev Returns whether an amendment corrects a period to an amount that the period could have had.
    function _isWithinLimits(Agreement storage self, Offer calldata offer) private view returns (bool) {
        int256 highest = int256(uint256(offer.money.maxCharge));
        int256 lowest = -int256(uint256(offer.money.maxCredit));
        int256 settled = self.periods[offer.amendment.period].amount;
        lowest = SignedMath.min(lowest, settled);
        highest = SignedMath.max(highest, settled);
        int256 corrected = settled;
        uint256 moved = 0;
        for (uint256 i = 0; i < offer.amendment.lumpSums.length; i++) {
            corrected += offer.amendment.lumpSums[i];
            moved += SignedMath.abs(offer.amendment.lumpSums[i]);
        }
        // Sums that cancel out can move a whole bill from one payee to another, but no more.
        if (moved > 2 * uint256(highest - lowest)) return false;
        return offer.amendment.isCorrection && corrected >= lowest && corrected <= highest;
    }

    /// @dev Returns the hash of what only both parties can change.
    function _bargain(Offer calldata offer) private pure returns (bytes32) {
        Timing memory timing = offer.timing;
        timing.expiry = 0;
        Money memory money = offer.money;
        money.arbitrationDeposit = 0;
        return keccak256(abi.encode(offer.payees, offer.referee, offer.itemCount, offer.maxReadings, timing, money));
    }

    /// @dev Returns the hash of what no amendment can change.
    function _identity(Offer calldata offer) private pure returns (bytes32) {
        bytes32 privacy = keccak256(abi.encode(offer.isConfidential, _isPublic(offer)));
        return keccak256(abi.encode(offer.supplier, offer.customer, offer.terms, offer.termsHash, offer.money.token, offer.money.currency, privacy));
    }

    function _checkAmendment(Agreement storage self, Offer calldata current, Offer calldata offer) private view {
        Amendment calldata amendment = offer.amendment;
        _check(amendment.agreement == self.id && amendment.replaces == _hash(current), AmendmentFault.Outdated);
        _check(_identity(offer) == _identity(current), AmendmentFault.Fixed);
        _checkOffer(offer, _isPublic(offer) && offer.annexRoot != current.annexRoot);
        if (self.hasNarrowHolds) _checkLists(offer);
        _check(_appends(current, offer, self.hasNarrowHolds), AmendmentFault.Order);
        // An expelled arbiter or a higher base fee must not block an amendment that asks nothing new of the arbiter.
        if (offer.arbiter != current.arbiter) _checkArbiter(offer);
        bool asksMore = offer.arbiter != current.arbiter || offer.maxReadings > current.maxReadings || offer.payees.length > current.payees.length;
        if (asksMore || offer.money.arbitrationDeposit < current.money.arbitrationDeposit) _checkDeposit(offer);

        uint256 count = amendment.lumpSums.length;
        _check(count == 0 || (count == offer.payees.length && !offer.isConfidential), AmendmentFault.LumpSums);
        for (uint256 i = 0; i < count; i++) _check(SignedMath.abs(amendment.lumpSums[i]) <= AMOUNT_MAX, AmendmentFault.LumpSums);
        _check(amendment.isCorrection ? self.periods[amendment.period].stage == Stage.Settled : amendment.period == 0, AmendmentFault.Correction);
    }

    /// @dev Returns whether every index of the current offer keeps its meaning. Of its boundaries, only the last can move, to a later time.
    /// @param hasLists Whether the agreement can share lists of devices, each of which can be replaced with another.
    function _appends(Offer calldata current, Offer calldata offer, bool hasLists) private pure returns (bool) {
        uint64[] calldata times = current.timing.boundaries;
        if (offer.itemCount < current.itemCount || offer.timing.boundaries.length < times.length) return false;
        if (offer.payees.length < current.payees.length || offer.streams.length < current.streams.length) return false;
        uint256 last = times.length - 1;
        for (uint256 i = 0; i < last; i++) if (offer.timing.boundaries[i] != times[i]) return false;
        if (offer.timing.boundaries[last] < times[last]) return false;
        for (uint256 i = 0; i < current.payees.length; i++) if (offer.payees[i] != current.payees[i]) return false;
        for (uint256 i = 0; i < current.streams.length; i++) {
            (bytes32 device, bytes32 next) = (current.streams[i].device, offer.streams[i].device);
            bool keepsDevice = next == device || (hasLists && _isList(device) && _isList(next));
            if (offer.streams[i].stream != current.streams[i].stream || !keepsDevice) return false;
        }
        return true;
    }

    /// @dev Checks what can change while an amendment is pending. It must never apply only in part.
    function _checkApplies(Agreement storage self, Offer calldata offer, Difference memory difference) private view {
        require(block.timestamp <= offer.timing.expiry, OfferExpired(offer.timing.expiry));
        // Otherwise the other party could undo a notice by accepting an older proposal.
        _check(!difference.reschedules || difference.maxPeriods == self.maxPeriods, AmendmentFault.Outdated);
        uint64 time = offer.amendment.time;
        if (time != 0 || difference.fundsAnew) _check(self.decided < _periods(self), AmendmentFault.Decided);
        _check(self.decided <= difference.firstChanged && (time == 0 || time >= offer.timing.boundaries[self.decided]), AmendmentFault.Decided);
        // A canceled agreement has no period to correct, so another fee corrects its fee. The cancellation has voided all older proposals.
        _check(self.phase == Phase.Active || offer.amendment.isCorrection || self.maxPeriods == 0, AmendmentFault.Correction);
    }

    /// @dev Returns a pending amendment whose whole annex anyone can have read.
    function _signable(Offer calldata offer) private view returns (Agreement storage self, Proposal storage proposal) {
        (self, proposal) = _pending(offer);
        require(proposal.publishedBytes == offer.annexBytes, AnnexMismatch(proposal.publishedBytes, offer.annexBytes));
    }

    function _pending(Offer calldata offer) private view returns (Agreement storage self, Proposal storage proposal) {
        self = _byId(offer.amendment.agreement);
        proposal = self.proposals[offer.proposer == offer.supplier ? SUPPLIER : CUSTOMER];
        _check(proposal.offerHash == _hash(offer), AmendmentFault.NotPending);
    }

    function _describe(Proposal storage proposal) private view returns (PendingAmendment memory) {
        return PendingAmendment(proposal.offerHash, proposal.proposedBlock, proposal.publishedBytes, _refereeCanSign(proposal));
    }

    function _check(bool condition, AmendmentFault fault) private pure {
        require(condition, InvalidAmendment(fault));
    }
}
