// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IERC20, ITotals, SafeERC20} from "../Agreement.sol";
import {Metered} from "./Metered.sol";

/// @title The prepaid accounts from which a community recovers the bills that it pays, period after period
/// @notice The contract holds the sum of the positive balances. Households can check every charge, but have no guarantee: the community
/// decides which agreements count. All members of the chain see the balances.
contract Households {
    using SafeERC20 for IERC20;

    address public immutable community = msg.sender;
    IERC20 public immutable token;
    mapping(bytes32 device => address) public householdOf;
    /// @notice What a household has prepaid and earned, less its bills. A negative balance is a debt to the community.
    mapping(address household => int256) public balanceOf;
    mapping(Metered agreement => bool) public isCharged;

    event Assigned(bytes32 indexed device, address indexed household);
    event Prepaid(address indexed household, uint128 amount);
    event Charged(address indexed household, Metered indexed agreement, int128 amount);
    event Refunded(address indexed household, uint128 amount);

    /// @notice Account {caller} may not call this function.
    error NotAllowed(address caller);
    /// @notice Agreement {agreement} must be the community's, in the same token, with final bills, and not charged yet.
    error NotChargeable(Metered agreement);
    /// @notice Device {device} has no household; assign one.
    error Unassigned(bytes32 device);
    /// @notice The balance is only {balance}.
    error InsufficientBalance(int256 balance);

    modifier onlyCommunity() {
        if (msg.sender != community) revert NotAllowed(msg.sender);
        _;
    }

    constructor(IERC20 token_) {
        token = token_;
    }

    /// @notice Names the household that pays the bills of each device that are not charged yet.
    function assign(bytes32[] calldata devices, address[] calldata households) external onlyCommunity {
        for (uint256 i; i < devices.length; ++i) {
            householdOf[devices[i]] = households[i];
            emit Assigned(devices[i], households[i]);
        }
    }

    /// @notice Adds the caller's tokens to a household's balance. The part that repays a debt goes to the community.
    function prepay(address household, uint128 amount) external {
        token.safeTransferFrom(msg.sender, address(this), amount);
        uint256 held = uint256(_change(household, int256(uint256(amount))));
        emit Prepaid(household, amount);
        if (held < amount) token.safeTransfer(community, amount - held);
    }

    /// @notice Charges each bill to its household, and pays the community. If the households have earned more, the community pays in.
    function charge(Metered agreement) external onlyCommunity {
        (IERC20 paidIn,,) = agreement.payment();
        bool isOwn = agreement.customer() == community && address(paidIn) == address(token);
        if (!isOwn || isCharged[agreement] || !agreement.areBillsFinal()) revert NotChargeable(agreement);
        isCharged[agreement] = true;
        ITotals.Meter[] memory meters = ITotals(address(0x7101)).metersOf(agreement.meters());
        Metered.Bill[] memory bills = agreement.bills();
        int256 held;
        for (uint256 i; i < bills.length; ++i) {
            address household = householdOf[meters[i].device];
            if (household == address(0)) revert Unassigned(meters[i].device);
            held += _change(household, -int256(bills[i].amount));
            emit Charged(household, agreement, bills[i].amount);
        }
        if (held < 0) token.safeTransfer(community, uint256(-held));
        if (held > 0) token.safeTransferFrom(community, address(this), uint256(held));
    }

    /// @notice Pays out a part of a household's balance.
    function refund(address household, uint128 amount) external onlyCommunity {
        if (balanceOf[household] < int256(uint256(amount))) revert InsufficientBalance(balanceOf[household]);
        balanceOf[household] -= int256(uint256(amount));
        emit Refunded(household, amount);
        token.safeTransfer(household, amount);
    }

    /// @dev Changes a balance, and returns the change of its positive part.
    function _change(address household, int256 amount) private returns (int256) {
        int256 before = balanceOf[household];
        int256 next = balanceOf[household] = before + amount;
        return (next > 0 ? next : int256(0)) - (before > 0 ? before : int256(0));
    }
}
