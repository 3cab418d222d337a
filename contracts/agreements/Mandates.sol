// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IGovernance} from "../IGovernance.sol";
import {CUSTOMER, SUPPLIER} from "./Agreement.sol";
import {Escrow} from "./Escrow.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SignedMath} from "@openzeppelin/contracts/utils/math/SignedMath.sol";
import {EnumerableSet} from "@openzeppelin/contracts/utils/structs/EnumerableSet.sol";

/// @title Who may act for a party of Agreements.sol
abstract contract Mandates is Escrow {
    using EnumerableSet for EnumerableSet.AddressSet;

    IGovernance internal constant GOVERNANCE = IGovernance(address(0x7104));

    mapping(address party => mapping(address colleague => Mandate)) private mandates;
    /// @dev An admin must be able to list its mandates after its node has pruned their logs.
    mapping(address party => EnumerableSet.AddressSet) private colleagues;

    function setMandate(address colleague, Mandate calldata mandate) external {
        if (mandate.canSign || mandate.canInvoice) {
            // Otherwise one party could name the other's employee, who would then act for both.
            require(_isColleague(msg.sender, colleague), NotColleague(colleague));
            colleagues[msg.sender].add(colleague);
        } else {
            colleagues[msg.sender].remove(colleague);
        }
        mandates[msg.sender][colleague] = mandate;
        emit MandateSet(msg.sender, colleague, mandate);
    }

    function mandateOf(address party, address colleague) external view returns (Mandate memory) {
        return mandates[party][colleague];
    }

    function colleaguesOf(address party) external view returns (address[] memory) {
        return colleagues[party].values();
    }

    /// @dev Returns the side of the offer's proposer, for which the caller must be able to sign.
    function _proposingSide(uint64 id, Offer calldata offer, uint256 amendedValue) internal returns (uint256 side) {
        side = _signingSide(id, offer, amendedValue);
        require(_party(offer, side) == offer.proposer, WrongRole(msg.sender));
    }

    /// @dev Returns the side that the caller is, or for which it may sign this offer. No one signs for both.
    function _signingSide(uint64 id, Offer calldata offer) internal returns (uint256) {
        return _signingSide(id, offer, 0);
    }

    /// @param amendedValue For a signature on an amendment, the value of the whole agreement with it.
    function _signingSide(uint64 id, Offer calldata offer, uint256 amendedValue) internal returns (uint256 side) {
        if (msg.sender == offer.supplier) return SUPPLIER;
        if (msg.sender == offer.customer) return CUSTOMER;
        bool isForSupplier = _signsFor(offer.supplier);
        require(isForSupplier != _signsFor(offer.customer), WrongRole(msg.sender));
        side = isForSupplier ? SUPPLIER : CUSTOMER;
        address party = _party(offer, side);
        Mandate storage mandate = mandates[party][msg.sender];
        if (mandate.limit != type(uint128).max) {
            bool hasCurrency = mandate.token == offer.money.token && mandate.currency == offer.money.currency;
            bool isWithinLimit = Math.max(_value(offer, 0), amendedValue) <= mandate.limit;
            require(hasCurrency && !offer.isConfidential && isWithinLimit, BeyondMandate(mandate.limit));
        }
        emit ActedFor(id, party, msg.sender);
    }

    /// @dev Returns whether the caller is an account, or handles its invoices.
    function _invoicesFor(uint64 id, address account) internal returns (bool) {
        if (msg.sender == account) return true;
        if (!mandates[account][msg.sender].canInvoice || !_isColleague(account, msg.sender)) return false;
        emit ActedFor(id, account, msg.sender);
        return true;
    }

    function _signsFor(address party) private view returns (bool) {
        return mandates[party][msg.sender].canSign && _isColleague(party, msg.sender);
    }

    function _isColleague(address party, address colleague) private view returns (bool) {
        (uint32 member, bool isActive) = GOVERNANCE.memberOf(colleague);
        (uint32 partysMember,) = GOVERNANCE.memberOf(party);
        return colleague != party && member != 0 && member == partysMember && isActive;
    }

    /// @dev Returns the most that an offer can move, if an earlier version has allowed `earlierLimit` per period.
    function _value(Offer calldata offer, uint256 earlierLimit) internal pure returns (uint256) {
        return Math.max(_periodLimit(offer), earlierLimit) * (offer.timing.boundaries.length - 1) + _absoluteLumpSums(offer);
    }

    function _periodLimit(Offer calldata offer) internal pure returns (uint256) {
        return Math.max(offer.money.maxCharge, offer.money.maxCredit);
    }

    function _absoluteLumpSums(Offer calldata offer) internal pure returns (uint256 sum) {
        for (uint256 i = 0; i < offer.amendment.lumpSums.length; i++) sum += SignedMath.abs(offer.amendment.lumpSums[i]);
    }
}
