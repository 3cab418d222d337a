// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Escrow, IMeasurements, ITotals} from "../Agreement.sol";

/// @title An escrow for one billing period of a group of public or private meters
/// @notice The customer pays the owner of the meters (the supplier) the sum of their bills, up to the price. If the sum is negative, the
/// supplier pays, up to its collateral. All members of the chain see the bills.
///
///     the totals are final ──bill──► doubtful bills can be corrected ──all are, or the time is up──► the bills are final
contract Metered is Escrow {
    /// @param collateral The most that the supplier can owe.
    /// @param correctionLimit The most by which a correction can change a bill. This much is held back while it is possible.
    /// @param billingUnit The amount of the token to which bills are rounded, such as one cent.
    /// @param divisor The total that is worth one billing unit.
    /// @param correctionSeconds The time for corrections after the last meter is billed. Halts of the chain do not count.
    struct Billing { uint128 collateral; uint128 correctionLimit; uint96 billingUnit; uint96 divisor; uint32 correctionSeconds; }

    struct Bill { int128 amount; ITotals.Quality quality; bool isCorrected; }

    struct Correction { address party; int128 amount; }

    ITotals private constant TOTALS = ITotals(address(0x7101));

    /// @notice The ID of the list of meters.
    bytes32 public meters;
    uint128 public correctionLimit;
    uint32 public correctionSeconds;
    /// @notice Whether all meters are billed.
    bool public isBilled;
    uint96 public billingUnit;
    uint96 public divisor;
    /// @notice The number of doubtful bills without a correction.
    uint32 public doubtful;
    /// @notice The sum of the bills so far.
    int256 public sum;
    /// @notice The latest proposal to correct a meter's bill.
    mapping(uint32 meter => Correction) public correctionOf;
    mapping(address party => mapping(uint32 meter => bytes32 hash)) private _proposedExchange;
    Bill[] private _bills;

    /// @notice Precedes the bills of each transaction, so that its receipt is enough to check their amounts.
    event BillingTerms(uint64 indexed measurement, address token, uint96 billingUnit, uint96 divisor, uint64 closedAt);
    event Billed(uint64 indexed measurement, bytes32 indexed device, uint32 meter, int128 total, int128 amount, ITotals.Quality quality);
    event CorrectionProposed(address indexed party, uint32 meter, int128 amount);
    event Corrected(uint64 indexed measurement, bytes32 indexed device, uint32 meter, int128 amount);
    event ExchangeProposed(address indexed party, ITotals.Exchange exchange);

    /// @notice The billingUnit and the divisor must not be zero, and correctionSeconds must be at most 30 days.
    error InvalidBilling();
    /// @notice Meter {meter} has no doubtful bill that can still be corrected.
    error NotCorrectable(uint32 meter);
    /// @notice A correction can change a bill by at most {limit}.
    error CorrectionTooLarge(uint128 limit);

    constructor(ITotals.TotalTerms memory terms, Payment memory payment_, Billing memory billing)
        Escrow(TOTALS.createTotal(terms), terms.supplier, terms.customer, terms.arbiter, payment_, billing.collateral)
    {
        if (billing.billingUnit == 0 || billing.divisor == 0 || billing.correctionSeconds > 30 days) revert InvalidBilling();
        (meters, billingUnit, divisor) = (terms.meters, billing.billingUnit, billing.divisor);
        (correctionLimit, correctionSeconds) = (billing.correctionLimit, billing.correctionSeconds);
    }

    /// @notice Proposes a meter exchange or reset, in place of the caller's last proposal for that meter. The other party must match it.
    function proposeExchange(ITotals.Exchange calldata exchange) external onlyParties {
        bytes32 hash = keccak256(abi.encode(exchange));
        address other = msg.sender == supplier ? customer : supplier;
        if (_proposedExchange[other][exchange.meter] == hash) {
            delete _proposedExchange[msg.sender][exchange.meter];
            return TOTALS.declareExchange(measurement, exchange);
        }
        _proposedExchange[msg.sender][exchange.meter] = hash;
        emit ExchangeProposed(msg.sender, exchange);
    }

    /// @notice Bills up to `count` more meters of a funded agreement whose totals are final. Anyone can call this.
    function bill(uint32 count) external {
        if (!_isFunded()) revert WrongPhase(phase());
        if (isBilled) return;
        ITotals.Meter[] memory list = TOTALS.metersOf(meters);
        ITotals.Total[] memory totals = TOTALS.reportTotals(measurement, uint32(_bills.length), count);
        emit BillingTerms(measurement, address(payment.token), billingUnit, divisor, MEASUREMENTS.progressOf(measurement).closedAt);
        for (uint256 i; i < totals.length; ++i) {
            (uint32 meter, int128 amount) = (uint32(_bills.length), amountOf(totals[i].amount));
            _bills.push(Bill(amount, totals[i].quality, false));
            sum += amount;
            if (totals[i].quality == ITotals.Quality.Doubtful) ++doubtful;
            emit Billed(measurement, list[meter].device, meter, totals[i].amount, amount, totals[i].quality);
        }
        isBilled = _bills.length == list.length;
        if (isBilled && doubtful != 0 && correctionSeconds != 0) TOTALS.openCorrections(measurement, correctionSeconds);
    }

    /// @notice Proposes the amount of a doubtful bill. It replaces the fallback if the other party proposes the same in time.
    function proposeCorrection(uint32 meter, int128 amount) external onlyParties {
        if (meter >= _bills.length || areBillsFinal()) revert NotCorrectable(meter);
        Bill storage old = _bills[meter];
        if (old.quality != ITotals.Quality.Doubtful || old.isCorrected) revert NotCorrectable(meter);
        int256 change = int256(amount) - old.amount;
        if (uint256(change < 0 ? -change : change) > correctionLimit) revert CorrectionTooLarge(correctionLimit);
        Correction memory last = correctionOf[meter];
        if (last.party == address(0) || last.party == msg.sender || last.amount != amount) {
            correctionOf[meter] = Correction(msg.sender, amount);
            emit CorrectionProposed(msg.sender, meter, amount);
            return;
        }
        (old.amount, old.isCorrected) = (amount, true);
        sum += change;
        --doubtful;
        emit Corrected(measurement, TOTALS.metersOf(meters)[meter].device, meter, amount);
    }

    /// @notice Returns the bills so far, in the order of the meters.
    function bills() external view returns (Bill[] memory) {
        return _bills;
    }

    /// @notice Returns the earliest end of the time for corrections, or zero if that time is not running.
    function correctionDeadline() public view returns (uint64) {
        return isBilled && doubtful != 0 ? MEASUREMENTS.progressOf(measurement).deadline : 0;
    }

    function areBillsFinal() public view returns (bool) {
        return isBilled && correctionDeadline() == 0;
    }

    /// @notice Returns the bill for a total, rounded half away from zero to the billing unit.
    /// @dev A party can state any total, so this must never revert. It must not fall as the total grows.
    function amountOf(int128 total) public view returns (int128) {
        int256 step = int256(uint256(divisor));
        int256 amount = (total + (total < 0 ? -step : step) / 2) / step * int256(uint256(billingUnit));
        return amount < type(int128).min ? type(int128).min : amount > type(int128).max ? type(int128).max : int128(amount);
    }

    function _stated(ITotals.Role role, IMeasurements.Outcome memory) internal view override returns (uint256, Range memory) {
        ITotals.Total[] memory totals = TOTALS.statedTotalsOf(measurement, role);
        (int256 amount, uint256 open) = (0, 0);
        for (uint256 i; i < totals.length; ++i) {
            amount += amountOf(totals[i].amount);
            if (totals[i].quality == ITotals.Quality.Doubtful) ++open;
        }
        return (_range(amount, 0).least, _range(amount, open));
    }

    function _decided() internal view override returns (Range memory) {
        return isBilled ? _range(sum, areBillsFinal() ? 0 : doubtful) : Range(0, _pot());
    }

    /// @dev Returns the supplier's share for a sum of bills of which `open` can still be corrected.
    function _range(int256 amount, uint256 open) private view returns (Range memory) {
        (int256 share, int256 margin) = (amount + int256(uint256(collateral)), int256(open * correctionLimit));
        return Range(_withinPot(share - margin), _withinPot(share + margin));
    }

    function _withinPot(int256 share) private view returns (uint256) {
        return share < 0 ? 0 : _clamp(uint256(share), 0, _pot());
    }
}
