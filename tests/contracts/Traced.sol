// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// A callee that can store a value, revert, run out of gas or self-destruct.
contract Called {
    event Kept(address indexed by, uint256 indexed value, bytes data);

    error Failed(uint256 code);

    uint256 public value;

    constructor(uint256 first) payable {
        value = first;
    }

    function keep(uint256 next) external payable returns (uint256 before) {
        before = value;
        value = next;
        emit Kept(msg.sender, next, msg.data);
    }

    function fail(uint256 code) external {
        value = code;
        if (code % 3 == 0) revert Failed(code);
        require(code % 3 == 1, "requirement not met");
        assert(code % 3 == 2);
        revert();
    }

    function burn() external {
        while (true) value++;
    }

    function end(address payable heir) external {
        selfdestruct(heir);
    }
}

/// Exercises everything that a trace can show, driven by a number. The behavior does not depend on the block.
contract Traced {
    uint256 public value;
    mapping(uint256 => uint256) public slots;
    Called public called = new Called(1);

    receive() external payable {}

    /// Makes successful calls of each kind, with and without value.
    function calls(uint256 n) external payable {
        called.keep{value: msg.value / 2}(n);
        slots[n % 7] = called.value();
        (bool done, ) = address(called).delegatecall(abi.encodeCall(Called.keep, (n)));
        (bool paid, ) = msg.sender.call{value: address(this).balance}("");
        require(done && paid);
    }

    /// Causes and catches failures of each kind.
    function caught(uint256 n) external {
        try called.fail(n) {} catch {}
        try called.burn{gas: 30_000}() {} catch {}
        (bool done, ) = address(called).call{gas: 5_000}(hex"12345678");
        slots[n] = done ? 1 : 2;
    }

    /// Causes a failure that is not caught.
    function fails(uint256 n) external {
        slots[n] = n;
        called.fail(n);
    }

    /// Creates two contracts, one of which self-destructs immediately.
    function creates(uint256 n) external payable {
        Called first = new Called{value: msg.value}(n);
        Called second = new Called{salt: bytes32(n)}(n);
        first.end(payable(address(second)));
    }

    /// Makes nested calls.
    function deep(uint256 depth) external returns (uint256) {
        if (depth == 0) return called.keep(value);
        value = this.deep(depth - 1) + depth;
        return value;
    }

    /// Calls Ethereum's precompiles.
    function hashes(uint256 n) external {
        bytes memory data = abi.encode(n, "words to hash", n);
        bytes32 digest = sha256(data) ^ bytes32(ripemd160(data)) ^ keccak256(data);
        address signer = ecrecover(digest, 27, bytes32(n + 1), bytes32(n + 2));
        (, bytes memory power) = address(5).staticcall(abi.encode(32, 32, 32, n + 2, 65_537, type(uint128).max));
        slots[uint256(digest)] = uint256(bytes32(power)) ^ uint160(signer);
    }
}
