// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./IThings.sol";

/// @title Agreements, the contract at 0x0000000000000000000000000000000000007105
/// @notice A customer pays a supplier what the terms compute from readings. Nodes run the terms and state the result, and this contract
/// compares their statements and moves the money. docs/specification/agreements.md specifies the functions.
/// Times are in Unix seconds, amounts in the currency's smallest unit, and shares in basis points. IDs start at 1, and periods at 0.
interface IAgreements {
    enum Phase {
        /// The agreement does not exist.
        None,
        /// The offer is waiting for an acceptance or a consent.
        Offered,
        /// The agreement is in force.
        Active,
        /// All periods of the agreement are settled.
        Ended,
        /// The offer was declined, or has expired.
        Canceled
    }

    enum Stage {
        /// The period is open, and late readings still count.
        Open,
        /// The readings of the period are fixed, and the parties are to state.
        Closed,
        /// The period is waiting for the arbiter.
        Disputed,
        /// The period has a held amount, which people are to divide.
        Held,
        /// The period is settled.
        Settled
    }

    /// @notice Who has decided a statement or the shares of a held amount.
    enum Decider { Parties, Arbiter, Referee, Timeout }

    /// @notice The reason for InvalidOffer.
    enum OfferFault {
        /// The supplier and the customer must be two different, nonzero accounts, and the proposer must be one of them.
        Parties,
        /// There must be 1 to 256 payees, and none may be zero.
        Payees,
        /// A party cannot be the arbiter or the referee.
        Neutrality,
        /// A private or confidential agreement needs a named arbiter that belongs to a member.
        Arbiter,
        /// The address of the terms has no code with the hash termsHash; deploy the terms first.
        Terms,
        /// There must be 1 to 16,384 items. The annexBytes must be 1 to 4 MiB, or zero if the agreement is private or confidential.
        Annex,
        /// There can be at most 64 things, and 16 different private streams or devices.
        Streams,
        /// There must be 2 to 121 ascending boundaries below 2^36.
        Boundaries,
        /// The waiting, response and ruling times must be 1 second to 366 days, the margin at most 366 days, and the expiry within 60 days.
        Durations,
        /// An agreement on account has no token, and any other token must be a contract.
        Currency,
        /// The maxCharge, the maxCredit and the arbitrationDeposit must be below 2^120, and the defaultShare at most 10,000.
        Amounts,
        /// A confidential agreement must be on account, with a maxCharge and a maxCredit of zero.
        Confidential
    }

    /// @notice The reason for InvalidStatement.
    enum StatementFault {
        /// There must be one amount per payee, or none if the agreement is confidential. No due plus held may exceed int128.
        Amounts,
        /// The value of isHeld must say whether any amount is held.
        HeldFlag,
        /// The value of billedUntil must not be after the end of the period.
        BilledUntil,
        /// Before the end of the period, a statement must be complete and hold nothing.
        Early,
        /// The basis can have at most 4,096 bytes.
        Basis,
        /// It is not the statement that has decided the period.
        NotDecided
    }

    /// @notice The reason for InvalidSuccessor.
    enum SuccessorFault {
        /// The item must exist, the source must be below 64, and the key can have at most 128 bytes.
        Malformed,
        /// The time must be within the agreement, and after every period that is no longer open.
        Time,
        /// A public agreement cannot get a private source, and any other can get at most 16 further private devices.
        PrivateSource,
        /// It is already in force, or the agreement already has 65,535 successors.
        Repeated
    }

    /// @notice The origin of one series.
    /// @param thing A public thing, an instance of a public fleet, or a private stream.
    /// @param device The tag of a device in a private fleet, or zero.
    /// @param subject The asset that the readings describe, or zero for the device itself.
    /// @param key The device's public key, or empty with the keyType None. With a key, only its signed messages count.
    struct Source {
        bytes32 thing;
        bytes32 device;
        bytes32 mappingId;
        bytes32 subject;
        bytes32 property;
        IThings.TrustLevel minTrustLevel;
        IThings.KeyType keyType;
        bytes key;
    }

