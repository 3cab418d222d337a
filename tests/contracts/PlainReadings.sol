// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// What a team would write without Pervade's precompiles: a script decodes the messages, and this contract stores one
/// word and emits one event for each.
contract PlainReadings {
    mapping(uint256 device => uint256 values) public latest;
    /// The number of messages so far, by which a benchmark checks that no transaction has failed.
    uint256 public messages;

    event Reading(uint256 indexed device, uint256 values);

    /// Stores one message of each device from `first` on.
    function store(uint256 first, uint256[] calldata values) external {
        for (uint256 i = 0; i < values.length; i++) {
            latest[first + i] = values[i];
            emit Reading(first + i, values[i]);
        }
        messages += values.length;
    }
}
