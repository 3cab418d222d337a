// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

import {IAgreements} from "../IAgreements.sol";

/// @dev The positions of the parties in arrays.
uint256 constant SUPPLIER = 0;
uint256 constant CUSTOMER = 1;
uint16 constant FULL_SHARE = 10_000;

/// @param balance The party's funds in the agreement.
/// @param deposit The wei that it has left for the arbiter.
/// @param held The most that it can still owe for Held periods.
/// @param reserve The most that it can owe for the time that the last statement has left to later bills.
struct Purse { uint128 balance; uint128 deposit; uint256 held; uint256 reserve; }

/// @param statement The hash of a party's statement on the first undecided period. It is void unless `epoch` is that of its agent.
/// @param count The number of its statements at this stage, with this agent.
/// @param total The same number with all agents.
struct Vote { bytes32 statement; uint64 epoch; uint8 count; uint8 total; }

/// @param gapBearer That of the version under which the period was decided.
/// @param shares The hash of each party's proposal for a held amount.
struct Period {
    IAgreements.Stage stage;
    uint40 deadline;
    uint40 closedBlock;
    uint16 version;
    IAgreements.Bearer gapBearer;
    int128 amount;
    bytes32 statement;
    bytes32[2] shares;
}

/// @dev A customer's claim on a topic, and the time that its offer bills. Consecutive claims of one group are merged.
/// @param previous The number of earlier purchases of the topic, which is also the index of the last of them.
struct Purchase { uint40 id; uint40 signedBlock; uint40 start; uint40 end; uint32 group; uint40 previous; }

struct Version { bytes32 offerHash; uint40 proposedBlock; }

/// @dev How an amendment differs from the offer that it replaces, which is not passed again after the proposal.
/// @param reschedules Whether the boundaries or the end change. `firstChanged` is then the first period that this affects.
/// @param fundsAnew Whether the parties fund the periods anew, because they are rescheduled or their limits change.
/// @param maxPeriods The agreement's number of periods when it was proposed.
/// @param isAppeal Whether it only hands a public agreement from its named arbiter to the validators.
/// @param standInUntil The last time at which the referee can sign in place of a party, or zero.
/// @param value The most that all versions up to this one can move together, which a colleague's mandate must cover.
struct Difference {
    bool reschedules;
    bool fundsAnew;
    uint8 firstChanged;
    uint8 maxPeriods;
    bool hasNewArbiter;
    bool isAppeal;
    uint40 standInUntil;
    uint144 value;
}

/// @dev A party's acceptance of an amendment, and what it has paid with it.
struct Signature { uint128 amount; uint128 deposit; bool isGiven; uint8 periods; }

/// @dev A pending amendment.
/// @param consents As in an Agreement. Those that it does not need are set from the start.
struct Proposal {
    bytes32 offerHash;
    uint40 proposedBlock;
    uint24 publishedBytes;
    uint40 consents;
    bool hasRefereeSigned;
    Difference difference;
    Signature[2] signatures;
}

/// @dev The members up to `settled` share one slot.
/// @param consents One bit each for the arbiter, the referee and the owner of each stream.
/// @param supplier With the members up to `notedBlock`, it only tells a node without the logs whether it needs them.
/// @param rulings The hash of the period, the version, the agent's epoch and the statement of each validator.
/// @param versions The amendments that have come into force, from 1.
/// @param proposals The pending amendment of each party.
/// @param highestLimit The highest maxCharge or maxCredit of the versions for which an amendment was proposed.
/// @param lumpSums The sum of the absolute lump sums of all versions.
/// @param hasNarrowHolds Whether it shares the nearest readings instead of the margins, as all private offers do from version 4 on.
struct Agreement {
    uint40 id;
    IAgreements.Phase phase;
    bool hasNamedArbiter;
    uint40 offeredBlock;
    uint40 billedUntil;
    uint24 publishedBytes;
    uint40 consents;
    uint16 version;
    uint8 supplierPeriods;
    uint8 customerPeriods;
    uint8 maxPeriods;
    uint8 decided;
    uint8 settled;
    address supplier;
    uint40 expiry;
    address customer;
    uint40 notes;
    uint40 notedBlock;
    Purse[2] purses;
    mapping(address party => Vote) votes;
    mapping(uint256 index => Period) periods;
    mapping(address validator => bytes32) rulings;
    mapping(uint256 number => Version) versions;
    Proposal[2] proposals;
    uint256 highestLimit;
    uint256 lumpSums;
    bool hasNarrowHolds;
}

function min(uint256 a, uint256 b) pure returns (uint256) {
    return a < b ? a : b;
}

/// @notice Returns how much `a` exceeds `b`, or zero.
function excess(uint256 a, uint256 b) pure returns (uint256) {
    return a > b ? a - b : 0;
}