    /// @notice One call of the terms per period, such as one shipment or one meter of a fleet. The items are in the offer's annex.
    /// @param name A label for people.
    /// @param payee An index into the offer's payees.
    /// @param lowest The lowest amount per period, which is negative if the supplier may have to pay.
    /// @param highest The highest amount per period.
    struct Item { string name; uint16 payee; int128 lowest; int128 highest; uint128 tolerance; bytes parameters; Source[] sources; }

    /// @notice Private readings that the parties may read, and that cannot be erased, while the agreement is in force.
    /// @param device The tag of a device, or zero for the whole stream.
    struct SharedStream { bytes32 stream; bytes32 device; }

    /// @param expiry The last time at which the agreement can come into force.
    /// @param boundaries The start of the first period, and the end of each period.
    /// @param marginSeconds How far outside a period its neighboring readings can be.
    /// @param waitingSeconds The time for late readings, and again for the arbiter to collect evidence.
    /// @param responseSeconds The time for the parties to state after the closing.
    /// @param rulingSeconds The time for people to divide a held amount.
    struct Timing { uint64 expiry; uint64[] boundaries; uint32 marginSeconds; uint32 waitingSeconds; uint32 responseSeconds; uint32 rulingSeconds; }

    /// @param token The ERC-20 token of an escrow, or zero for ether and for an agreement on account.
    /// @param currency The ISO 4217 code of an agreement on account, or zero for an escrow.
    /// @param maxCharge The sum of the items' positive highest amounts, which the customer funds per period of an escrow.
    /// @param maxCredit The negated sum of the items' negative lowest amounts, which the supplier funds per period of an escrow.
    /// @param defaultShare The payees' share of a held amount on which no one rules.
    /// @param arbitrationDeposit The wei that each party deposits per period. It returns unless the period is disputed.
    struct Money { address token; bytes3 currency; uint128 maxCharge; uint128 maxCredit; uint16 defaultShare; uint128 arbitrationDeposit; }

    /// @notice The contract stores only `keccak256(abi.encode(offer))`, so callers pass the offer from the Offered event again.
    /// @param proposer The party that makes the offer.
    /// @param arbiter The account whose agent decides a dispute, or zero for the validators.
    /// @param referee The account that can divide a held amount, or zero.
    /// @param termsHash The Keccak-256 hash of the runtime code at `terms`.
    /// @param annexRoot The salted Merkle root of the items and the details.
    /// @param annexBytes The size of the published annex. It is zero if there are private streams, or if the agreement is confidential.
    /// @param maxReadings The most readings that the parties expect per period in all items, which sets the arbiter's costs.
    /// @param things Public things and fleets that the items read. They serve only to find the agreement.
    struct Offer {
        address proposer;
        address supplier;
        address customer;
        address[] payees;
        address arbiter;
        address referee;
        address terms;
        bytes32 termsHash;
        bytes32 annexRoot;
        uint32 annexBytes;
        uint32 itemCount;
        uint64 maxReadings;
        bytes32[] things;
        SharedStream[] streams;
        bool isConfidential;
        Timing timing;
        Money money;
    }

    /// @notice The sum of one payee's bills. The payee gets `due + held * share / 10000`, rounded down.
    struct Amount { int128 due; uint128 held; }

    /// @param bills The Merkle root of the items' bills.
    /// @param billedUntil The end of the period, less the longest time that a bill defers.
    /// @param isComplete Whether every bill is complete, so that no period follows.
    /// @param amounts One amount per payee, or none if the agreement is confidential.
    struct Statement { bytes32 bills; uint64 billedUntil; bool isHeld; bool isComplete; Amount[] amounts; }

