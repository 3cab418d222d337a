// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// A token that returns nothing, like USDT, and can take a fee, call back or block an account. Its accounts have unlimited funds and allowances.
contract OddToken {
    mapping(address => uint256) public balanceOf;
    uint256 private fee;
    bytes private callback;
    /// What the last callback has returned or reverted with.
    bytes public answer;
    mapping(address => bool) private isBlocked;

    error Blocked(address account);

    function setBlocked(address account, bool isBlocked_) external {
        isBlocked[account] = isBlocked_;
    }

    function configure(uint256 fee_, bytes calldata callback_) external {
        (fee, callback) = (fee_, callback_);
    }

    function transfer(address to, uint256 value) external {
        balanceOf[msg.sender] -= value;
        transferFrom(msg.sender, to, value);
    }

    function transferFrom(address, address to, uint256 value) public {
        if (isBlocked[to]) revert Blocked(to);
        balanceOf[to] += value - fee;
        if (callback.length != 0) (, answer) = msg.sender.call(callback);
    }
}
