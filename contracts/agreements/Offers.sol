// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IGovernance} from "../IGovernance.sol";
import {IPrivateStreams} from "../IPrivateStreams.sol";
import {ISettlement} from "../ISettlement.sol";
import {Agreement, CUSTOMER, Purchase, SUPPLIER, excess, min} from "./Agreement.sol";
import {Mandates} from "./Mandates.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";

/// @title How an agreement of Agreements.sol starts and ends
abstract contract Offers is Mandates {
    ISettlement internal constant SETTLEMENT = ISettlement(address(0x7101));
    IPrivateStreams private constant STREAMS = IPrivateStreams(address(0x7101));

    uint256 private constant PAYEES_MAX = 128;
    uint256 private constant PERIODS_MAX = 120;
    uint256 private constant ITEMS_MAX = 16_384;
    uint256 private constant THINGS_MAX = 64;
    uint256 private constant STREAMS_MAX = 32;
    uint256 private constant ANNEX_BYTES_MAX = 4 << 20;
    uint256 private constant PART_BYTES_MIN = 16 << 10;
    uint256 private constant DURATION_MAX = 366 days;
    /// @dev Nodes keep the block of an offer until it expires, although they have not consented to it.
    uint256 private constant OFFER_DURATION_MAX = 60 days;
    uint256 private constant TIME_MAX = 2 ** 36 - 1;
    uint256 internal constant AMOUNT_MAX = 2 ** 120 - 1;
    /// @dev The position of the margin in the `id` of `setHold`.
    uint256 private constant HOLD_MARGIN_SHIFT = 224;
    /// @dev The first bytes of the ID of a list of devices.
    bytes6 private constant LIST_PREFIX = "listed";

    /// @dev Each party's half of an arbiter's costs, in gas: per dispute, per payee and per reading.
    uint256 private constant DISPUTE_GAS = 500_000;
    uint256 private constant PAYEE_GAS = 25_000;
    uint256 private constant READING_GAS = 5;

    /// @dev The bits of a policy.
    uint8 private constant ROLE_ARBITER = 1;
    uint8 private constant ROLE_REFEREE = 2;
    uint8 private constant ROLE_OWNER = 4;

    /// @dev The positions in a set of consents. Those of the streams' owners follow.
    uint256 internal constant ARBITER = 0;
    uint256 internal constant REFEREE = 1;
    uint256 internal constant FIRST_OWNER = 2;

    uint64 public agreementCount;
    mapping(uint64 id => bytes32) private offerHashes;
    mapping(bytes32 offerHash => Agreement) private agreements;
    /// @dev The latest purchase has the index zero, so that a new topic takes a single slot.
    mapping(address customer => mapping(bytes16 topic => mapping(uint256 index => Purchase))) private purchases;
    mapping(address account => mapping(address party => uint8)) public policyOf;
    mapping(address account => mapping(bytes32 subject => bool)) public trusts;

    function setPolicy(address[] calldata parties, uint8 roles) external {
        for (uint256 i = 0; i < parties.length; i++) {
            policyOf[msg.sender][parties[i]] = roles;
            emit PolicySet(msg.sender, parties[i], roles);
        }
    }

    function setTrust(bytes32 subject, bool isTrusted) external {
        trusts[msg.sender][subject] = isTrusted;
        emit TrustSet(msg.sender, subject, isTrusted);
    }

    function propose(Offer calldata offer, uint16 periods, bytes calldata annex, Reviewed calldata reviewed) external payable returns (uint64 id) {
        Amendment memory none;
        _check(keccak256(abi.encode(offer.amendment)) == keccak256(abi.encode(none)) && offer.timing.earlyEnd == 0, OfferFault.Amendment);
        _checkOffer(offer, _isPublic(offer));
        _checkLists(offer);
        _checkArbiter(offer);
        _checkDeposit(offer);
        bytes32 offerHash = _hash(offer);
        Agreement storage self = agreements[offerHash];
        require(self.id == 0, DuplicateOffer(self.id));
        id = ++agreementCount;
        uint256 side = _proposingSide(id, offer, 0);
        if (side == CUSTOMER) _notePurchases(id, offer, reviewed);
        offerHashes[id] = offerHash;
        (self.id, self.phase, self.hasNamedArbiter) = (uint40(id), Phase.Offered, offer.arbiter != address(0));
        (self.offeredBlock, self.billedUntil) = (uint40(block.number), uint40(offer.timing.boundaries[0]));
        (self.supplier, self.customer, self.expiry) = (offer.supplier, offer.customer, uint40(offer.timing.expiry));
        self.maxPeriods = _periodCount(offer);
        if (!_isPublic(offer)) self.hasNarrowHolds = true;
        _checkOpenOffer(self, offer);
        emit Offered(id, offer.supplier, offer.customer, offer);
        _involve(id, offer.supplier);
        _involve(id, offer.customer);
        _announce(id, offer, 0, 0);
        if (annex.length != 0) self.publishedBytes = _publish(id, offer, 0, 0, annex);
        _fund(self, offer, side, periods);
    }

    function fund(Offer calldata offer, uint16 periods) external payable {
        Agreement storage self = _running(offer, offer.timing.noticeSeconds);
        uint8 before = _periods(self);
        uint16 version = self.version;
        _fund(self, offer, _signingSide(self.id, offer), periods);
        require(self.version == version, Superseded(self.version));
        if (self.phase == Phase.Active && _periods(self) != before) _shareWithParties(self, offer);
    }

    function giveNotice(Offer calldata offer) external {
        Agreement storage self = _running(offer, 0);
        uint256 side = _signingSide(self.id, offer);
        uint8 periods = uint8(min(_boundPeriods(offer, block.timestamp + 1), self.maxPeriods));
        _endAfter(self, offer, periods);
        emit NoticeGiven(self.id, _party(offer, side), periods);
    }

    function idOf(bytes32 offerHash) external view returns (uint64) {
        return agreements[offerHash].id;
    }

    function agreementOf(uint64 id) external view returns (AgreementState memory found) {
        Agreement storage self = _byId(id);
        (found.offerHash, found.phase, found.hasNamedArbiter) = (offerHashes[id], self.phase, self.hasNamedArbiter);
        (found.offeredBlock, found.billedUntil, found.version) = (self.offeredBlock, self.billedUntil, self.version);
        (found.publishedBytes, found.periods, found.decided) = (self.publishedBytes, _periods(self), self.decided);
        (found.supplierPeriods, found.customerPeriods, found.maxPeriods) = (self.supplierPeriods, self.customerPeriods, self.maxPeriods);
        (found.supplierBalance, found.customerBalance) = (self.purses[SUPPLIER].balance, self.purses[CUSTOMER].balance);
        (found.supplier, found.customer, found.expiry) = (self.supplier, self.customer, self.expiry);
        (found.notes, found.notedBlock) = (self.notes, self.notedBlock);
    }

    function versionOf(uint64 id, uint16 version) external view returns (bytes32 offerHash, uint64 proposedBlock) {
        Agreement storage self = _byId(id);
        if (version == 0) return (offerHashes[id], self.offeredBlock);
        return (self.versions[version].offerHash, self.versions[version].proposedBlock);
    }

    /// @dev A review objects to paying twice for a device, but it cannot see a signature that is not in a block yet. Only signatures for the
    /// customer lengthen the search.
    function _notePurchases(uint64 id, Offer calldata offer, Reviewed calldata reviewed) internal {
        for (uint256 i = 0; i < reviewed.claims.length; i++) {
            mapping(uint256 => Purchase) storage known = purchases[offer.customer][reviewed.claims[i].topic];
            Purchase memory latest = known[0];
            Purchase memory next = Purchase({
                id: uint40(id),
                signedBlock: uint40(block.number),
                start: uint40(offer.timing.boundaries[0]),
                end: uint40(_boundary(offer, offer.timing.boundaries.length - 1)),
                group: reviewed.claims[i].group,
                previous: latest.previous
            });
            for (Purchase memory unseen = latest; unseen.signedBlock > reviewed.blockNumber; unseen = known[unseen.previous]) {
                require(_haveSameGroup(next, unseen) || unseen.end <= next.start || next.end <= unseen.start, OutdatedReview(unseen.id));
                if (unseen.previous == 0) break;
            }

            // Without merging, each of a thousand offers that are signed at once would have to pass all the others.
            if (_haveSameGroup(next, latest)) {
                next.start = uint40(min(next.start, latest.start));
                next.end = uint40(Math.max(next.end, latest.end));
            } else if (latest.id != 0) {
                known[++next.previous] = latest;
            }
            known[0] = next;
        }
    }

    function _haveSameGroup(Purchase memory one, Purchase memory other) private pure returns (bool) {
        return one.group != 0 && one.group == other.group;
    }

    function _publishOffer(Offer calldata offer, uint32 offset, bytes calldata part) internal {
        Agreement storage self = _inPhase(offer, Phase.Offered);
        _proposingSide(self.id, offer, 0);
        self.publishedBytes = _publish(self.id, offer, self.publishedBytes, offset, part);
    }

    function _acceptOffer(Offer calldata offer, uint16 periods, Reviewed calldata reviewed) internal {
        Agreement storage self = _find(offer);
        uint256 side = _signingSide(self.id, offer);
        _checkOpenOffer(self, offer);
        require(_funded(self, side) == 0, WrongRole(msg.sender));
        require(self.publishedBytes == offer.annexBytes, AnnexMismatch(self.publishedBytes, offer.annexBytes));
        if (side == CUSTOMER) _notePurchases(self.id, offer, reviewed);
        _fund(self, offer, side, periods);
        _start(self, offer);
    }

    function _consentToOffer(Offer calldata offer) internal {
        Agreement storage self = _find(offer);
        self.consents |= _rolesOfCaller(offer);
        emit Consented(self.id, msg.sender);
        _start(self, offer);
    }

    function _declineOffer(Offer calldata offer) internal {
        Agreement storage self = _inPhase(offer, Phase.Offered);
        address account = block.timestamp <= offer.timing.expiry ? _party(offer, _signingSide(self.id, offer)) : msg.sender;
        _releaseAll(self, offer);
        _setPhase(self, Phase.Canceled);
        emit Declined(self.id, _hash(offer), account);
    }

    /// @dev Puts a first offer in force, or returns an account that it still waits for.
    function _start(Agreement storage self, Offer calldata offer) internal returns (address missing) {
        _checkOpenOffer(self, offer);
        address[] memory accounts = _awaitedByOffer(self, offer);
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
        _setPhase(self, Phase.Ended);
    }

    /// @dev Lets the arbiter read the time that the first undecided period bills, or ends that.
    function _shareWithArbiter(Agreement storage self, Offer calldata offer, bool isShared) internal {
        address[] memory readers = new address[](isShared ? 1 : 0);
        if (isShared) readers[0] = offer.arbiter;
        _setHolds(self, offer, 2 * uint256(self.id) + 1, self.billedUntil, _boundary(offer, self.decided + 1), readers);
    }

    /// @dev Lets the parties read the periods that both have funded.
    function _shareWithParties(Agreement storage self, Offer calldata offer) internal {
        address[] memory readers = new address[](2);
        (readers[SUPPLIER], readers[CUSTOMER]) = (offer.supplier, offer.customer);
        _setHolds(self, offer, 2 * uint256(self.id), offer.timing.boundaries[0], _boundary(offer, _periods(self)), readers);
    }

    function _setHolds(Agreement storage self, Offer calldata offer, uint256 holdId, uint64 start, uint64 end, address[] memory readers) private {
        if (self.hasNarrowHolds) holdId |= uint256(offer.timing.marginSeconds) << HOLD_MARGIN_SHIFT;
        for (uint256 i = 0; i < offer.streams.length; i++) {
            SharedStream calldata shared = offer.streams[i];
            (uint64 from, uint64 to) = _sharedSpan(offer, i, start, end);
            if (self.hasNarrowHolds) {
                // The readings outside the funded periods can be those of another tenant.
                uint64 last = _boundary(offer, _periods(self));
                from = uint64(Math.max(from, Math.max(offer.timing.boundaries[0], shared.from)));
                to = uint64(min(to, (shared.until == 0 ? last : min(last, shared.until)) + 1));
            }
            SETTLEMENT.setHold(holdId, shared.stream, shared.device, from, to, readers);
        }
    }

    /// @dev Returns the part of a time that a stream shares, with the margins. `to` is the first second after it, and not after `from` if there is none.
    function _sharedSpan(Offer calldata offer, uint256 index, uint64 start, uint64 end) internal pure returns (uint64 from, uint64 to) {
        SharedStream calldata shared = offer.streams[index];
        from = uint64(excess(Math.max(start, shared.from), offer.timing.marginSeconds));
        to = uint64(shared.until == 0 ? end : min(end, shared.until)) + offer.timing.marginSeconds + 1;
    }

    function _setPhase(Agreement storage self, Phase phase) private {
        self.phase = phase;
        emit PhaseChanged(self.id, phase);
    }

    /// @dev Every part but the last has a least size, which bounds the logs that a reader must fetch.
    function _publish(uint64 id, Offer calldata offer, uint24 published, uint32 offset, bytes calldata part) internal returns (uint24) {
        uint256 end = offset + part.length;
        bool fits = end < offer.annexBytes ? part.length >= PART_BYTES_MIN : end == offer.annexBytes && part.length != 0;
        require(offset == published && fits, AnnexMismatch(published, offer.annexBytes));
        emit AnnexPublished(id, _hash(offer), offset, part);
        return uint24(end);
    }

    /// @dev Names the neutral accounts, the things, and the payees and streams from these indexes on.
    function _announce(uint64 id, Offer calldata offer, uint256 firstPayee, uint256 firstStream) internal {
        _involve(id, offer.arbiter);
        if (offer.referee != address(0)) _involve(id, offer.referee);
        for (uint256 i = firstPayee; i < offer.payees.length; i++) if (offer.payees[i] != offer.supplier) _involve(id, offer.payees[i]);
        for (uint256 i = 0; i < offer.things.length; i++) emit Involved(id, offer.things[i]);
        for (uint256 i = firstStream; i < offer.streams.length; i++) {
            emit Involved(id, offer.streams[i].stream);
            _involve(id, _stream(offer.streams[i].stream).owner);
        }
    }

    function _involve(uint64 id, address account) private {
        emit Involved(id, bytes32(uint256(uint160(account))));
    }

    /// @dev Checks what first offers and amendments have in common.
    function _checkOffer(Offer calldata offer, bool publishesAnnex) internal view {
        _checkAccounts(offer);
        _checkTerms(offer, publishesAnnex);
        _checkTiming(offer.timing);
        _checkMoney(offer);
    }

    function _checkAccounts(Offer calldata offer) private pure {
        _check(offer.supplier != offer.customer && !_isParty(offer, address(0)) && _isParty(offer, offer.proposer), OfferFault.Parties);
        _check(_isCount(offer.payees.length, PAYEES_MAX), OfferFault.Payees);
        for (uint256 i = 0; i < offer.payees.length; i++) _check(offer.payees[i] != address(0), OfferFault.Payees);
        _check(!_isParty(offer, offer.arbiter) && !_isParty(offer, offer.referee), OfferFault.Neutrality);
    }

    function _checkArbiter(Offer calldata offer) internal view {
        if (_isPublic(offer)) return;
        (, bool isActive) = GOVERNANCE.memberOf(offer.arbiter);
        _check(isActive && offer.arbiter != address(0), OfferFault.Arbiter);
    }

    function _checkTerms(Offer calldata offer, bool publishesAnnex) private view {
        // The code of an account that delegates (EIP-7702) can change, and starts with a byte that no contract can have.
        bytes memory code = offer.terms.code;
        _check(code.length != 0 && code[0] != 0xef && offer.terms.codehash == offer.termsHash, OfferFault.Terms);
        bool hasSize = publishesAnnex ? _isCount(offer.annexBytes, ANNEX_BYTES_MAX) : offer.annexBytes == 0;
        _check(hasSize && _isCount(offer.itemCount, ITEMS_MAX), OfferFault.Annex);
        SharedStream[] calldata streams = offer.streams;
        _check(offer.things.length <= THINGS_MAX && streams.length <= STREAMS_MAX, OfferFault.Streams);
        for (uint256 i = 0; i < streams.length; i++) {
            for (uint256 j = 0; j < i; j++) _check(streams[i].stream != streams[j].stream || streams[i].device != streams[j].device, OfferFault.Streams);
        }
    }

    /// @dev An owner must be able to read what it consents to. Only a hold with a margin takes a list, and only one for each stream.
    function _checkLists(Offer calldata offer) internal view {
        SharedStream[] calldata streams = offer.streams;
        for (uint256 i = 0; i < streams.length; i++) {
            (bytes32 stream, bytes32 list) = (streams[i].stream, streams[i].device);
            if (!_isList(list)) continue;
            _check(offer.timing.marginSeconds != 0 && SETTLEMENT.coversDevices(stream, list, list), OfferFault.DeviceList);
            for (uint256 j = 0; j < i; j++) _check(streams[j].stream != stream || !_isList(streams[j].device), OfferFault.DeviceList);
        }
    }

    function _checkTiming(Timing calldata timing) private view {
        uint64[] calldata times = timing.boundaries;
        _check(_isCount(excess(times.length, 1), PERIODS_MAX), OfferFault.Boundaries);
        for (uint256 i = 1; i < times.length; i++) _check(times[i - 1] < times[i] && times[i] <= TIME_MAX, OfferFault.Boundaries);
        _check(timing.earlyEnd == 0 || (timing.earlyEnd >= times[0] && timing.earlyEnd <= times[times.length - 1]), OfferFault.Boundaries);
        _check(_isCount(timing.waitingSeconds, DURATION_MAX) && _isCount(timing.responseSeconds, DURATION_MAX), OfferFault.Durations);
        _check(_isCount(timing.rulingSeconds, DURATION_MAX) && timing.marginSeconds <= DURATION_MAX, OfferFault.Durations);
        _check(timing.noticeSeconds <= DURATION_MAX && timing.correctionSeconds <= DURATION_MAX, OfferFault.Durations);
        _check(timing.expiry <= block.timestamp + OFFER_DURATION_MAX, OfferFault.Durations);
        // This reverts on a chain without the Things precompile, where no deadline could ever free the funds.
        _hasPassed(1);
    }

    function _checkMoney(Offer calldata offer) private view {
        Money calldata money = offer.money;
        _check(money.token == address(0) || (_isEscrow(offer) && money.token.code.length != 0), OfferFault.Currency);
        uint256 limits = money.maxCharge | money.maxCredit;
        _check(limits | money.arbitrationDeposit <= AMOUNT_MAX, OfferFault.Amounts);
        _check(!offer.isConfidential || (!_isEscrow(offer) && limits == 0), OfferFault.Confidential);
    }

    function _checkDeposit(Offer calldata offer) internal view {
        uint256 least = (DISPUTE_GAS + PAYEE_GAS * offer.payees.length + READING_GAS * offer.maxReadings) * block.basefee;
        if (offer.arbiter == address(0)) least *= _validators().length;
        require(offer.money.arbitrationDeposit >= least, DepositTooLow(least));
    }

    function _checkOpenOffer(Agreement storage self, Offer calldata offer) private view {
        require(self.phase == Phase.Offered, WrongPhase(self.phase));
        require(block.timestamp <= offer.timing.expiry, OfferExpired(offer.timing.expiry));
    }

    function _awaitedByOffer(Agreement storage self, Offer calldata offer) internal view returns (address[] memory) {
        // A party consents for its own streams by accepting.
        uint40 consents = self.consents | _rolesOf(offer, offer.supplier) | _rolesOf(offer, offer.customer);
        return _awaited(offer, [self.supplierPeriods != 0, self.customerPeriods != 0], consents);
    }

    /// @dev Returns the parties that have not accepted, and then the accounts that have neither consented nor a policy.
    function _awaited(Offer calldata offer, bool[2] memory hasAccepted, uint40 consents) internal view returns (address[] memory accounts) {
        accounts = new address[](2 + FIRST_OWNER + offer.streams.length);
        uint256 count = 0;
        for (uint256 side = 0; side < 2; side++) if (!hasAccepted[side]) accounts[count++] = _party(offer, side);
        for (uint256 i = 0; i < FIRST_OWNER + offer.streams.length; i++) {
            if (consents & (1 << i) != 0) continue;
            (address account, uint8 role) = _neutral(offer, i);
            if (account != address(0) && !_hasPolicy(offer, account, role)) accounts[count++] = account;
        }
        assembly ("memory-safe") { mstore(accounts, count) }
    }

    function _rolesOfCaller(Offer calldata offer) internal view returns (uint40 roles) {
        roles = _rolesOf(offer, msg.sender);
        require(roles != 0, WrongRole(msg.sender));
    }

    /// @dev Returns the consents that an account can give.
    function _rolesOf(Offer calldata offer, address account) internal view returns (uint40 roles) {
        for (uint256 i = 0; i < FIRST_OWNER + offer.streams.length; i++) {
            (address neutral,) = _neutral(offer, i);
            if (neutral == account) roles |= uint40(1 << i);
        }
    }

    /// @dev Returns the account and the role of one bit in a set of consents.
    function _neutral(Offer calldata offer, uint256 bit) private view returns (address, uint8) {
        if (bit == ARBITER) return (offer.arbiter, ROLE_ARBITER);
        if (bit == REFEREE) return (offer.referee, ROLE_REFEREE);
        return (_stream(offer.streams[bit - FIRST_OWNER].stream).owner, ROLE_OWNER);
    }

    function _hasPolicy(Offer calldata offer, address account, uint8 role) private view returns (bool) {
        return policyOf[account][offer.supplier] & policyOf[account][offer.customer] & role != 0;
    }

    /// @dev Returns an agreement whose last period ends after a notice. After its end, statements rely on which period is the last.
    function _running(Offer calldata offer, uint256 noticeSeconds) private view returns (Agreement storage self) {
        self = _inPhase(offer, Phase.Active);
        uint64 end = uint64(excess(_boundary(offer, _periods(self)), noticeSeconds));
        require(block.timestamp < end, LastPeriodOver(end));
    }

    function _inPhase(Offer calldata offer, Phase phase) internal view returns (Agreement storage self) {
        self = _find(offer);
        require(self.phase == phase, WrongPhase(self.phase));
    }

    /// @dev Returns the agreement in which an offer is in force or is the first one, or an empty agreement.
    function _find(Offer calldata offer) internal view returns (Agreement storage self) {
        bytes32 offerHash = _hash(offer);
        if (offer.amendment.agreement == 0) {
            self = agreements[offerHash];
            require(self.version == 0, Superseded(self.version));
        } else {
            self = _byId(offer.amendment.agreement);
            require(self.versions[self.version].offerHash == offerHash, Superseded(self.version));
        }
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

    function _hash(Offer calldata offer) internal pure returns (bytes32) {
        return keccak256(abi.encode(offer));
    }

    function _isPublic(Offer calldata offer) internal pure returns (bool) {
        return offer.streams.length == 0 && !offer.isConfidential;
    }

    function _isList(bytes32 device) internal pure returns (bool) {
        return bytes6(device) == LIST_PREFIX;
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