    /// @notice The replacement of a key, a meter or a mapping. All members see these values.
    /// @param source An index into the item's sources.
    /// @param time The time after which the readings of `next` count.
    /// @param lastValue The old counter's last value at the property's scale, if isCounter is set.
    /// @param firstValue The new counter's first value.
    struct Successor { uint32 item; uint16 source; uint64 time; Source next; bool isCounter; int128 lastValue; int128 firstValue; }

    /// @param periods The number of periods that both parties have funded and neither has declined. It can grow until the last of them ends.
    /// @param decided The number of periods that are Held or Settled. Only the next one takes statements.
    /// @param supplierPeriods The number of periods that the supplier has funded, or zero if it has not accepted.
    /// @param maxPeriods The number of periods that are left after a decline or an early end.
    /// @param billedUntil That of the last decided statement, or the start of the agreement.
    struct AgreementState {
        bytes32 offerHash;
        Phase phase;
        bool hasNamedArbiter;
        uint64 offeredBlock;
        uint64 billedUntil;
        uint16 successors;
        uint32 publishedBytes;
        uint16 periods;
        uint16 decided;
        uint16 supplierPeriods;
        uint16 customerPeriods;
        uint16 maxPeriods;
        uint128 supplierBalance;
        uint128 customerBalance;
    }

    /// @param closedBlock The last block whose readings and successors count, or zero if the period was never closed.
    /// @param statement The hash `keccak256(abi.encode(statement))` of the statement that has decided the period, or zero.
    struct PeriodState { Stage stage; bool hasDeadline; bool hasPassed; uint64 closedBlock; bytes32 statement; }

    event AgentSet(address indexed account, address indexed agent);
    event PolicySet(address indexed account, address indexed party, uint8 roles);
    event Offered(uint64 indexed id, address indexed supplier, address indexed customer, Offer offer);
    /// @notice Emitted for each account, thing and stream of an offer. An account is padded on the left, and zero stands for the validators.
    event Involved(uint64 indexed id, bytes32 indexed name);
    event AnnexPublished(uint64 indexed id, uint32 offset, bytes part);
    /// @notice Emitted when a party proposes, accepts or funds. It has now funded the first `periods` periods.
    event PeriodsFunded(uint64 indexed id, address indexed party, uint16 periods);
    event Consented(uint64 indexed id, address indexed account);
    event PhaseChanged(uint64 indexed id, Phase phase);
    /// @notice No more than `periods` periods will be billed.
    event Declined(uint64 indexed id, address indexed party, uint16 periods);
    /// @notice Emitted when the waiting time of an Open period starts, and when a period becomes Closed, Disputed or Held.
    /// @param earliestEnd The earliest time at which the deadline can pass. A halt of the chain postpones it.
    event StageStarted(uint64 indexed id, uint16 indexed period, Stage stage, uint64 earliestEnd);
    /// @param basis What the account says that it has evaluated, so that others can reproduce the bills. It is never compared.
    event Stated(uint64 indexed id, uint16 indexed period, address indexed account, Stage stage, Statement statement, bytes basis);
    /// @notice The statement of the arbiter or of one validator.
    event Ruled(uint64 indexed id, uint16 indexed period, address indexed account, Statement statement, bytes basis);
    event Advanced(uint64 indexed id, uint16 indexed period, Statement statement);
    /// @notice The statement is final, and the next period takes its carry from these bills.
    event Decided(uint64 indexed id, uint16 indexed period, Decider decider, Statement statement);
    event SharesProposed(uint64 indexed id, uint16 indexed period, address indexed party, uint16[] shares);
    /// @param shares Each payee's share of its held amount, or none if nothing was held.
    /// @param amounts Each payee's final amount, or none if the agreement is confidential.
    event Settled(uint64 indexed id, uint16 indexed period, Decider decider, uint16[] shares, int128[] amounts);
    /// @notice The escrow could not pay this much of what `creditor` is owed.
    event Shortfall(uint64 indexed id, address indexed creditor, uint256 amount);
    event SuccessorApproved(uint64 indexed id, address indexed account, Successor successor);
    event Succeeded(uint64 indexed id, Successor successor);
    event PaymentRecorded(uint64 indexed id, uint16 indexed period, uint16 payee, string note);
    event CreditWithdrawn(address indexed account, address indexed token, address to, uint256 amount);

