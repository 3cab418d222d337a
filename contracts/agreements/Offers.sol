// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IGovernance} from "../IGovernance.sol";
import {IPrivateStreams} from "../IPrivateStreams.sol";
import {ISettlement} from "../ISettlement.sol";
import {Agreement, CUSTOMER, Escrow, FULL_SHARE, SUPPLIER, excess} from "./Escrow.sol";

/// @title How an agreement of Agreements.sol starts, changes its sources and ends
abstract contract Offers is Escrow {
    ISettlement internal constant SETTLEMENT = ISettlement(address(0x7101));
    IPrivateStreams private constant STREAMS = IPrivateStreams(address(0x7101));
    IGovernance private constant GOVERNANCE = IGovernance(address(0x7104));

    uint256 private constant PAYEES_MAX = 256;
    uint256 private constant PERIODS_MAX = 120;
    uint256 private constant ITEMS_MAX = 16_384;
    uint256 private constant SOURCES_MAX = 64;
    uint256 private constant THINGS_MAX = 64;
    uint256 private constant STREAMS_MAX = 16;
    uint256 private constant KEY_BYTES_MAX = 128;
    uint256 private constant ANNEX_BYTES_MAX = 4 << 20;
    uint256 private constant PART_BYTES_MIN = 16 << 10;
    uint256 private constant DURATION_MAX = 366 days;
    /// @dev Nodes keep the block of an offer until it expires, although they have not consented to it.
    uint256 private constant OFFER_DURATION_MAX = 60 days;
    uint256 private constant TIME_MAX = 2 ** 36 - 1;
    uint256 private constant AMOUNT_MAX = 2 ** 120 - 1;

    /// @dev Each party's half of an arbiter's costs, in gas: per dispute, per payee and per reading.
    uint256 private constant DISPUTE_GAS = 500_000;
    uint256 private constant PAYEE_GAS = 25_000;
    uint256 private constant READING_GAS = 5;

    /// @dev The bits of a policy.
    uint8 private constant ROLE_ARBITER = 1;
    uint8 private constant ROLE_REFEREE = 2;
    uint8 private constant ROLE_OWNER = 4;

    /// @dev The bits of a successor's approvals.
    uint256 private constant BY_SUPPLIER = 1;
    uint256 private constant BY_CUSTOMER = 2;
    uint256 private constant BY_REFEREE = 4;
    uint256 private constant BY_OWNER = 8;
    uint256 private constant IN_FORCE = 16;

    uint64 public agreementCount;
    mapping(uint64 id => bytes32) private offerHashes;
    mapping(bytes32 offerHash => Agreement) private agreements;
    mapping(address account => mapping(address party => uint8)) public policyOf;

    function setPolicy(address[] calldata parties, uint8 roles) external {
        for (uint256 i = 0; i < parties.length; i++) {
            policyOf[msg.sender][parties[i]] = roles;
            emit PolicySet(msg.sender, parties[i], roles);
        }
    }

    function propose(Offer calldata offer, uint16 periods, bytes calldata annex) external payable returns (uint64 id) {
        require(msg.sender == offer.proposer, WrongRole(msg.sender));
        _checkAccounts(offer);
        _checkTerms(offer);
        _checkTiming(offer.timing);
        _checkMoney(offer);
        bytes32 offerHash = _hash(offer);
        Agreement storage self = agreements[offerHash];
        require(self.id == 0, DuplicateOffer(self.id));
        id = ++agreementCount;
        offerHashes[id] = offerHash;
        (self.id, self.phase, self.hasNamedArbiter) = (uint40(id), Phase.Offered, offer.arbiter != address(0));
        (self.offeredBlock, self.billedUntil) = (uint40(block.number), uint40(offer.timing.boundaries[0]));
        self.maxPeriods = uint8(offer.timing.boundaries.length - 1);
        _checkOpenOffer(self, offer);
        emit Offered(id, offer.supplier, offer.customer, offer);
        _announce(id, offer);
        if (annex.length != 0) _publish(self, offer, 0, annex);
        _fund(self, offer, _side(offer, msg.sender), periods);
    }

    function publish(Offer calldata offer, uint32 offset, bytes calldata part) external {
        require(msg.sender == offer.proposer, WrongRole(msg.sender));
        _publish(_inPhase(offer, Phase.Offered), offer, offset, part);
    }

    function accept(Offer calldata offer, uint16 periods) external payable {
        (Agreement storage self, uint256 side) = (_find(offer), _side(offer, msg.sender));
        _checkOpenOffer(self, offer);
        require(_funded(self, side) == 0, WrongRole(msg.sender));
        require(self.publishedBytes == offer.annexBytes, AnnexMismatch(self.publishedBytes, offer.annexBytes));
        _fund(self, offer, side, periods);
        _start(self, offer);
    }

    function consent(Offer calldata offer) external {
        Agreement storage self = _find(offer);
        uint24 roles = 0;
        for (uint256 i = 0; i < 2 + offer.streams.length; i++) {
            (address account,) = _neutral(offer, i);
            if (account == msg.sender) roles |= uint24(1 << i);
        }
        require(roles != 0, WrongRole(msg.sender));
        self.consents |= roles;
        emit Consented(self.id, msg.sender);
        _start(self, offer);
    }

    function fund(Offer calldata offer, uint16 periods) external payable {
        Agreement storage self = _running(offer);
        uint8 before = _periods(self);
        _fund(self, offer, _side(offer, msg.sender), periods);
        if (self.phase == Phase.Active && _periods(self) != before) _shareWithParties(self, offer);
    }

    function decline(Offer calldata offer) external {
        Agreement storage self = _find(offer);
        if (self.phase != Phase.Offered || block.timestamp <= offer.timing.expiry) _side(offer, msg.sender);
        uint8 periods = 0;
        if (self.phase == Phase.Offered) {
            _releaseAll(self, offer);
            _setPhase(self, Phase.Canceled);
        } else {
            _running(offer);
            do periods++; while (offer.timing.boundaries[periods] <= block.timestamp);
            _endAfter(self, offer, periods);
        }
        emit Declined(self.id, msg.sender, periods);
    }

    function succeed(Offer calldata offer, Successor calldata successor) external {
        Agreement storage self = _inPhase(offer, Phase.Active);
        _checkSuccessor(self, offer, successor);
        address owner = _unsharedOwner(self, offer, successor.next);
        uint256 approvals = (msg.sender == offer.supplier ? BY_SUPPLIER : 0) | (msg.sender == offer.customer ? BY_CUSTOMER : 0)
            | (msg.sender == offer.referee ? BY_REFEREE : 0) | (msg.sender == owner ? BY_OWNER : 0);
        require(approvals != 0, WrongRole(msg.sender));
        bytes32 key = keccak256(abi.encode(successor));
        approvals |= self.approvals[key];
        require(approvals < IN_FORCE && self.successors < type(uint16).max, InvalidSuccessor(SuccessorFault.Repeated));
        emit SuccessorApproved(self.id, msg.sender, successor);

        uint256 votes = approvals % BY_OWNER;
        bool hasTwoVotes = votes != 0 && votes & (votes - 1) != 0;
        if (hasTwoVotes && (owner == address(0) || approvals >= BY_OWNER || _hasPolicy(offer, owner, ROLE_OWNER))) {
            approvals = IN_FORCE;
            self.successors++;
            emit Succeeded(self.id, successor);
            if (owner != address(0)) {
                self.addedStreams.push(SharedStream(successor.next.thing, successor.next.device));
                _shareWithParties(self, offer);
            }
        }
        self.approvals[key] = approvals;
    }

    function idOf(bytes32 offerHash) external view returns (uint64) {
        return agreements[offerHash].id;
    }

    function agreementOf(uint64 id) external view returns (AgreementState memory found) {
        Agreement storage self = _byId(id);
        (found.offerHash, found.phase, found.hasNamedArbiter) = (offerHashes[id], self.phase, self.hasNamedArbiter);
        (found.offeredBlock, found.billedUntil, found.successors) = (self.offeredBlock, self.billedUntil, self.successors);
        (found.publishedBytes, found.periods, found.decided) = (self.publishedBytes, _periods(self), self.decided);
        (found.supplierPeriods, found.customerPeriods, found.maxPeriods) = (self.supplierPeriods, self.customerPeriods, self.maxPeriods);
        (found.supplierBalance, found.customerBalance) = (uint128(self.purses[SUPPLIER].balance), uint128(self.purses[CUSTOMER].balance));
    }

    function awaited(Offer calldata offer) external view returns (address[] memory accounts) {
        Agreement storage self = _find(offer);
        if (self.phase <= Phase.Offered) accounts = _awaited(self, offer);
    }

    /// @dev Puts an offer in force, or returns an account that it still waits for.
    function _start(Agreement storage self, Offer calldata offer) internal returns (address missing) {
        _checkOpenOffer(self, offer);
        address[] memory accounts = _awaited(self, offer);
        if (accounts.length != 0) return accounts[0];
        _setPhase(self, Phase.Active);
        _shareWithParties(self, offer);
    }

    /// @dev Makes a period the last one, so that the parties can read no later one.
    function _endAfter(Agreement storage self, Offer calldata offer, uint8 periods) internal {
        bool isEarlier = periods < _periods(self);
        _shorten(self, offer, periods);
        if (isEarlier) _shareWithParties(self, offer);
    }

    function _end(Agreement storage self, Offer calldata offer) internal {
        _releaseAll(self, offer);
        _setHolds(self, offer, 2 * uint256(self.id), 0, 0, new address[](0));
        delete self.addedStreams;
        _setPhase(self, Phase.Ended);
    }

    /// @dev Lets the arbiter read the time that the first undecided period bills, or ends that.
    function _shareWithArbiter(Agreement storage self, Offer calldata offer, bool isShared) internal {
        address[] memory readers = new address[](isShared ? 1 : 0);
        if (isShared) readers[0] = offer.arbiter;
        _setHolds(self, offer, 2 * uint256(self.id) + 1, self.billedUntil, offer.timing.boundaries[self.decided + 1], readers);
    }

    /// @dev Lets the parties read the periods that both have funded.
    function _shareWithParties(Agreement storage self, Offer calldata offer) private {
        address[] memory readers = new address[](2);
        (readers[SUPPLIER], readers[CUSTOMER]) = (offer.supplier, offer.customer);
        _setHolds(self, offer, 2 * uint256(self.id), offer.timing.boundaries[0], offer.timing.boundaries[_periods(self)], readers);
    }

    function _setHolds(Agreement storage self, Offer calldata offer, uint256 holdId, uint64 from, uint64 to, address[] memory readers) private {
        (from, to) = (uint64(excess(from, offer.timing.marginSeconds)), to + offer.timing.marginSeconds + 1);
        for (uint256 i = 0; i < offer.streams.length + self.addedStreams.length; i++) {
            SharedStream memory shared = _sharedStream(self, offer, i);
            SETTLEMENT.setHold(holdId, shared.stream, shared.device, from, to, readers);
        }
    }

    function _setPhase(Agreement storage self, Phase phase) private {
        self.phase = phase;
        emit PhaseChanged(self.id, phase);
    }

    /// @dev Every part but the last has a least size, which bounds the logs that a reader must fetch.
    function _publish(Agreement storage self, Offer calldata offer, uint32 offset, bytes calldata part) private {
        uint256 end = offset + part.length;
        bool fits = end < offer.annexBytes ? part.length >= PART_BYTES_MIN : end == offer.annexBytes && part.length != 0;
        require(offset == self.publishedBytes && fits, AnnexMismatch(self.publishedBytes, offer.annexBytes));
        self.publishedBytes = uint24(end);
        emit AnnexPublished(self.id, offset, part);
    }

    function _announce(uint64 id, Offer calldata offer) private {
        _involve(id, offer.supplier);
        _involve(id, offer.customer);
        _involve(id, offer.arbiter);
        if (offer.referee != address(0)) _involve(id, offer.referee);
        for (uint256 i = 0; i < offer.payees.length; i++) if (offer.payees[i] != offer.supplier) _involve(id, offer.payees[i]);
        for (uint256 i = 0; i < offer.things.length; i++) emit Involved(id, offer.things[i]);
        for (uint256 i = 0; i < offer.streams.length; i++) {
            emit Involved(id, offer.streams[i].stream);
            _involve(id, _stream(offer.streams[i].stream).owner);
        }
    }

    function _involve(uint64 id, address account) private {
        emit Involved(id, bytes32(uint256(uint160(account))));
    }

    function _checkAccounts(Offer calldata offer) private view {
        _check(offer.supplier != offer.customer && !_isParty(offer, address(0)) && _isParty(offer, offer.proposer), OfferFault.Parties);
        _check(_isCount(offer.payees.length, PAYEES_MAX), OfferFault.Payees);
        for (uint256 i = 0; i < offer.payees.length; i++) _check(offer.payees[i] != address(0), OfferFault.Payees);
        _check(!_isParty(offer, offer.arbiter) && !_isParty(offer, offer.referee), OfferFault.Neutrality);
        if (!_isPublic(offer)) {
            (, bool isActive) = GOVERNANCE.memberOf(offer.arbiter);
            _check(isActive && offer.arbiter != address(0), OfferFault.Arbiter);
        }
    }

    function _checkTerms(Offer calldata offer) private view {
        // The code of an account that delegates (EIP-7702) can change, and starts with a byte that no contract can have.
        bytes memory code = offer.terms.code;
        _check(code.length != 0 && code[0] != 0xef && offer.terms.codehash == offer.termsHash, OfferFault.Terms);
        bool hasSize = _isPublic(offer) ? _isCount(offer.annexBytes, ANNEX_BYTES_MAX) : offer.annexBytes == 0;
        _check(hasSize && _isCount(offer.itemCount, ITEMS_MAX), OfferFault.Annex);
        SharedStream[] calldata streams = offer.streams;
        _check(offer.things.length <= THINGS_MAX && streams.length <= STREAMS_MAX, OfferFault.Streams);
        for (uint256 i = 0; i < streams.length; i++) {
            for (uint256 j = 0; j < i; j++) _check(streams[i].stream != streams[j].stream || streams[i].device != streams[j].device, OfferFault.Streams);
        }
    }

    function _checkTiming(Timing calldata timing) private view {
        uint64[] calldata times = timing.boundaries;
        _check(_isCount(excess(times.length, 1), PERIODS_MAX), OfferFault.Boundaries);
        for (uint256 i = 1; i < times.length; i++) _check(times[i - 1] < times[i] && times[i] <= TIME_MAX, OfferFault.Boundaries);
        _check(_isCount(timing.waitingSeconds, DURATION_MAX) && _isCount(timing.responseSeconds, DURATION_MAX), OfferFault.Durations);
        _check(_isCount(timing.rulingSeconds, DURATION_MAX) && timing.marginSeconds <= DURATION_MAX, OfferFault.Durations);
        _check(timing.expiry <= block.timestamp + OFFER_DURATION_MAX, OfferFault.Durations);
        // This reverts on a chain without the Things precompile, where no deadline could ever free the funds.
        _hasPassed(1);
    }

    function _checkMoney(Offer calldata offer) private view {
        Money calldata money = offer.money;
        _check(money.token == address(0) || (_isEscrow(offer) && money.token.code.length != 0), OfferFault.Currency);
        uint256 limits = money.maxCharge | money.maxCredit;
        _check(limits | money.arbitrationDeposit <= AMOUNT_MAX && money.defaultShare <= FULL_SHARE, OfferFault.Amounts);
        _check(!offer.isConfidential || (!_isEscrow(offer) && limits == 0), OfferFault.Confidential);
        uint256 least = (DISPUTE_GAS + PAYEE_GAS * offer.payees.length + READING_GAS * offer.maxReadings) * block.basefee;
        if (offer.arbiter == address(0)) least *= _validators().length;
        require(money.arbitrationDeposit >= least, DepositTooLow(least));
    }

    function _checkOpenOffer(Agreement storage self, Offer calldata offer) private view {
        require(self.phase == Phase.Offered, WrongPhase(self.phase));
        require(block.timestamp <= offer.timing.expiry, OfferExpired(offer.timing.expiry));
    }

    function _checkSuccessor(Agreement storage self, Offer calldata offer, Successor calldata successor) private view {
        bool isWellFormed = successor.item < offer.itemCount && successor.source < SOURCES_MAX && successor.next.key.length <= KEY_BYTES_MAX;
        require(isWellFormed, InvalidSuccessor(SuccessorFault.Malformed));
        uint256 firstOpen = self.decided + (self.periods[self.decided].stage == Stage.Open ? 0 : 1);
        uint64[] calldata times = offer.timing.boundaries;
        require(successor.time > times[firstOpen] && successor.time <= times[self.maxPeriods], InvalidSuccessor(SuccessorFault.Time));
    }

    /// @dev Returns the owner of a private source that the agreement does not share yet, or zero for any other source.
    function _unsharedOwner(Agreement storage self, Offer calldata offer, Source calldata source) private view returns (address) {
        for (uint256 i = 0; i < offer.streams.length + self.addedStreams.length; i++) {
            SharedStream memory shared = _sharedStream(self, offer, i);
            if (shared.stream == source.thing && (shared.device == 0 || shared.device == source.device)) return address(0);
        }
        try STREAMS.privateStreamOf(source.thing) returns (IPrivateStreams.PrivateStream memory stream) {
            require(!_isPublic(offer) && self.addedStreams.length < STREAMS_MAX, InvalidSuccessor(SuccessorFault.PrivateSource));
            return stream.owner;
        } catch {
            return address(0);
        }
    }

    function _awaited(Agreement storage self, Offer calldata offer) private view returns (address[] memory accounts) {
        accounts = new address[](4 + offer.streams.length);
        uint256 count = 0;
        for (uint256 side = 0; side < 2; side++) if (_funded(self, side) == 0) accounts[count++] = _party(offer, side);
        for (uint256 i = 0; i < 2 + offer.streams.length; i++) {
            (address account, uint8 role) = _neutral(offer, i);
            // A party consents for its own streams by accepting.
            if (account == address(0) || _isParty(offer, account) || self.consents & (1 << i) != 0) continue;
            if (!_hasPolicy(offer, account, role)) accounts[count++] = account;
        }
        assembly ("memory-safe") { mstore(accounts, count) }
    }

    /// @dev Returns the account and the role of one bit of `Agreement.consents`.
    function _neutral(Offer calldata offer, uint256 bit) private view returns (address, uint8) {
        if (bit == 0) return (offer.arbiter, ROLE_ARBITER);
        if (bit == 1) return (offer.referee, ROLE_REFEREE);
        return (_stream(offer.streams[bit - 2].stream).owner, ROLE_OWNER);
    }

    function _hasPolicy(Offer calldata offer, address account, uint8 role) private view returns (bool) {
        return policyOf[account][offer.supplier] & policyOf[account][offer.customer] & role != 0;
    }

    function _sharedStream(Agreement storage self, Offer calldata offer, uint256 index) private view returns (SharedStream memory) {
        if (index < offer.streams.length) return offer.streams[index];
        return self.addedStreams[index - offer.streams.length];
    }

    /// @dev Returns an agreement whose last period has not ended. After that, statements rely on which period is the last.
    function _running(Offer calldata offer) private view returns (Agreement storage self) {
        self = _inPhase(offer, Phase.Active);
        uint64 end = offer.timing.boundaries[_periods(self)];
        require(block.timestamp < end, LastPeriodOver(end));
    }

    function _inPhase(Offer calldata offer, Phase phase) internal view returns (Agreement storage self) {
        self = _find(offer);
        require(self.phase == phase, WrongPhase(self.phase));
    }

    function _find(Offer calldata offer) internal view returns (Agreement storage) {
        return agreements[_hash(offer)];
    }

    function _byId(uint64 id) internal view returns (Agreement storage) {
        return agreements[offerHashes[id]];
    }

    function _stream(bytes32 stream) private view returns (IPrivateStreams.PrivateStream memory) {
        return STREAMS.privateStreamOf(stream);
    }

    function _validators() internal view returns (IGovernance.Validator[] memory) {
        return GOVERNANCE.validators();
    }

    function _hasPassed(uint40 deadline) internal view returns (bool) {
        return deadline != 0 && SETTLEMENT.hasPassed(deadline);
    }

    function _hash(Offer calldata offer) private pure returns (bytes32) {
        return keccak256(abi.encode(offer));
    }

    function _isPublic(Offer calldata offer) private pure returns (bool) {
        return offer.streams.length == 0 && !offer.isConfidential;
    }

    function _isParty(Offer calldata offer, address account) private pure returns (bool) {
        return account == offer.supplier || account == offer.customer;
    }

    function _isCount(uint256 count, uint256 maximum) private pure returns (bool) {
        return count != 0 && count <= maximum;
    }

    function _check(bool condition, OfferFault fault) private pure {
        require(condition, InvalidOffer(fault));
    }
}
