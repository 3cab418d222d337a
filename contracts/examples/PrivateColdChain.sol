// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "../IPrivateStreams.sol";
import {IThings} from "../IThings.sol";
import {PrivateTriggerClient} from "../PrivateTriggerClient.sol";

/// @title An escrow for one refrigerated shipment whose readings are private
/// @notice The retailer pays the carrier, less a penalty for the time above a temperature limit. The chain learns for how long
/// the goods were too warm, but no temperature.
///
///     Draft ──offer──► Offered ──fund──► Funded ──settle──► Closed
///                                           └──────settle──► Disputed ──award or split──► Closed
///
/// Each rule removes a way to cheat:
/// - A slot without an established reading counts as too warm, so the carrier gains nothing by withholding data.
/// - If one party's node does not endorse, the other party discloses the readings in question during the grace period.
/// - A batch that is committed too late for a dispute, or was erased before the approval, covers no slot by disclosure.
/// - Each overdue commitment costs a penalty, because the retailer cannot follow the trip while the gateway is down.
/// - After a dispute, the retailer may have been unable to prove a breach. The carrier's share is then held for the arbiter.
///   A dispute never raises that share, so the carrier gains nothing from one. The retailer gains from an unfounded one only
///   if the arbiter agrees or fails to decide in time.
///
/// The carrier's gateway attests the readings, so the retailer still trusts it to commit what the device has sent.
/// The arbiter should deploy the contract, because on a chain with permissions, its creator's member can stop its triggers.
/// Firings and notices never transfer funds. Each party collects its share with `withdraw`.
contract PrivateColdChain is PrivateTriggerClient {
    enum Phase { Draft, Offered, Funded, Disputed, Closed }

    /// @notice The reason for InvalidAgreement.
    enum AgreementFault {
        /// The retailer, the carrier and the arbiter must be three different, nonzero accounts.
        Parties,
        /// The endTime must be in the future, and a whole number of intervals after a nonzero startTime.
        Period,
        /// The gracePeriod must be at least twice responseSeconds, and commitSeconds and arbitrationPeriod must not be zero.
        Deadlines
    }

    /// @notice The agreement. Times are in Unix seconds, durations in seconds, and amounts in wei.
    struct Agreement {
        address retailer;
        address carrier;
        address arbiter;
        uint32 retailerMember;      // The ID of the member whose nodes read the device for the retailer.
        uint256 price;
        bytes32 stream;             // The carrier's private stream.
        bytes32 device;             // The tag of the device that travels with the goods, or zero if the stream is one thing.
        bytes32 mappingId;          // Only its readings about the device itself count.
        bytes32 model;
        bytes32 property;
        int256 limit;               // The highest allowed temperature, in units of 10**exponent.
        int8 exponent;
        uint64 startTime;
        uint64 endTime;
        uint32 interval;            // The length of a slot. Each slot needs at least one reading.
        uint32 allowedGap;          // The total time without readings that is free.
        uint32 allowedExposure;     // The total time above the limit that is free.
        uint128 penaltyPerSecond;
        uint32 commitSeconds;       // The longest allowed time between two commitments or heartbeats.
        uint128 overduePenalty;     // The penalty each time that it is exceeded.
        uint32 responseSeconds;     // The time that the carrier has to deliver a challenged batch. It must be longer
                                    // than the retailer's node waits before a challenge.
        uint32 gracePeriod;         // The time after endTime for endorsements, disclosures and disputes.
        uint32 arbitrationPeriod;
    }

    Agreement private _agreement;
    Phase public phase;
    /// @notice The private trigger, which the carrier must approve.
    uint256 public exposureTrigger;
    uint256 public overdueTrigger;
    /// @notice The number of overdue commitments.
    uint64 public overdueCount;
    /// @notice The amount that is held for the arbiter, and the last time at which it can decide.
    uint256 public held;
    uint64 public arbitrationDeadline;
    /// @notice The amount that an account can withdraw.
    mapping(address account => uint256) public credit;

    event Offered(uint256 exposureTrigger);
    event Funded();
    /// @notice Emitted once, when the established time above the limit exceeds the allowance.
    event TooWarm(uint64 exposedSeconds);
    event CommitmentOverdue(uint64 timeMs);
    event BatchDisputed(uint64 batch);
    event Assessed(uint64 exposedSeconds, uint64 gapSeconds, uint64 overdueCount, uint256 penalty);
    event HeldForArbiter(uint256 value, uint64 deadline);
    event Closed(uint256 carrierShare, uint256 retailerShare);
    event Withdrawn(address indexed account, address to, uint256 value);

    /// @notice The agreement is invalid. {fault}.
    error InvalidAgreement(AgreementFault fault);
    /// @notice Account {caller} may not call this function.
    error NotAllowed(address caller);
    /// @notice This is not possible while the phase is {phase}.
    error WrongPhase(Phase phase);
    /// @notice The stream's owner must give this contract a binding grant that lasts until {until}.
    error BindingGrantRequired(uint64 until);
    /// @notice The stream's owner must approve trigger {triggerId} first.
    error ApprovalRequired(uint256 triggerId);
    /// @notice The amount does not fit {expected} wei.
    error WrongAmount(uint256 expected);
    /// @notice This is not possible before {time}.
    error TooEarly(uint64 time);
    /// @notice This is not possible after {time}.
    error TooLate(uint64 time);
    /// @notice Account {to} rejected the payment; withdraw to another account.
    error PaymentFailed(address to);

    modifier onlyIn(Phase expected) {
        if (phase != expected) revert WrongPhase(phase);
        _;
    }

    modifier onlyParties() {
        if (msg.sender != _agreement.retailer && msg.sender != _agreement.carrier) revert NotAllowed(msg.sender);
        _;
    }

    constructor(Agreement memory a) {
        if (
            a.retailer == address(0) || a.carrier == address(0) || a.arbiter == address(0) || a.retailer == a.carrier
                || a.arbiter == a.retailer || a.arbiter == a.carrier
        ) revert InvalidAgreement(AgreementFault.Parties);
        if (
            a.startTime == 0 || a.endTime <= a.startTime || a.endTime <= block.timestamp || a.interval == 0
                || (a.endTime - a.startTime) % a.interval != 0
        ) revert InvalidAgreement(AgreementFault.Period);
        // The retailer needs time to miss the last batch, to challenge it, and to wait for the response.
        if (a.gracePeriod / 2 < a.responseSeconds || a.commitSeconds == 0 || a.arbitrationPeriod == 0) {
            revert InvalidAgreement(AgreementFault.Deadlines);
        }
        _agreement = a;
    }

    function agreement() external view returns (Agreement memory) {
        return _agreement;
    }

    /// @notice Returns the end of the grace period. The private trigger expires then, so that no fact can be added.
    function settlementTime() public view returns (uint64) {
        return _agreement.endTime + _agreement.gracePeriod;
    }

    /// @notice Lets the carrier accept the agreement and create the triggers. The value sent pays for them, and `withdraw`
    /// returns what is left of it. The binding grant keeps the carrier from deleting the trigger for overdue commitments.
    function offer() external payable onlyIn(Phase.Draft) {
        Agreement storage a = _agreement;
        if (msg.sender != a.carrier) revert NotAllowed(msg.sender);
        if (TRIGGERS.boundUntil(a.stream, address(this)) < settlementTime()) revert BindingGrantRequired(settlementTime());
        phase = Phase.Offered;

        Condition memory tooWarm = Condition(a.model, a.property, IThings.Comparison.Greater, a.limit, a.exponent);
        IThings.Trigger memory trigger = _exposureTrigger(a.stream, tooWarm, a.startTime, a.endTime, a.interval);
        (trigger.mappingId, trigger.duration) = (a.mappingId, uint64(a.allowedExposure) + 1);
        IPrivateStreams.Terms memory terms = IPrivateStreams.Terms(a.device, a.retailerMember, settlementTime(), a.responseSeconds);
        exposureTrigger = _createPrivateTrigger(trigger, terms, msg.value);

        trigger = _overdueCommitmentTrigger(a.stream, a.commitSeconds);
        (trigger.startTime, trigger.endTime) = (a.startTime, a.endTime);
        overdueTrigger = _createTrigger(trigger, 0);
        emit Offered(exposureTrigger);
    }

    /// @notice Lets the retailer accept the agreement by paying the price into the escrow. The carrier's approval guarantees
    /// that the retailer's member can read the device until the settlement.
    function fund() external payable onlyIn(Phase.Offered) {
        if (msg.sender != _agreement.retailer) revert NotAllowed(msg.sender);
        if (msg.value != _agreement.price) revert WrongAmount(_agreement.price);
        if (block.timestamp >= _agreement.endTime) revert TooLate(_agreement.endTime - 1);
        if (!_isApproved(exposureTrigger)) revert ApprovalRequired(exposureTrigger);
        phase = Phase.Funded;
        emit Funded();
    }

    /// @notice Ends the agreement before it is funded. Either party can call this.
    function abandon() external onlyParties {
        if (phase != Phase.Draft && phase != Phase.Offered) revert WrongPhase(phase);
        _stopMonitoring();
        _close(0, 0);
    }

    /// @notice Returns the penalty for the whole trip, from the facts that are established now.
    /// @return exposedSeconds The time above the limit.
    /// @return gapSeconds The time without established readings, including the slots that are still to come.
    /// @return penalty The penalty in wei, which is at most the price.
    function assessment() public view onlyIn(Phase.Funded) returns (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty) {
        Agreement storage a = _agreement;
        uint64 coveredSeconds;
        bytes32 device = a.device == 0 ? a.stream : a.device;
        (exposedSeconds, coveredSeconds,) = TRIGGERS.exposureOf(exposureTrigger, device, device, a.startTime, a.endTime);
        gapSeconds = a.endTime - a.startTime - coveredSeconds;
        penalty = _excess(exposedSeconds + _excess(gapSeconds, a.allowedGap), a.allowedExposure) * a.penaltyPerSecond;
        penalty += uint256(overdueCount) * a.overduePenalty;
        if (penalty > a.price) penalty = a.price;
    }

    /// @notice Divides the escrow, or holds the carrier's share if there was a dispute. The expiry of the private trigger
    /// does this. If that fails, any account can call this.
    function settle() public onlyIn(Phase.Funded) {
        if (block.timestamp < settlementTime()) revert TooEarly(settlementTime());
        (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty) = assessment();
        emit Assessed(exposedSeconds, gapSeconds, overdueCount, penalty);
        uint256 carrierShare = _agreement.price - penalty;
        bool isDisputed = carrierShare != 0 && _isDisputed(exposureTrigger);
        _stopMonitoring();
        if (!isDisputed) return _close(carrierShare, penalty);
        (phase, held, arbitrationDeadline) = (Phase.Disputed, carrierShare, uint64(block.timestamp) + _agreement.arbitrationPeriod);
        emit HeldForArbiter(held, arbitrationDeadline);
    }

    /// @notice Lets the arbiter give `carrierShare` of the held amount to the carrier, and the rest to the retailer. The
    /// carrier can show it the disputed batch, which it checks against the root on chain.
    function award(uint256 carrierShare) external onlyIn(Phase.Disputed) {
        if (msg.sender != _agreement.arbiter) revert NotAllowed(msg.sender);
        if (block.timestamp > arbitrationDeadline) revert TooLate(arbitrationDeadline);
        if (carrierShare > held) revert WrongAmount(held);
        _close(carrierShare, _agreement.price - carrierShare);
    }

    /// @notice Divides the held amount evenly if the arbiter has not decided in time. Any account can call this.
    function split() external onlyIn(Phase.Disputed) {
        if (block.timestamp <= arbitrationDeadline) revert TooEarly(arbitrationDeadline + 1);
        _close(held / 2, _agreement.price - held / 2);
    }

    /// @notice Sends the caller's share to `to`. The carrier also receives the unused funds of the triggers.
    function withdraw(address to) external onlyParties onlyIn(Phase.Closed) {
        uint256 value = credit[msg.sender];
        credit[msg.sender] = 0;
        emit Withdrawn(msg.sender, to, value);
        if (msg.sender == _agreement.carrier) _withdrawTriggerFunds(to);
        (bool paid,) = to.call{value: value}("");
        if (!paid) revert PaymentFailed(to);
    }

    function _onFiring(uint256 triggerId, IThings.Firing calldata firing) internal override {
        if (triggerId == exposureTrigger) emit TooWarm(uint64(uint256(firing.value)));
        else if (firing.kind == IThings.FiringKind.Triggered) _countOverdue(firing.timeMs);
    }

    function _onDispute(uint256, uint64 batch) internal override {
        emit BatchDisputed(batch);
    }

    /// @dev The carrier pays for the triggers. If it lets the one for overdue commitments run out of funds, that counts as an
    /// overdue commitment for each period that is left. The private trigger's facts do not depend on its funds.
    function _onOtherNotice(uint256 triggerId, IThings.Firing calldata notice) internal override {
        if (triggerId == exposureTrigger) {
            if (notice.kind == IThings.FiringKind.Ended && phase == Phase.Funded && block.timestamp >= settlementTime()) settle();
        } else if (notice.kind == IThings.FiringKind.Suspended && uint256(notice.value) == uint8(IThings.SuspensionReason.Underfunded)) {
            Agreement storage a = _agreement;
            uint64 time = notice.timeMs / 1000 > a.startTime ? notice.timeMs / 1000 : a.startTime;
            if (time >= a.endTime) return;
            overdueCount += (a.endTime - time) / a.commitSeconds;
            _countOverdue(notice.timeMs);
            _deleteTrigger(triggerId);
        }
    }

    function _countOverdue(uint64 timeMs) private {
        overdueCount++;
        emit CommitmentOverdue(timeMs);
    }

    function _stopMonitoring() private {
        _deleteTrigger(exposureTrigger);
        _deleteTrigger(overdueTrigger);
        // There may be nothing to release: the grant can be missing, or released after its expiry.
        try TRIGGERS.releaseBinding(_agreement.stream, address(this)) {} catch {}
    }

    function _close(uint256 carrierShare, uint256 retailerShare) private {
        (phase, held) = (Phase.Closed, 0);
        (credit[_agreement.carrier], credit[_agreement.retailer]) = (carrierShare, retailerShare);
        emit Closed(carrierShare, retailerShare);
    }

    function _excess(uint256 amount, uint256 allowance) private pure returns (uint256) {
        return amount > allowance ? amount - allowance : 0;
    }
}
