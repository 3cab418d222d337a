// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IMeasurements} from "./IMeasurements.sol";
import {ITotals} from "./ITotals.sol";
import {IERC20, SafeERC20} from "./openzeppelin/token/ERC20/utils/SafeERC20.sol";

/// @title The life cycle of every agreement, which pays a supplier according to a measurement of its public or private devices
/// @notice `Agreement` below and examples/Metered.sol build on it. docs/concepts/agreements.md states what each party can rely on.
///
///     Offered ──accept──► Accepted ──fund──► Funded ──the outcome is final, or both propose the same──► Settled
///
/// The shares are a function of the measurement's state, so settling takes no transaction or callback. The deployer has no rights.
abstract contract Escrow {
    using SafeERC20 for IERC20;

    enum Phase { Offered, Accepted, Funded, Settled }

    /// @param token An ERC-20 token that neither party controls and whose balances change only by transfers, or zero for ether.
    /// @param price The most that the supplier can earn.
    /// @param arbitrationFee The deposit of each party. It goes to the arbiter if its ruling shows that the party was wrong.
    struct Payment { IERC20 token; uint128 price; uint128 arbitrationFee; }

    /// @notice A party's proposal to settle by paying `amount` to the supplier.
    struct Proposal { bool isOpen; uint128 amount; }

    /// @dev The bounds of the supplier's amount, which is its part of the price and the collateral.
    struct Range { uint256 least; uint256 most; }

    IMeasurements internal constant MEASUREMENTS = IMeasurements(address(0x7101));

    uint64 public measurement;
    address public supplier;
    address public customer;
    address public arbiter;
    Payment public payment;
    /// @notice The deposit of the supplier for the case that it owes the customer.
    uint128 public collateral;
    mapping(address party => Proposal) public proposalOf;
    mapping(address account => uint256) public withdrawn;
    /// @dev The last of the steps Offered, Accepted and Funded that was taken.
    Phase private _step;

    event Accepted();
    event Funded();
    event SettlementProposed(address indexed party, uint128 amount);
    event ProposalRetracted(address indexed party);
    event Withdrawn(address indexed account, address to, uint256 amount);

    /// @notice Account {caller} may not call this function.
    error NotAllowed(address caller);
    /// @notice This is not possible while the phase is {phase}.
    error WrongPhase(Phase phase);
    /// @notice The supplier must have approved measurement {measurement}, and its period must not have ended.
    error NotMeasuring(uint64 measurement);
    /// @notice The customer must first call confirmMeasurement for measurement {measurement}; `pervade agreement fund` does that.
    error NotConfirmed(uint64 measurement);
    /// @notice The amount must be from {least} to {most}.
    error WrongAmount(uint256 least, uint256 most);
    /// @notice Account {to} rejected the payment; withdraw to another account.
    error PaymentFailed(address to);

    modifier onlyParties() {
        if (msg.sender != supplier && msg.sender != customer) revert NotAllowed(msg.sender);
        _;
    }

    constructor(uint64 measurement_, address supplier_, address customer_, address arbiter_, Payment memory payment_, uint128 collateral_) {
        (measurement, supplier, customer, arbiter) = (measurement_, supplier_, customer_, arbiter_);
        (payment, collateral) = (payment_, collateral_);
    }

    /// @dev Returns the supplier's amount if a member's statement is right, and how far corrections could move it.
    /// It must never change or revert.
    function _stated(ITotals.Role role, IMeasurements.Outcome memory statement) internal view virtual returns (uint256, Range memory);

    /// @dev Returns the supplier's amount once the outcome is final. It may only narrow, and must end up as one value.
    function _decided() internal view virtual returns (Range memory);

    /// @notice Lets the supplier accept the offer and deposit the collateral and the arbitration fee. It must have approved the measurement.
    function accept() external payable {
        _deposit(supplier, Phase.Offered, uint256(collateral) + payment.arbitrationFee);
        emit Accepted();
    }

    /// @notice Lets the customer deposit the price and the arbitration fee. The supplier should not start work before that.
    /// For a private device, the customer must have confirmed the measurement.
    function fund() external payable {
        _deposit(customer, Phase.Accepted, uint256(payment.price) + payment.arbitrationFee);
        if (MEASUREMENTS.progressOf(measurement).needsConfirmation) revert NotConfirmed(measurement);
        emit Funded();
    }

    /// @notice Ends an agreement that is not funded.
    function abandon() external onlyParties {
        if (phase() >= Phase.Funded) revert WrongPhase(phase());
        MEASUREMENTS.cancelMeasurement(measurement);
    }

    /// @notice Proposes to pay `amount` of the price and the collateral to the supplier, whatever the outcome.
    /// The other party can match it until it is retracted.
    function proposeSettlement(uint128 amount) external onlyParties {
        if (phase() != Phase.Funded) revert WrongPhase(phase());
        (uint256 least, uint256 most) = _bounds(MEASUREMENTS.progressOf(measurement));
        if (amount < least || amount > most) revert WrongAmount(least, most);
        proposalOf[msg.sender] = Proposal(true, amount);
        emit SettlementProposed(msg.sender, amount);
        Proposal storage other = proposalOf[msg.sender == supplier ? customer : supplier];
        if (other.isOpen && other.amount == amount) MEASUREMENTS.cancelMeasurement(measurement);
    }

    function retractProposal() external onlyParties {
        if (phase() != Phase.Funded) revert WrongPhase(phase());
        delete proposalOf[msg.sender];
        emit ProposalRetracted(msg.sender);
    }

    /// @notice Sends the caller's credit to `to`.
    function withdraw(address to) external {
        uint256 amount = credit(msg.sender);
        if (amount == 0) return;
        withdrawn[msg.sender] += amount;
        emit Withdrawn(msg.sender, to, amount);
        if (address(payment.token) != address(0)) return payment.token.safeTransfer(to, amount);
        (bool isPaid,) = to.call{value: amount}("");
        if (!isPaid) revert PaymentFailed(to);
    }

    function phase() public view returns (Phase) {
        return MEASUREMENTS.progressOf(measurement).stage >= IMeasurements.Stage.Final ? Phase.Settled : _step;
    }

    /// @notice Returns what an account can withdraw now. While the arbiter has not decided, this is the undisputed part.
    function credit(address account) public view returns (uint256) {
        return _share(account) - withdrawn[account];
    }

    /// @dev Returns all that an account has become entitled to. It never decreases.
    function _share(address account) private view returns (uint256) {
        IMeasurements.Progress memory progress = MEASUREMENTS.progressOf(measurement);
        bool isOver = progress.stage >= IMeasurements.Stage.Final;
        uint256 fee = isOver ? payment.arbitrationFee : 0;
        if (_step != Phase.Funded) return isOver && _step == Phase.Accepted && account == supplier ? collateral + fee : 0;
        (uint256 least, uint256 most) = _bounds(progress);
        (uint256 ofSupplier, uint256 ofCustomer) = _forfeits(progress);
        if (account == supplier) return least + fee - ofSupplier;
        if (account == customer) return _pot() - most + fee - ofCustomer;
        return account == arbiter ? ofSupplier + ofCustomer : 0;
    }

    /// @dev Returns the deposits of the parties that have claimed more than the ruling gives them. A supplier can always state the
    /// outcome, so its silence counts too. That of a customer does not, because the supplier may have withheld the readings.
    function _forfeits(IMeasurements.Progress memory progress) private view returns (uint256 ofSupplier, uint256 ofCustomer) {
        if (!progress.arbiter.hasStated) return (0, 0);
        (uint256 ruled,) = _stated(ITotals.Role.Arbiter, progress.arbiter.statement);
        ofSupplier = payment.arbitrationFee;
        if (progress.supplier.hasStated) {
            (uint256 claimed,) = _stated(ITotals.Role.Supplier, progress.supplier.statement);
            if (claimed <= ruled) ofSupplier = 0;
        }
        if (progress.customer.hasStated) {
            (uint256 conceded,) = _stated(ITotals.Role.Customer, progress.customer.statement);
            if (conceded < ruled) ofCustomer = payment.arbitrationFee;
        }
    }

    /// @dev Returns the range in which the supplier's amount will end up. It only narrows, because statements cannot be changed.
    function _bounds(IMeasurements.Progress memory progress) private view returns (uint256 least, uint256 most) {
        most = _pot();
        if (progress.supplier.hasStated && progress.customer.hasStated) {
            (, Range memory one) = _stated(ITotals.Role.Supplier, progress.supplier.statement);
            (, Range memory other) = _stated(ITotals.Role.Customer, progress.customer.statement);
            (least, most) = (one.least < other.least ? one.least : other.least, one.most > other.most ? one.most : other.most);
        }
        if (progress.stage == IMeasurements.Stage.Final) {
            Range memory decided = _decided();
            (least, most) = (_clamp(decided.least, least, most), _clamp(decided.most, least, most));
        } else if (progress.stage == IMeasurements.Stage.Canceled) {
            least = most = proposalOf[supplier].amount;
        }
    }

    /// @dev Takes a party's deposit, and moves on from the step `from`.
    function _deposit(address party, Phase from, uint256 amount) private {
        if (msg.sender != party) revert NotAllowed(msg.sender);
        IERC20 token = payment.token;
        uint256 value = address(token) == address(0) ? amount : 0;
        if (msg.value != value) revert WrongAmount(value, value);
        if (value != amount) {
            uint256 before = token.balanceOf(address(this));
            token.safeTransferFrom(party, address(this), amount);
            if (token.balanceOf(address(this)) != before + amount) revert WrongAmount(amount, amount);
        }
        // These checks follow the transfer, because a token can call its sender, who could abandon the agreement meanwhile.
        if (_step != from) revert WrongPhase(phase());
        if (MEASUREMENTS.progressOf(measurement).stage != IMeasurements.Stage.Measuring) revert NotMeasuring(measurement);
        _step = Phase(uint8(from) + 1);
    }

    function _isFunded() internal view returns (bool) {
        return _step == Phase.Funded;
    }

    function _pot() internal view returns (uint256) {
        return uint256(payment.price) + collateral;
    }

    function _clamp(uint256 amount, uint256 least, uint256 most) internal pure returns (uint256) {
        return amount < least ? least : amount > most ? most : amount;
    }
}