    /// @notice The offer is invalid. {fault}.
    error InvalidOffer(OfferFault fault);
    /// @notice This offer has already been made, as agreement {id}. Change its expiry to make it again.
    error DuplicateOffer(uint64 id);
    /// @notice The offer expired at time {expiry}; make a new one.
    error OfferExpired(uint64 expiry);
    /// @notice The arbitrationDeposit does not cover the arbiter's costs; it must be at least {minimum} wei.
    error DepositTooLow(uint256 minimum);
    /// @notice This is not possible now. {phase}.
    error WrongPhase(Phase phase);
    /// @notice This is not possible at this stage. {stage}.
    error WrongPeriodStage(Stage stage);
    /// @notice Account {account} does not have the role in this agreement that the call needs.
    error WrongRole(address account);
    /// @notice The caller is not the agent of account {account}; that account must call setAgent first.
    error NotAgent(address account);
    /// @notice The proposer has published {published} of the annex's {size} bytes. It must publish the rest before an acceptance, in order and in parts of at least 16 KiB.
    error AnnexMismatch(uint32 published, uint32 size);
    /// @notice The offer is still waiting for account {account}.
    error ConsentMissing(address account);
    /// @notice The number of periods must be more than the {funded} that the caller has funded, and at most {maximum}.
    error InvalidPeriodCount(uint16 funded, uint16 maximum);
    /// @notice The last period ended at time {end}, so the number of periods can no longer change.
    error LastPeriodOver(uint64 end);
    /// @notice The call must send exactly {expected} wei.
    error WrongValue(uint256 expected);
    /// @notice The token did not transfer exactly {amount} units. Check the balance and the allowance; tokens with a transfer fee are not supported.
    error TokenNotReceived(uint256 amount);
    /// @notice Period {period} is not part of the agreement, or has not been funded.
    error UnknownPeriod(uint16 period);
    /// @notice Period {period} must be decided first.
    error EarlierPeriodUndecided(uint16 period);
    /// @notice The period has not ended, or its deadline has not passed; try again later.
    error TooEarly();
    /// @notice The statement is invalid. {fault}.
    error InvalidStatement(StatementFault fault);
    /// @notice A party can state three times while a period is open, and once afterward.
    error TooManyStatements();
    /// @notice There must be one share per payee, each from 0 to 10,000.
    error InvalidShares();
    /// @notice The successor is invalid. {fault}.
    error InvalidSuccessor(SuccessorFault fault);
    /// @notice A payment can be recorded only for a payee of an agreement on account, with a note of at most 140 bytes.
    error InvalidPaymentRecord();
    /// @notice Account {account} has nothing to withdraw in this currency.
    error NoCredit(address account);
    /// @notice The payment to {to} failed; withdraw to another account.
    error WithdrawalFailed(address to);
    /// @notice A token cannot call the contract for a payment while it makes another one.
    error ReentrantPayment();

    /// @notice Names the one key that can state and rule for the caller, besides the caller itself. Zero names none.
    /// A change voids the caller's undecided statements.
    function setAgent(address agent) external;
    /// @notice Consents in advance to all offers whose two parties are both listed for the role. A change does not affect agreements in force.
    /// @param roles A bit mask that replaces the previous one. 1: arbiter. 2: referee. 4: owner of any of the caller's private streams.
    function setPolicy(address[] calldata parties, uint8 roles) external;

