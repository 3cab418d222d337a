// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IGovernance} from "../IGovernance.sol";
import {CUSTOMER, SUPPLIER} from "./Agreement.sol";
import {Escrow} from "./Escrow.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SignedMath} from "@openzeppelin/contracts/utils/math/SignedMath.sol";

/// @title Who may act for a party of Agreements.sol
abstract contract Mandates is Escrow {
    IGovernance internal constant GOVERNANCE = IGovernance(address(0x7104));

    mapping(address party => mapping(address colleague => Mandate)) private mandates;

    function setMandate(address colleague, Mandate calldata mandate) external {
        // Otherwise one party could name the other's employee, who would then act for both.
        if (mandate.canSign || mandate.canInvoice) require(_isColleague(msg.sender, colleague), NotColleague(colleague));
        mandates[msg.sender][colleague] = mandate;
        emit MandateSet(msg.sender, colleague, mandate);
    }

    function mandateOf(address party, address colleague) external view returns (Mandate memory) {
        return mandates[party][colleague];
    }

    /// @dev Returns the side of the offer's proposer, for which the caller must be able to sign.
    function _proposingSide(uint64 id, Offer calldata offer, uint256 replacedValue) internal returns (uint256 side) {
        side = _signingSide(id, offer, replacedValue);
        require(_party(offer, side) == offer.proposer, WrongRole(msg.sender));
    }

    /// @dev Returns the side that the caller is, or for which it may sign this offer. No one signs for both.
    function _signingSide(uint64 id, Offer calldata offer) internal returns (uint256) {
        return _signingSide(id, offer, 0);
    }

    /// @param replacedValue The value of the offer that an amendment replaces. A small mandate must not give away a large agreement.
    function _signingSide(uint64 id, Offer calldata offer, uint256 replacedValue) internal returns (uint256 side) {
        if (msg.sender == offer.supplier) return SUPPLIER;
        if (msg.sender == offer.customer) return CUSTOMER;
        bool isForSupplier = _signsFor(offer.supplier);
        require(isForSupplier != _signsFor(offer.customer), WrongRole(msg.sender));
        side = isForSupplier ? SUPPLIER : CUSTOMER;
        address party = _party(offer, side);
        Mandate storage mandate = mandates[party][msg.sender];
        if (mandate.limit != type(uint128).max) {
            bool hasCurrency = mandate.token == offer.money.token && mandate.currency == offer.money.currency;
            bool isWithinLimit = Math.max(_value(offer), replacedValue) <= mandate.limit;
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

    /// @dev Returns the most that an offer can move.
    function _value(Offer calldata offer) internal pure returns (uint256 value) {
        value = Math.max(offer.money.maxCharge, offer.money.maxCredit) * (offer.timing.boundaries.length - 1);
        for (uint256 i = 0; i < offer.amendment.lumpSums.length; i++) value += SignedMath.abs(offer.amendment.lumpSums[i]);
    }
}
