// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

/// A counter for deployment tests.
contract Counter {
    uint256 public count;

    event Counted(uint256 count);

    constructor(uint256 start) {
        count = start;
    }

    function add(uint256 steps) external {
        count += steps;
        emit Counted(count);
    }
}
