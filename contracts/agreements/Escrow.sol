// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IAgreements} from "../IAgreements.sol";
import {Agreement, CUSTOMER, Purse, SUPPLIER, excess, min} from "./Agreement.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {SignedMath} from "@openzeppelin/contracts/utils/math/SignedMath.sol";
import {IERC20, SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

/// @title The money of Agreements.sol
/// @notice Money moves from a party's balance in one agreement to an account's credit. No settlement runs another contract's code
/// or fails for lack of funds, so neither a token nor a payee can stall one.
abstract contract Escrow is IAgreements {
    mapping(address account => mapping(address token => uint256)) public creditOf;
    bool private transient isPaying;

    /// @dev A nested transfer would distort the difference of balances that `_collect` checks.
    modifier onePayment() {
        require(!isPaying, ReentrantPayment());
        isPaying = true;
        _;
        isPaying = false;
    }

    function withdraw(address account, address token, address to) external onePayment {
        // A token's own rules, such as a blocklist, must apply to the account that the money is for.
        require(to == account || (token == address(0) && msg.sender == account), WrongRecipient());
        require(to != address(0) && to != address(this), WrongRecipient());
        uint256 amount = creditOf[account][token];
        require(amount != 0, NoCredit(account));
        delete creditOf[account][token];
        emit CreditWithdrawn(account, token, to, amount);
        bool isPaid;
        if (token == address(0)) (isPaid,) = to.call{value: amount}("");
        else isPaid = SafeERC20.trySafeTransfer(IERC20(token), to, amount);
        if (isPaid) return;
        // An error is a selector and whole words. It names the cause better than this contract can.
        assembly ("memory-safe") {
            if eq(mod(returndatasize(), 32), 4) {
                returndatacopy(mload(0x40), 0, returndatasize())
                revert(mload(0x40), returndatasize())
            }
        }
        revert WithdrawalFailed(to);
    }

    /// @dev Takes a party's funds for further periods. The token can call back, so a later step must check the phase again.
    function _fund(Agreement storage self, Offer calldata offer, uint256 side, uint16 periods) internal {
        uint8 funded = _funded(self, side);
        uint256 rate = _rate(offer, side);
        uint16 least = funded == 0 && rate != 0 ? _boundPeriods(offer, 0) : funded + 1;
        require(periods >= least && periods <= self.maxPeriods, InvalidPeriodCount(least, self.maxPeriods));
        if (rate == 0) periods = self.maxPeriods;
        _setFunded(self, side, uint8(periods));
        uint256 amount = rate * (periods - funded);
        uint256 deposit = funded == 0 ? uint256(offer.money.arbitrationDeposit) * self.maxPeriods : 0;
        _addFunds(self.purses[side], amount, deposit);
        emit PeriodsFunded(self.id, _party(offer, side), periods);
        uint256 value = _collect(offer, side, amount, deposit);
        require(msg.value == value, WrongValue(value));
    }

    function _addFunds(Purse storage purse, uint256 amount, uint256 deposit) internal {
        purse.balance = SafeCast.toUint128(purse.balance + amount);
        purse.deposit = SafeCast.toUint128(purse.deposit + deposit);
    }

    /// @dev Takes an amount of a party if it is in a token, and returns the wei that the call must have brought.
    function _collect(Offer calldata offer, uint256 side, uint256 amount, uint256 deposit) internal onePayment returns (uint256 value) {
        IERC20 token = IERC20(offer.money.token);
        if (address(token) == address(0)) return deposit + amount;
        if (amount != 0) {
            uint256 expected = token.balanceOf(address(this)) + amount;
            bool isPaid = SafeERC20.trySafeTransferFrom(token, _party(offer, side), address(this), amount);
            require(isPaid && token.balanceOf(address(this)) == expected, TokenNotReceived(amount));
        }
        return deposit;
    }

    /// @dev Pays a decided amount: to the payee, or to the customer if it is negative. The funds of undecided periods stay.
    function _pay(Agreement storage self, Offer calldata offer, uint256 payee, int256 amount) internal {
        _payAbove(self, offer, payee, amount, _undecidedFunds(self, offer, amount < 0 ? SUPPLIER : CUSTOMER));
    }

    /// @dev Pays an amount without taking the payer's balance below `kept`, and reports what that leaves unpaid.
    function _payAbove(Agreement storage self, Offer calldata offer, uint256 payee, int256 amount, uint256 kept) internal {
        address to = amount < 0 ? offer.customer : offer.payees[payee];
        uint256 owed = SignedMath.abs(amount);
        uint256 paid = _move(self, offer, amount < 0 ? SUPPLIER : CUSTOMER, to, owed, kept);
        if (paid < owed) emit Shortfall(self.id, to, owed - paid);
    }

    /// @dev Returns the funds that no undecided period, held amount or reserve can need.
    function _releaseSurplus(Agreement storage self, Offer calldata offer) internal {
        for (uint256 side = 0; side < 2; side++) {
            _move(self, offer, side, _party(offer, side), type(uint256).max, _undecidedFunds(self, offer, side) + _pledged(self, side));
        }
    }

    /// @dev Limits the agreement to a number of periods, and returns the funds of later ones.
    function _shorten(Agreement storage self, Offer calldata offer, uint8 periods) internal {
        self.maxPeriods = periods;
        for (uint256 side = 0; side < 2; side++) {
            uint256 dropped = excess(_funded(self, side), periods);
            if (dropped == 0) continue;
            _setFunded(self, side, periods);
            _move(self, offer, side, _party(offer, side), _rate(offer, side) * dropped, 0);
        }
    }

    /// @dev Returns all remaining funds and deposits.
    function _releaseAll(Agreement storage self, Offer calldata offer) internal {
        for (uint256 side = 0; side < 2; side++) {
            _move(self, offer, side, _party(offer, side), type(uint256).max, 0);
            creditOf[_party(offer, side)][address(0)] += self.purses[side].deposit;
            delete self.purses[side];
        }
    }

    /// @dev Takes a party's half of the costs of a dispute. One that has not signed a higher deposit has less, which must last for all periods.
    function _takeDeposit(Agreement storage self, Offer calldata offer, uint256 side) internal returns (uint256 taken) {
        Purse storage purse = self.purses[side];
        taken = min(offer.money.arbitrationDeposit, purse.deposit / (self.maxPeriods - self.decided));
        purse.deposit -= uint128(taken);
    }

    /// @dev Sends ether to a key, which needs it for gas. An account with code gets a credit instead.
    function _prepay(address account, uint256 value) internal {
        bool isPaid = value == 0;
        if (!isPaid && account.code.length == 0) (isPaid,) = account.call{value: value, gas: 0}("");
        if (!isPaid) creditOf[account][address(0)] += value;
    }

    /// @dev Credits up to `amount` from a party's balance, without taking that below `kept`. Nothing else lowers a balance.
    function _move(Agreement storage self, Offer calldata offer, uint256 side, address to, uint256 amount, uint256 kept) private returns (uint256 paid) {
        Purse storage purse = self.purses[side];
        paid = min(amount, excess(purse.balance, kept));
        if (paid == 0) return 0;
        purse.balance -= uint128(paid);
        creditOf[to][offer.money.token] += paid;
    }

    function _setFunded(Agreement storage self, uint256 side, uint8 periods) internal {
        if (side == SUPPLIER) self.supplierPeriods = periods;
        else self.customerPeriods = periods;
    }

    function _funded(Agreement storage self, uint256 side) internal view returns (uint8) {
        return side == SUPPLIER ? self.supplierPeriods : self.customerPeriods;
    }

    /// @dev Returns the number of periods that both parties have funded.
    function _periods(Agreement storage self) internal view returns (uint8) {
        return uint8(min(self.supplierPeriods, self.customerPeriods));
    }

    function _undecidedFunds(Agreement storage self, Offer calldata offer, uint256 side) internal view returns (uint256) {
        return _rate(offer, side) * (_funded(self, side) - self.decided);
    }

    /// @dev Returns the most that decided periods can still take of a party's funds.
    function _pledged(Agreement storage self, uint256 side) internal view returns (uint256) {
        return self.purses[side].held + self.purses[side].reserve;
    }

    /// @dev Returns the fewest periods with which one party alone can end an agreement after a time, by the minimum term and the notice.
    function _boundPeriods(Offer calldata offer, uint256 time) internal view returns (uint8 periods) {
        uint256 end = Math.max(time, offer.timing.minimumEnd);
        if (offer.timing.noticeSeconds != 0) end = Math.max(end, block.timestamp + offer.timing.noticeSeconds);
        uint8 count = _periodCount(offer);
        while (periods < count && (periods == 0 || _boundary(offer, periods) < end)) periods++;
    }

    /// @dev Returns the time at which a number of periods are over.
    function _boundary(Offer calldata offer, uint256 periods) internal pure returns (uint64 time) {
        time = offer.timing.boundaries[periods];
        if (offer.timing.earlyEnd != 0 && offer.timing.earlyEnd < time) time = offer.timing.earlyEnd;
    }

    /// @dev Returns the number of periods that start before the offer's end.
    function _periodCount(Offer calldata offer) internal pure returns (uint8 count) {
        count = uint8(offer.timing.boundaries.length - 1);
        while (offer.timing.earlyEnd != 0 && count != 0 && offer.timing.boundaries[count - 1] >= offer.timing.earlyEnd) count--;
    }

    /// @dev Returns what a party funds per period.
    function _rate(Offer calldata offer, uint256 side) internal pure returns (uint256) {
        if (!_isEscrow(offer)) return 0;
        return side == SUPPLIER ? offer.money.maxCredit : offer.money.maxCharge;
    }

    function _saturate(int256 amount) internal pure returns (int128) {
        return int128(SignedMath.max(type(int128).min, SignedMath.min(amount, type(int128).max)));
    }

    function _isEscrow(Offer calldata offer) internal pure returns (bool) {
        return offer.money.currency == 0;
    }

    function _party(Offer calldata offer, uint256 side) internal pure returns (address) {
        return side == SUPPLIER ? offer.supplier : offer.customer;
    }

    function _side(Offer calldata offer, address party) internal pure returns (uint256) {
        if (party == offer.supplier) return SUPPLIER;
        require(party == offer.customer, WrongRole(party));
        return CUSTOMER;
    }
}
