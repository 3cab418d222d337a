// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {TriggerClient} from "../TriggerClient.sol";

/// @title An escrow for one refrigerated shipment
/// @notice The shipper pays the carrier on arrival, less a penalty for the time above a temperature limit. Time without
/// readings counts as time above the limit, so the carrier gains nothing by withholding data. The penalty does not depend
/// on the order or the batching of the readings. See docs/how-to/cold-chain.md.
///
///     Draft ──offer──► Offered ──fund──► Funded ──settle, or agree on a cancellation──► Closed
///
/// The carrier's binding grant freezes the tracker's key, gateways and description. The shipper must inspect them after
/// `offer` and before `fund`. The carrier pays for the triggers, because the carrier loses if they stop.
///
/// Firings and notices never transfer funds. Each party collects its share with `withdraw`.
contract ColdChain is TriggerClient {
    enum Phase { Draft, Offered, Funded, Closed }

    /// @notice The reason for InvalidTerms.
    enum TermsFault {
        /// The shipper and the carrier must be two different, nonzero accounts.
        Parties,
        /// The mappingId, subject, model and property of both sources must be set.
        Source,
        /// The minTrustLevel must be Gateway or higher.
        TrustLevel,
        /// The deadline must be in the future, and a whole number of intervals after startTime.
        Period,
        /// The destination must be one position with a radius, or at least three positions without one.
        Destination
    }

    /// @notice The readings that count. Others are ignored, even if the tracker sends them.
    /// @param subject The asset that the readings describe. For most mappings, this is the tracker itself.
    struct Source {
        bytes32 mappingId;
        bytes32 subject;
        bytes32 model;
        bytes32 property;
    }

    /// @notice The agreement. Times are in Unix seconds, durations in seconds, and amounts in wei.
    struct Terms {
        address shipper;
        address carrier;
        uint256 price;
        bytes32 tracker;            // The thing that travels with the goods.
        IThings.TrustLevel minTrustLevel;
        Source temperature;
        Source position;
        int256 limit;               // The highest allowed temperature, in units of 10**exponent.
        int8 exponent;
        int256[] destination;       // The center of a circle, or 3 to 16 vertices of a polygon, packed as in ISemantics.
        uint32 radiusMeters;        // The radius of the circle. It is zero for a polygon.
        uint64 startTime;
        uint64 deadline;            // The shipper is refunded in full unless the tracker arrives before this time.
        uint32 interval;            // The length of a slot. Each slot needs at least one reading.
        uint32 allowedGap;          // The total time without readings that is free.
        uint32 allowedExposure;     // The total time above the limit that is free.
        uint128 penaltyPerSecond;
        uint32 gracePeriod;         // The time for stored readings to reach the chain, after the arrival or the deadline.
        uint32 silenceWarning;      // The time without a temperature after which Silent is emitted. Zero disables it.
    }

    /// @notice The time for which the binding grant must outlast the last grace period. If the automatic settlement fails,
    /// the shipper has this long to call `settle` before the carrier can reconfigure the tracker.
    uint64 public constant BINDING_MARGIN = 30 days;

    /// @dev The distance from the destination at which a tracker counts as having left it.
    uint32 private constant HYSTERESIS_METERS = 100;

    Terms private _terms;
    Phase public phase;
    /// @notice The earliest reported time at the destination, or zero.
    uint64 public arrivalTime;
    /// @notice The time from which the agreement can be settled.
    uint64 public settlementTime;
    uint256 public exposureTrigger;
    uint256 public arrivalTrigger;
    uint256 public warningTrigger;
    uint256 public silenceTrigger;
    uint256 public settlementTrigger;
    /// @notice The amount that an account can withdraw.
    mapping(address account => uint256) public credit;

    struct Proposal { bool open; uint256 carrierShare; }
    /// @notice Each party's proposal to cancel the agreement.
    mapping(address party => Proposal) public proposalOf;

    event Offered();
    event Funded();
    /// @notice Emitted again if stored readings show an earlier arrival.
    event Arrived(uint64 arrivalTime, uint64 settlementTime);
    /// @notice Emitted at the start of each excursion. The temperature is `value * 10**exponent`.
    event TooWarm(uint64 timeMs, int256 value, int8 exponent);
    event Silent(uint64 timeMs);
    event ReportingAgain(uint64 timeMs);
    /// @notice Emitted for every notice. After a Suspended notice, call `resume`.
    event MonitoringNotice(uint256 indexed triggerId, IThings.FiringKind kind, int256 value);
    event CancellationProposed(address indexed party, uint256 carrierShare);
    event CancellationRetracted(address indexed party);
    /// @notice Emitted when an arrival is settled, with the times from which the penalty was computed.
    event Assessed(uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty);
    event Closed(uint256 carrierShare, uint256 shipperShare);
    event Withdrawn(address indexed account, address to, uint256 value);

    /// @notice The terms are invalid. {fault}.
    error InvalidTerms(TermsFault fault);
    /// @notice Account {caller} may not call this function.
    error NotAllowed(address caller);
    /// @notice This is not possible while the phase is {phase}.
    error WrongPhase(Phase phase);
    /// @notice The tracker's owner must give this contract a binding grant that lasts until {until}.
    error BindingGrantRequired(uint64 until);
    /// @notice The amount does not fit the price of {price} wei.
    error WrongAmount(uint256 price);
    /// @notice The agreement cannot be settled before {settlementTime}.
    error TooEarly(uint64 settlementTime);
    /// @notice Account {to} rejected the payment; withdraw to another account.
    error PaymentFailed(address to);

    modifier onlyIn(Phase expected) {
        if (phase != expected) revert WrongPhase(phase);
        _;
    }

    modifier onlyParties() {
        if (msg.sender != _terms.shipper && msg.sender != _terms.carrier) revert NotAllowed(msg.sender);
        _;
    }

    constructor(Terms memory terms_) {
        if (terms_.shipper == address(0) || terms_.carrier == address(0) || terms_.shipper == terms_.carrier) {
            revert InvalidTerms(TermsFault.Parties);
        }
        if (!_isPinned(terms_.temperature) || !_isPinned(terms_.position)) revert InvalidTerms(TermsFault.Source);
        if (terms_.minTrustLevel == IThings.TrustLevel.None) revert InvalidTerms(TermsFault.TrustLevel);
        if (
            terms_.startTime == 0 || terms_.deadline <= terms_.startTime || terms_.deadline <= block.timestamp
                || terms_.interval == 0 || (terms_.deadline - terms_.startTime) % terms_.interval != 0
        ) revert InvalidTerms(TermsFault.Period);
        uint256 points = terms_.destination.length;
        if (terms_.radiusMeters == 0 ? points < 3 : points != 1) revert InvalidTerms(TermsFault.Destination);
        _terms = terms_;
        settlementTime = terms_.deadline + terms_.gracePeriod;
    }

    function terms() external view returns (Terms memory) {
        return _terms;
    }

    /// @notice Returns the earliest expiry of the binding grant that `offer` accepts.
    function requiredBinding() public view returns (uint64) {
        return _terms.deadline + _terms.gracePeriod + BINDING_MARGIN;
    }

    /// @notice Lets the carrier accept the terms and start the monitoring. The value sent pays for the triggers, and
    /// `withdraw` returns what is left of it. Readings that reached the chain before this call do not count.
    function offer() external payable onlyIn(Phase.Draft) {
        Terms storage agreed = _terms;
        if (msg.sender != agreed.carrier) revert NotAllowed(msg.sender);
        if (TRIGGERS.boundUntil(agreed.tracker, address(this)) < requiredBinding()) revert BindingGrantRequired(requiredBinding());
        phase = Phase.Offered;

        Condition memory tooWarm;
        (tooWarm.comparison, tooWarm.threshold, tooWarm.exponent) = (IThings.Comparison.Greater, agreed.limit, agreed.exponent);
        IThings.Trigger memory trigger = _exposureTrigger(agreed.tracker, tooWarm, agreed.startTime, agreed.deadline, agreed.interval);
        exposureTrigger = _createTrigger(_pin(trigger, agreed.temperature), msg.value);

        trigger = _thresholdTrigger(agreed.tracker, tooWarm);
        trigger.startTime = agreed.startTime;
        warningTrigger = _createTrigger(_pin(trigger, agreed.temperature), 0);

        trigger = _polygonTrigger(agreed.tracker, agreed.destination);
        trigger.radiusMeters = agreed.radiusMeters;
        // Leaving is of no interest. The hysteresis keeps a tracker near the boundary from causing a firing for each position.
        (trigger.startTime, trigger.hysteresis) = (agreed.startTime, HYSTERESIS_METERS);
        arrivalTrigger = _createTrigger(_pin(trigger, agreed.position), 0);

        if (agreed.silenceWarning != 0) {
            silenceTrigger = _createTrigger(_pin(_silenceTrigger(agreed.tracker, agreed.silenceWarning), agreed.temperature), 0);
        }
        settlementTrigger = _createTrigger(_atTimeTrigger(settlementTime), 0);
        emit Offered();
    }

    /// @notice Lets the shipper accept the terms and the tracker's settings, by paying the price into the escrow.
    function fund() external payable onlyIn(Phase.Offered) {
        if (msg.sender != _terms.shipper) revert NotAllowed(msg.sender);
        if (msg.value != _terms.price) revert WrongAmount(_terms.price);
        phase = Phase.Funded;
        emit Funded();
    }

    /// @notice Adds the value sent to the funds for the triggers, and resumes those that are suspended. Readings that they
    /// have missed count as gaps until the tracker sends them again.
    function resume() external payable {
        if (phase == Phase.Draft || phase == Phase.Closed) revert WrongPhase(phase);
        TRIGGERS.fund{value: msg.value}(address(this));
        uint256[5] memory triggers = _triggers();
        for (uint256 i = 0; i < triggers.length; i++) {
            if (triggers[i] == 0) continue;
            (,, IThings.TriggerStatus status,,) = TRIGGERS.triggerOf(triggers[i]);
            if (status == IThings.TriggerStatus.Suspended) TRIGGERS.resumeTrigger(triggers[i]);
        }
    }

    /// @notice Returns the penalty for the slots that end at or before `time`, from the readings that are on chain now.
    /// @return exposedSeconds The time above the limit.
    /// @return gapSeconds The time without readings.
    /// @return penalty The penalty in wei, which is at most the price.
    function penaltyUntil(uint64 time) public view returns (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty) {
        Terms storage agreed = _terms;
        if (time > agreed.deadline) time = agreed.deadline;
        if (exposureTrigger == 0 || time < agreed.startTime + agreed.interval) return (0, 0, 0);
        time -= (time - agreed.startTime) % agreed.interval;
        uint64 coveredSeconds;
        (exposedSeconds, coveredSeconds,) =
            TRIGGERS.exposureOf(exposureTrigger, agreed.tracker, agreed.temperature.subject, agreed.startTime, time);
        gapSeconds = time - agreed.startTime - coveredSeconds;
        uint256 charged = _excess(exposedSeconds + _excess(gapSeconds, agreed.allowedGap), agreed.allowedExposure);
        penalty = charged * agreed.penaltyPerSecond;
        if (penalty > agreed.price) penalty = agreed.price;
    }

    /// @notice Divides the escrow. A trigger does this at `settlementTime`. If that fails, any account can call this.
    function settle() external onlyIn(Phase.Funded) {
        if (block.timestamp < settlementTime) revert TooEarly(settlementTime);
        _close(_assess());
    }

    /// @notice Ends the agreement before it is funded. Either party can call this.
    function abandon() external onlyParties {
        if (phase != Phase.Draft && phase != Phase.Offered) revert WrongPhase(phase);
        _close(0);
    }

    /// @notice Proposes to end the agreement and pay `carrierShare` to the carrier. The agreement ends as soon as both
    /// parties have proposed the same amount.
    function proposeCancellation(uint256 carrierShare) external onlyParties onlyIn(Phase.Funded) {
        if (carrierShare > _terms.price) revert WrongAmount(_terms.price);
        proposalOf[msg.sender] = Proposal(true, carrierShare);
        emit CancellationProposed(msg.sender, carrierShare);
        Proposal storage other = proposalOf[msg.sender == _terms.shipper ? _terms.carrier : _terms.shipper];
        if (other.open && other.carrierShare == carrierShare) _close(carrierShare);
    }

    /// @notice Retracts the caller's proposal.
    function retractCancellation() external onlyParties {
        delete proposalOf[msg.sender];
        emit CancellationRetracted(msg.sender);
    }

    /// @notice Sends the caller's share to `to`. The carrier also receives the unused funds of the triggers.
    function withdraw(address to) external onlyParties onlyIn(Phase.Closed) {
        uint256 value = credit[msg.sender];
        credit[msg.sender] = 0;
        emit Withdrawn(msg.sender, to, value);
        if (msg.sender == _terms.carrier) _withdrawTriggerFunds(to);
        (bool paid,) = to.call{value: value}("");
        if (!paid) revert PaymentFailed(to);
    }

    /// @notice Releases a binding grant after the agreement has ended. The one on the tracker is released automatically,
    /// so this is needed only for a grant on its fleet.
    function releaseBinding(bytes32 thing) external onlyIn(Phase.Closed) {
        TRIGGERS.releaseBinding(thing, address(this));
    }

    function _onFiring(uint256 triggerId, IThings.Firing calldata firing) internal override {
        // Closing deletes all triggers. This check keeps the shares safe without relying on that.
        if (phase == Phase.Closed) return;
        bool isTriggered = firing.kind == IThings.FiringKind.Triggered;
        if (triggerId == arrivalTrigger) {
            if (isTriggered) _recordArrival(firing.timeMs / 1000);
        } else if (triggerId == warningTrigger) {
            emit TooWarm(firing.timeMs, firing.value, firing.exponent);
        } else if (triggerId == silenceTrigger) {
            if (isTriggered) emit Silent(firing.timeMs);
            else emit ReportingAgain(firing.timeMs);
        } else if (triggerId == settlementTrigger) {
            _close(phase == Phase.Funded ? _assess() : 0);
        }
    }

    /// @dev No notice affects the payment. Readings that a trigger missed are gaps, and the first arrival always finds the
    /// queue empty, so it cannot be dropped.
    function _onNotice(uint256 triggerId, IThings.Firing calldata notice) internal override {
        emit MonitoringNotice(triggerId, notice.kind, notice.value);
    }

    function _recordArrival(uint64 time) private {
        if (arrivalTime != 0 && arrivalTime <= time) return;
        arrivalTime = time;
        // The grace period starts when the chain learns of the arrival, because the backlog may still be on its way.
        uint64 due = uint64(block.timestamp) + _terms.gracePeriod;
        if (due < settlementTime) {
            settlementTime = due;
            // The arrival must be recorded even if there are no funds for another trigger.
            try TRIGGERS.createTrigger(_atTimeTrigger(due)) returns (uint256 triggerId) {
                _deleteTrigger(settlementTrigger);
                settlementTrigger = triggerId;
            } catch {}
        }
        emit Arrived(time, settlementTime);
    }

    /// @dev Assesses the trip and returns the carrier's share.
    function _assess() private returns (uint256) {
        uint64 until = arrivalTime;
        if (until == 0) {
            (,,, uint64 firings,) = TRIGGERS.triggerOf(arrivalTrigger);
            if (firings == 0) return 0;
            // The tracker arrived, but the firing failed or is still queued. Only the deadline bounds its time.
            until = _terms.deadline;
        }
        (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty) = penaltyUntil(until);
        emit Assessed(exposedSeconds, gapSeconds, penalty);
        return _terms.price - penalty;
    }

    function _close(uint256 carrierShare) private {
        uint256 shipperShare = phase == Phase.Funded ? _terms.price - carrierShare : 0;
        phase = Phase.Closed;
        (credit[_terms.carrier], credit[_terms.shipper]) = (carrierShare, shipperShare);
        uint256[5] memory triggers = _triggers();
        for (uint256 i = 0; i < triggers.length; i++) _deleteTrigger(triggers[i]);
        // There may be nothing to release: the grant can be missing, released after its expiry, or on the tracker's fleet.
        try TRIGGERS.releaseBinding(_terms.tracker, address(this)) {} catch {}
        emit Closed(carrierShare, shipperShare);
    }

    /// @dev Restricts a trigger to the agreed readings.
    function _pin(IThings.Trigger memory trigger, Source storage source) private view returns (IThings.Trigger memory) {
        (trigger.mappingId, trigger.subject) = (source.mappingId, source.subject);
        (trigger.model, trigger.property) = (source.model, source.property);
        (trigger.minTrustLevel, trigger.endTime) = (_terms.minTrustLevel, _terms.deadline);
        return trigger;
    }

    function _triggers() private view returns (uint256[5] memory) {
        return [exposureTrigger, arrivalTrigger, warningTrigger, silenceTrigger, settlementTrigger];
    }

    function _isPinned(Source memory source) private pure returns (bool) {
        return source.mappingId != 0 && source.subject != 0 && source.model != 0 && source.property != 0;
    }

    function _excess(uint256 amount, uint256 allowance) private pure returns (uint256) {
        return amount > allowance ? amount - allowance : 0;
    }
}