    /// @notice Makes an offer, and accepts it for the proposer as `accept` does.
    /// @param annex The first part of a published annex, which is usually all of it.
    function propose(Offer calldata offer, uint16 periods, bytes calldata annex) external payable returns (uint64 id);
    /// @notice Publishes the next part of the annex. Only the proposer can call this.
    function publish(Offer calldata offer, uint32 offset, bytes calldata part) external;
    /// @notice Accepts an offer, and funds its first `periods` periods, which must be at least one. A party with nothing to fund has funded all.
    /// Send the arbitrationDeposit of all the offer's periods, plus the funds if they are in ether.
    function accept(Offer calldata offer, uint16 periods) external payable;
    /// @notice Consents to an offer as its arbiter, its referee or the owner of its private streams. The last acceptance or consent starts the agreement.
    function consent(Offer calldata offer) external;
    /// @notice Funds further periods of an agreement in force, so that the caller has funded `periods` in total.
    function fund(Offer calldata offer, uint16 periods) external payable;
    /// @notice Lets a party cancel an offer, or make the running period the last one. Anyone can cancel an expired offer.
    function decline(Offer calldata offer) external;

    /// @notice States the bills of the first undecided period for a party.
    /// @param stage The stage for which the statement was made. Closed and Disputed are interchangeable.
    function state(Offer calldata offer, uint16 period, address party, Stage stage, Statement calldata statement, bytes calldata basis) external;
    /// @notice States the bills of a disputed period for the arbiter, or for a validator's account. A validator can repeat this, which counts again.
    function rule(Offer calldata offer, uint16 period, address arbiter, Statement calldata statement, bytes calldata basis) external;
    /// @notice Starts the waiting time of a period that has ended, or leaves Open or Closed after the deadline. It also starts an agreement
    /// whose last consent has come from a later policy. Anyone can call this.
    function proceed(Offer calldata offer, uint16 period) external;
    /// @notice Names each payee's share of a held amount. The referee's shares decide, as do equal shares of both parties. Agents cannot call this.
    /// @param statement The statement of the Decided event.
    /// @param shares One per payee. A party retracts its proposal with an empty list.
    function share(Offer calldata offer, uint16 period, Statement calldata statement, uint16[] calldata shares) external;
    /// @notice Divides a held amount by the default share, after the ruling time. Anyone can call this.
    function shareByDefault(Offer calldata offer, uint16 period, Statement calldata statement) external;
    /// @notice Approves a successor. It takes any two of the supplier, the customer and the referee, and the owner of a private device that is not shared yet.
    function succeed(Offer calldata offer, Successor calldata successor) external;

    /// @notice Lets a payee or the supplier note that a settled period of an agreement on account has been paid. All members see the note.
    function recordPayment(Offer calldata offer, uint16 period, uint16 payee, string calldata note) external;
    /// @notice Pays out the caller's credit from all agreements, in a token or, for zero, in ether.
    function withdraw(address token, address to) external;

    function agreementCount() external view returns (uint64);
    /// @return id The ID of the agreement with this offer, or zero.
    function idOf(bytes32 offerHash) external view returns (uint64 id);
    function agreementOf(uint64 id) external view returns (AgreementState memory);
    function periodOf(uint64 id, uint16 period) external view returns (PeriodState memory);
    /// @notice Returns the result of a period, for other contracts.
    /// @return isSettled Whether the amount is final.
    /// @return amount The sum of all payees' amounts, limited to int128. It is zero before the settlement, and if the agreement is confidential.
    function outcomeOf(uint64 id, uint16 period) external view returns (bool isSettled, int128 amount);
    /// @return statement The hash of the party's valid statement on the first undecided period, or zero.
    /// @return remaining The number of statements that the party can still make at this stage.
    function statementOf(uint64 id, address party) external view returns (bytes32 statement, uint8 remaining);
    /// @return accounts The accounts whose acceptance or consent an offer still needs. An account appears once per role.
    function awaited(Offer calldata offer) external view returns (address[] memory accounts);
    /// @return agent The account itself if it has named no key.
    function agentOf(address account) external view returns (address agent);
    function policyOf(address account, address party) external view returns (uint8 roles);
    function creditOf(address account, address token) external view returns (uint256 amount);
}