/// @title Base contract for an escrow that pays a supplier according to the time that its device spends beyond a limit
/// @notice Override `_amountOwed`.
abstract contract Agreement is Escrow {
    /// @dev The most gas that `_amountOwed` may use.
    uint256 private constant AMOUNT_GAS = 500_000;

    constructor(IMeasurements.MeasurementTerms memory terms, Payment memory payment_)
        Escrow(MEASUREMENTS.createMeasurement(terms), terms.supplier, terms.customer, terms.arbiter, payment_, 0)
    {}

    /// @dev Returns what the supplier has earned, of which it gets at most the price. The result must depend only on the arguments and
    /// on fixed terms. It must not grow with a longer breach or with a later or missing arrival. If it reverts, or needs more
    /// than 500,000 gas, the supplier has earned nothing.
    /// @param breachSeconds The time beyond the limit or without readings. A gap that cost less would pay for withholding a reading.
    /// @param arrivalTime The time of the arrival, or zero.
    function _amountOwed(uint64 breachSeconds, uint64 arrivalTime) internal view virtual returns (uint256);

    /// @notice Returns what the supplier gets for an outcome.
    function amountFor(IMeasurements.Outcome memory outcome) public view returns (uint256) {
        return _clamp(_amountOwed(outcome.exposedSeconds + outcome.gapSeconds, outcome.arrivalTime), 0, payment.price);
    }

    function _stated(ITotals.Role, IMeasurements.Outcome memory statement) internal view override returns (uint256 amount, Range memory range) {
        range.least = range.most = amount = _earned(statement);
    }

    function _decided() internal view override returns (Range memory range) {
        range.least = range.most = _earned(MEASUREMENTS.outcomeOf(measurement));
    }

    /// @dev Like `amountFor`, but a party cannot lock the funds with an outcome on which `_amountOwed` reverts.
    function _earned(IMeasurements.Outcome memory outcome) private view returns (uint256) {
        uint256 available = gasleft();
        try this.amountFor{gas: AMOUNT_GAS}(outcome) returns (uint256 amount) {
            return amount;
        } catch {
            // The caller chooses the gas, so a failure counts only if the call had all of it.
            require(available > AMOUNT_GAS * 11 / 10);
            return 0;
        }
    }
}
