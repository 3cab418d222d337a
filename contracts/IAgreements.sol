// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./IThings.sol";

/// @title Agreements, the contract at 0x0000000000000000000000000000000000007105
/// @notice A customer pays a supplier what the terms compute from readings. Nodes run the terms and state the result, and this contract
/// compares their statements and moves the money. docs/specification/agreements.md specifies the functions.
/// Times are in Unix seconds, amounts in the currency's smallest unit, and shares in basis points. IDs start at 1, and periods at 0.
/// An amendment is an offer that replaces the one in force. The first offer is version 0, and each amendment makes the next version.
interface IAgreements {
    enum Phase {
        /// The agreement does not exist.
        None,
        /// The offer is waiting for an acceptance or a consent.
        Offered,
        /// The agreement is in force.
        Active,
        /// All periods of the agreement are settled, or the parties have canceled it.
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

    /// @notice Who has decided a statement or a held amount. Timeout pays each Amount's `byDefault`, and Estimate its `byEstimate`.
    enum Decider { Parties, Arbiter, Referee, Timeout, Estimate }

    /// @notice Who bears missing readings if no one decides. A party gets the end of a bill's range that is worse for it. Neither pays the estimate.
    enum Bearer { Neither, Supplier, Customer }

    /// @notice The reason for InvalidOffer.
    enum OfferFault {
        /// The supplier and the customer must be two different, nonzero accounts, and the proposer must be one of them.
        Parties,
        /// There must be 1 to 128 payees, and none may be zero.
        Payees,
        /// A party cannot be the arbiter or the referee.
        Neutrality,
        /// A private or confidential agreement needs a named arbiter that belongs to a member.
        Arbiter,
        /// The address of the terms has no code with the hash termsHash; deploy the terms first.
        Terms,
        /// There must be 1 to 16,384 items. The annexBytes must be 1 to 4 MiB, or zero if the agreement is private or confidential or keeps its annex.
        Annex,
        /// There can be at most 64 things, and 32 different private streams or devices.
        Streams,
        /// There must be 2 to 121 ascending boundaries below 2^36, and an earlyEnd must be between the first and the last.
        Boundaries,
        /// The waiting, response and ruling times must be 1 second to 366 days, the margin, the notice and the time for corrections at most 366 days, and the expiry within 60 days.
        Durations,
        /// An agreement on account has no token, and any other token must be a contract.
        Currency,
        /// The maxCharge, the maxCredit and the arbitrationDeposit must be below 2^120.
        Amounts,
        /// A confidential agreement must be on account, with a maxCharge and a maxCredit of zero.
        Confidential,
        /// A first offer must have an empty amendment and no earlyEnd.
        Amendment,
        /// A list of devices must be defined first and needs a margin, and each stream can have only one.
        DeviceList
    }

    /// @notice The reason for InvalidStatement.
    enum StatementFault {
        /// There must be one amount per payee, or none if the agreement is confidential. No due plus held may exceed int128, and no part may exceed the held amount.
        Amounts,
        /// The value of isHeld must say whether any amount is held.
        HeldFlag,
        /// The value of billedUntil must not be after the end of the period.
        BilledUntil,
        /// A statement must hold nothing while late readings count, and must be complete before the end of the period.
        Early,
        /// The basis can have at most 4,096 bytes.
        Basis,
        /// It is not the statement that has decided the period.
        NotDecided
    }

    /// @notice The reason for InvalidAmendment.
    enum AmendmentFault {
        /// It does not name this agreement and the version in force, or a party has given notice since; propose it again.
        Outdated,
        /// It is not pending, because it was declined or replaced, or another amendment has come into force.
        NotPending,
        /// The parties, the terms' code, the currency, and whether the agreement is public or confidential cannot change.
        Fixed,
        /// Boundaries, payees, items and shared streams can only be appended, but the last boundary can also move to a later time.
        Order,
        /// It would take effect or end the agreement in a period that is already decided; correct that period's bill instead.
        Decided,
        /// There must be no lump sums, or one below 2^120 for each payee. A confidential agreement has them in its annex.
        LumpSums,
        /// Only a settled period can be corrected, and an agreement that has ended takes only corrections, or a fee if it was canceled.
        Correction,
        /// The agreement already has 1,000 amendments.
        TooMany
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

    /// @notice The parameters of an item after a time.
    struct ParameterChange { uint64 time; bytes parameters; }

    /// @notice The replacement of a key, a meter or a mapping.
    /// @param source An index into the item's sources.
    /// @param time The time after which the readings of `next` count.
    /// @param lastValue The old counter's last value at the property's scale, if isCounter is set.
    /// @param firstValue The new counter's first value.
    struct SourceChange { uint16 source; uint64 time; Source next; bool isCounter; int128 lastValue; int128 firstValue; }

    /// @notice The seconds by which local time is ahead of UTC, from a time until the next entry.
    struct UtcOffset { uint64 from; int32 offset; }

    /// @notice What gets one bill per period, such as one shipment or one meter of a fleet. The items are in the offer's annex.
    /// @param name A label for people.
    /// @param payee An index into the offer's payees.
    /// @param lowest The lowest amount per period, which is negative if the supplier may have to pay.
    /// @param highest The highest amount per period.
    /// @param gapCap The most per period by which the bearer of gaps can be worse off than with the estimate, or zero for no limit.
    /// @param from The time after which the item is billed, or zero for the agreement's start.
    /// @param until The time up to which the item is billed, or zero for the agreement's end.
    /// @param parameterChanges In ascending order of time. The terms run once for each part of a period.
    /// @param sourceChanges In ascending order of time.
    struct Item {
        string name;
        uint16 payee;
        int128 lowest;
        int128 highest;
        uint128 tolerance;
        uint128 gapCap;
        uint64 from;
        uint64 until;
        bytes parameters;
        Source[] sources;
        UtcOffset[] utcOffsets;
        ParameterChange[] parameterChanges;
        SourceChange[] sourceChanges;
    }

    /// @notice Private readings that the parties may read, and that cannot be erased, while the agreement is in force.
    /// @param device The tag of a device, or zero for the whole stream. From version 4 on, it can be the ID of a list of devices, which
    /// an amendment can replace with another.
    /// @param from The start of the shared time, or zero for the agreement's start. The nearest reading on each side is shared too.
    /// @param until The end of the shared time, or zero for the agreement's end.
    struct SharedStream { bytes32 stream; bytes32 device; uint64 from; uint64 until; }

    /// @param expiry The last time at which the offer can come into force.
    /// @param boundaries The start of the first period, and the end of each period.
    /// @param earlyEnd The time at which an amendment ends the agreement, which can cut a period, or zero. An end at the start cancels it.
    /// @param minimumEnd The earliest time to which one party alone can end the agreement.
    /// @param noticeSeconds How long before the end a party must give notice, or fund further periods.
    /// @param marginSeconds How far outside a period its neighboring readings can be.
    /// @param waitingSeconds The time for late readings, and again for the arbiter to collect evidence.
    /// @param responseSeconds The time for the parties to state after the closing.
    /// @param rulingSeconds The time for people to divide a held amount.
    /// @param correctionSeconds The time after a period's end in which the referee can sign a correction in place of a party.
    struct Timing {
        uint64 expiry;
        uint64[] boundaries;
        uint64 earlyEnd;
        uint64 minimumEnd;
        uint32 noticeSeconds;
        uint32 marginSeconds;
        uint32 waitingSeconds;
        uint32 responseSeconds;
        uint32 rulingSeconds;
        uint32 correctionSeconds;
    }

    /// @param token The ERC-20 token of an escrow, or zero for ether and for an agreement on account.
    /// @param currency The ISO 4217 code of an agreement on account, or zero for an escrow.
    /// @param maxCharge The sum of the items' positive highest amounts, which the customer funds per period of an escrow.
    /// @param maxCredit The negated sum of the items' negative lowest amounts, which the supplier funds per period of an escrow.
    /// @param arbitrationDeposit The wei that each party deposits per period. It returns unless the period is disputed.
    struct Money { address token; bytes3 currency; uint128 maxCharge; uint128 maxCredit; Bearer gapBearer; uint128 arbitrationDeposit; }

    /// @notice What makes an offer an amendment. All fields of a first offer are zero or empty.
    /// @param replaces The hash of the offer in force.
    /// @param time The earliest time whose bills it changes, or zero if it changes none. It is void once a period after that is decided.
    /// @param isCorrection Whether the lump sums correct the settled period `period`. Otherwise they are a fee.
    /// @param lumpSums What each payee gets once, which is negative if the supplier pays. The list can be empty.
    struct Amendment { uint64 agreement; bytes32 replaces; uint64 time; bool isCorrection; uint16 period; int128[] lumpSums; }

    /// @notice The contract stores only `keccak256(abi.encode(offer))`, so callers pass the offer in force again, from its event.
    /// @param proposer The party that makes the offer.
    /// @param arbiter The account whose agent decides a dispute, or zero for the validators.
    /// @param referee The account that can divide a held amount and sign some amendments in place of a party, or zero.
    /// @param termsHash The Keccak-256 hash of the runtime code at `terms`.
    /// @param annexRoot The salted Merkle root of the items and the details.
    /// @param annexBytes The size of the published annex, which for an amendment has only the changed items. It is zero if there are private
    /// streams, if the agreement is confidential, or if an amendment keeps the annexRoot.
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
        Amendment amendment;
    }

    /// @notice Something that the customer pays for with an offer, such as a device.
    /// @param group Two claims on one topic conflict, unless they have the same group and that is not zero.
    struct Claim { bytes16 topic; uint32 group; }

    /// @notice Binds a customer's signature to its review. The signature fails if the customer has made a conflicting claim for some of
    /// the same time since. The contract ignores this for a supplier.
    /// @param blockNumber The latest block that the review has seen.
    /// @param claims Each with another topic.
    struct Reviewed { uint64 blockNumber; Claim[] claims; }

    /// @notice The sum of one payee's bills. The payee gets `due` and a part of `held`.
    /// @param byDefault The part that it gets if no one decides.
    /// @param byEstimate The part that it gets by the estimates.
    struct Amount { int128 due; uint128 held; uint128 byDefault; uint128 byEstimate; }

    /// @param bills The Merkle root of the items' bills.
    /// @param billedUntil The end of the period, less the longest time that a bill leaves to the next one.
    /// @param isComplete Whether every bill is complete, so that no period follows.
    /// @param supplierReserve The funds that an escrow keeps of the supplier for that time, or zero on account.
    /// @param customerReserve The same for the customer.
    /// @param amounts One amount per payee, or none if the agreement is confidential.
    struct Statement { bytes32 bills; uint64 billedUntil; bool isHeld; bool isComplete; uint128 supplierReserve; uint128 customerReserve; Amount[] amounts; }

    /// @notice What a colleague may do for a party. The colleague must be an active account or contract of the party's member.
    /// @param canSign Whether it can offer, accept, fund, amend, decline and end agreements, and divide held amounts.
    /// @param canInvoice Whether it can record payments.
    /// @param token With `currency`, the currency of the limit, as in Money.
    /// @param limit The highest value of an offer that it can sign: the larger of maxCharge and maxCredit for each period, plus the lump sums.
    /// For an amendment, the highest of these amounts in any version counts for each period, and the lump sums of all versions add up.
    /// The largest uint128 allows any value in any currency, and confidential agreements.
    struct Mandate { bool canSign; bool canInvoice; address token; bytes3 currency; uint128 limit; }

    /// @param offerHash The hash of the first offer.
    /// @param version The number of amendments that have come into force.
    /// @param periods The number of periods that both parties have funded, up to any notice. It can grow until the notice for the last of them starts.
    /// @param decided The number of periods that are Held or Settled. Only the next one takes statements.
    /// @param supplierPeriods The number of periods that the supplier has funded, or zero if it has not accepted.
    /// @param maxPeriods The number of periods that are left after a notice or an early end.
    /// @param billedUntil That of the last decided statement, or the start of the agreement.
    /// @param expiry That of the first offer.
    /// @param notes The number of PaymentRecorded events.
    /// @param notedBlock The block of the latest one, or zero.
    struct AgreementState {
        bytes32 offerHash;
        Phase phase;
        bool hasNamedArbiter;
        uint64 offeredBlock;
        uint64 billedUntil;
        uint16 version;
        uint32 publishedBytes;
        uint16 periods;
        uint16 decided;
        uint16 supplierPeriods;
        uint16 customerPeriods;
        uint16 maxPeriods;
        uint128 supplierBalance;
        uint128 customerBalance;
        address supplier;
        address customer;
        uint64 expiry;
        uint64 notes;
        uint64 notedBlock;
    }

    /// @param closedBlock The last block whose readings count, or zero if the period was never closed.
    /// @param version The version under which the period was decided.
    /// @param statement The hash `keccak256(abi.encode(statement))` of the statement that has decided the period, or zero.
    struct PeriodState { Stage stage; bool hasDeadline; bool hasPassed; uint64 closedBlock; uint16 version; bytes32 statement; }

    /// @notice The amendment that a party has proposed last, which may have expired. Its hash is zero if there is none.
    /// @param proposedBlock The block of its AmendmentProposed event.
    /// @param refereeCanSign Whether the referee can now sign in place of the other party.
    struct PendingAmendment { bytes32 offerHash; uint64 proposedBlock; uint32 publishedBytes; bool refereeCanSign; }

    /// @notice One call within a multicall.
    /// @param gasLimit The most gas that the call can use, even if it fails.
    /// @param input The calldata for a function of this contract.
    struct Step { uint32 gasLimit; bytes input; }

    event AgentSet(address indexed account, address indexed agent);
    event PolicySet(address indexed account, address indexed party, uint8 roles);
    event MandateSet(address indexed party, address indexed colleague, Mandate mandate);
    event TrustSet(address indexed account, bytes32 indexed subject, bool isTrusted);
    event Offered(uint64 indexed id, address indexed supplier, address indexed customer, Offer offer);
    /// @notice Emitted for each account, thing and stream of an offer, and for those that an amendment may add. An account is padded on the
    /// left, and zero stands for the validators.
    event Involved(uint64 indexed id, bytes32 indexed name);
    /// @notice A colleague takes the step whose events follow in this transaction.
    event ActedFor(uint64 indexed id, address indexed party, address indexed colleague);
    event AnnexPublished(uint64 indexed id, bytes32 indexed offerHash, uint32 offset, bytes part);
    /// @notice Emitted when a party proposes, accepts or funds an agreement. It has now funded the first `periods` periods.
    event PeriodsFunded(uint64 indexed id, address indexed party, uint16 periods);
    event Consented(uint64 indexed id, address indexed account);
    event PhaseChanged(uint64 indexed id, Phase phase);
    /// @notice A party has declined or withdrawn an offer or an amendment, or `account` has cleared an expired one.
    event Declined(uint64 indexed id, bytes32 indexed offerHash, address indexed account);
    /// @notice No more than `periods` periods will be billed.
    event NoticeGiven(uint64 indexed id, address indexed party, uint16 periods);
    event AmendmentProposed(uint64 indexed id, bytes32 indexed offerHash, Offer offer);
    /// @notice The other party has accepted an amendment, or another account has consented to it.
    event AmendmentSigned(uint64 indexed id, bytes32 indexed offerHash, address indexed account);
    /// @notice An amendment is in force, and its lump sums are due. All undecided statements and the other pending amendment are void.
    event Amended(uint64 indexed id, bytes32 indexed offerHash, uint16 version);
    /// @notice Emitted when the waiting time of an Open period starts, and when a period becomes Closed, Disputed or Held.
    /// @param earliestEnd The earliest time at which the deadline can pass. A halt of the chain postpones it.
    event StageStarted(uint64 indexed id, uint16 indexed period, Stage stage, uint64 earliestEnd);
    /// @param basis What the account says that it has evaluated, so that others can reproduce the bills. It is never compared.
    event Stated(uint64 indexed id, uint16 indexed period, address indexed account, Stage stage, Statement statement, bytes basis);
    /// @notice The statement of the arbiter or of one validator.
    event Ruled(uint64 indexed id, uint16 indexed period, address indexed account, Statement statement, bytes basis);
    /// @notice The statement is final, and the next period takes its carry from these bills.
    /// @param version The version in force, to which the period now belongs.
    event Decided(uint64 indexed id, uint16 indexed period, Decider decider, Statement statement, uint16 version);
    event SharesProposed(uint64 indexed id, uint16 indexed period, address indexed party, uint16[] shares);
    /// @notice A party would settle a held amount at the estimates. This replaces its proposed shares.
    event EstimateAccepted(uint64 indexed id, uint16 indexed period, address indexed party);
    /// @param shares Each payee's share of its held amount, or none unless people have named shares.
    /// @param amounts Each payee's final amount, or none if the agreement is confidential.
    event Settled(uint64 indexed id, uint16 indexed period, Decider decider, uint16[] shares, int128[] amounts);
    /// @notice The escrow could not pay this much of what `creditor` is owed.
    event Shortfall(uint64 indexed id, address indexed creditor, uint256 amount);
    /// @param version The amendment whose lump sum was paid, or zero for the bill of the period.
    /// @param isRefund Whether the note is the customer's, which counts only for a negative amount. Any other counts only for a positive one.
    event PaymentRecorded(uint64 indexed id, uint16 indexed period, uint16 version, uint16 payee, bool isRefund, string note);
    event CreditWithdrawn(address indexed account, address indexed token, address to, uint256 amount);

    /// @notice The offer is invalid. {fault}.
    error InvalidOffer(OfferFault fault);
    /// @notice This offer or amendment has already been proposed, in agreement {id}. Change its expiry to make it again.
    error DuplicateOffer(uint64 id);
    /// @notice The customer has signed for agreement {id} since this review, and may pay for the same device and time there; review again.
    error OutdatedReview(uint64 id);
    /// @notice An amendment has replaced this offer; use version {version} of the agreement.
    error Superseded(uint16 version);
    /// @notice The amendment is invalid. {fault}.
    error InvalidAmendment(AmendmentFault fault);
    /// @notice What account {party} has paid no longer covers the amendment; propose it again.
    error AmendmentUnfunded(address party);
    /// @notice The offer is in another currency than the caller's mandate, is confidential, or is worth more than the limit of {limit} units.
    error BeyondMandate(uint128 limit);
    /// @notice A mandate can only be for another active account or contract of the caller's member; add account {account} to the member first.
    error NotColleague(address account);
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
    /// @notice The caller is not the admin of the member to which account {account} belongs.
    error NotAdminOf(address account);
    /// @notice The proposer has published {published} of the annex's {size} bytes. It must publish the rest before an acceptance, in order and in parts of at least 16 KiB.
    error AnnexMismatch(uint32 published, uint32 size);
    /// @notice The offer is still waiting for account {account}.
    error ConsentMissing(address account);
    /// @notice The number of periods to fund must be from {minimum} to {maximum}.
    error InvalidPeriodCount(uint16 minimum, uint16 maximum);
    /// @notice The agreement's end became final at time {end}; only an amendment can change it.
    error LastPeriodOver(uint64 end);
    /// @notice The call must send {expected} wei.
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
    /// @notice A payment can be recorded only for a payee's settled bill or lump sum, with a note of at most 140 bytes.
    error InvalidPaymentRecord();
    /// @notice Account {account} has nothing to withdraw in this currency.
    error NoCredit(address account);
    /// @notice A token is paid only to the account that owns the credit, and only that account can send its ether elsewhere.
    error WrongRecipient();
    /// @notice The payment to {to} was refused without a reason. The credit stays; for a token, ask its issuer whether that account is blocked.
    error WithdrawalFailed(address to);
    /// @notice A token cannot call the contract for a payment while it makes another one.
    error ReentrantPayment();
    /// @notice Too little gas is left for step {index}; raise the transaction's gas limit.
    error StepGasMissing(uint256 index);

    /// @notice Names the one key that can state and rule for the caller, besides the caller itself. Zero names none.
    /// A change voids the caller's undecided statements.
    function setAgent(address agent) external;
    /// @notice Like setAgent, for an account or contract of the member whose admin the caller is. A revoked account cannot call setAgent.
    function setAgentOf(address account, address agent) external;
    /// @notice Consents in advance to all offers whose two parties are both listed for the role. A change does not affect agreements in force.
    /// @param roles A bit mask that replaces the previous one. 1: arbiter. 2: referee. 4: owner of any of the caller's private streams.
    function setPolicy(address[] calldata parties, uint8 roles) external;

    /// @notice Lets a colleague act for the caller, or with a mandate without rights takes that back. Steps already taken stay valid.
    /// Ether for a step comes from the colleague, and tokens from the caller's allowance. All refunds go to the caller.
    function setMandate(address colleague, Mandate calldata mandate) external;
    /// @notice Tells the caller's reviews that it has checked a token, the code of terms or a mapping. The contract itself ignores this.
    /// @param subject The token's address padded on the left, the hash of the code, or the mapping's ID.
    function setTrust(bytes32 subject, bool isTrusted) external;

    /// @notice Makes a first offer, and accepts it for the proposer as `accept` does.
    /// @param annex The first part of a published annex, which is usually all of it.
    function propose(Offer calldata offer, uint16 periods, bytes calldata annex, Reviewed calldata reviewed) external payable returns (uint64 id);
    /// @notice Proposes an amendment, and accepts it for the proposer as `accept` does. It replaces the proposer's pending one.
    /// @param current The offer in force.
    function amend(Offer calldata current, Offer calldata offer, uint16 periods, bytes calldata annex, Reviewed calldata reviewed) external payable;
    /// @notice Publishes the next part of the annex of an offer or amendment. Only the proposer can call this.
    function publish(Offer calldata offer, uint32 offset, bytes calldata part) external;
    /// @notice Accepts an offer or amendment, and funds its first `periods` periods. They must cover the minimum term and the notice.
    /// A party with nothing to fund has funded all. For a first offer, send the arbitrationDeposit of all periods, plus the funds if
    /// they are in ether. For an amendment, send at least what `costOf` returns. Any excess becomes the party's credit.
    function accept(Offer calldata offer, uint16 periods, Reviewed calldata reviewed) external payable;
    /// @notice Consents to an offer or amendment as its arbiter, its referee or the owner of its private streams. The last signature puts it in
    /// force. The referee's consent also replaces the other party's acceptance of an amendment that changes only the annex, the sources or
    /// the arbiter, or that corrects a bill in time and within the period's limits. An escrow then pays only what its debtor has sent.
    /// @param reviewed Counts only if the referee signs in the customer's place.
    function consent(Offer calldata offer, Reviewed calldata reviewed) external;
    /// @notice Lets a party decline or withdraw an offer or amendment, and anyone clear an expired one. The other party's refusal of an
    /// amendment that can come into force without it is only recorded.
    function decline(Offer calldata offer) external;
    /// @notice Funds further periods of an agreement in force, so that the caller has funded `periods` in total.
    function fund(Offer calldata offer, uint16 periods) external payable;
    /// @notice Lets a party end the agreement alone, with the first period that the minimum term and the notice allow.
    function giveNotice(Offer calldata offer) external;

    /// @notice States the bills of the first undecided period for a party.
    /// @param stage The stage for which the statement was made. Closed and Disputed are interchangeable.
    function state(Offer calldata offer, uint16 period, address party, Stage stage, Statement calldata statement, bytes calldata basis) external;
    /// @notice States the bills of a disputed period for the arbiter, or for a validator's account. A validator can repeat this, which counts again.
    function rule(Offer calldata offer, uint16 period, address arbiter, Statement calldata statement, bytes calldata basis) external;
    /// @notice Starts the waiting time of a period that has ended, or leaves Open or Closed after the deadline. It also puts an offer or amendment
    /// in force that no longer waits for anyone, for example because of a later policy. Anyone can call this.
    function proceed(Offer calldata offer, uint16 period) external;
    /// @notice Names each payee's share of a held amount. The referee's shares decide, as do equal shares of both parties. Agents cannot call this.
    /// @param statement The statement of the Decided event.
    /// @param shares One per payee of the offer in force. A party retracts its proposal with an empty list.
    function share(Offer calldata offer, uint16 period, Statement calldata statement, uint16[] calldata shares) external;
    /// @notice Lets the party that does not bear the gaps settle a held amount at the estimates. If neither bears them, both must call this.
    /// The bearer is that of the version under which the period was decided.
    function acceptEstimate(Offer calldata offer, uint16 period, Statement calldata statement) external;
    /// @notice Settles a held amount as the offer says for gaps on which no one decides, after the ruling time. Anyone can call this.
    function settleByDefault(Offer calldata offer, uint16 period, Statement calldata statement) external;
    /// @notice Makes several calls as the caller, in order and without value. A step that reverts or runs out of gas does not affect the others.
    function multicall(Step[] calldata steps) external returns (bool[] memory hasSucceeded);

    /// @notice Lets the creditor note the payment of a bill on account, or of what an escrow could not pay. All members see the note.
    /// The creditor is the payee or the supplier, or the customer if the amount is negative.
    /// @param version The amendment whose lump sum was paid, or zero for the bill of the settled period.
    function recordPayment(Offer calldata offer, uint16 period, uint16 version, uint16 payee, string calldata note) external;
    /// @notice Pays out an account's credit from all agreements, in a token or, for zero, in ether. Anyone can have it paid to that account.
    /// If the token or the recipient reverts with an error, the call reverts with the same one.
    /// @param to The account itself. Only for its own ether can the caller name another.
    function withdraw(address account, address token, address to) external;

    function agreementCount() external view returns (uint64);
    /// @return id The ID of the agreement with this first offer, or zero.
    function idOf(bytes32 offerHash) external view returns (uint64 id);
    function agreementOf(uint64 id) external view returns (AgreementState memory);
    /// @return offerHash The hash of a version's offer, or zero if there is no such version.
    /// @return proposedBlock The block of its Offered or AmendmentProposed event.
    function versionOf(uint64 id, uint16 version) external view returns (bytes32 offerHash, uint64 proposedBlock);
    function pendingOf(uint64 id) external view returns (PendingAmendment memory bySupplier, PendingAmendment memory byCustomer);
    /// @notice Returns what a party must pay to propose or accept an amendment with `periods` funded periods.
    /// @param current The offer in force.
    /// @return funded The number of periods that this funds: `periods`, raised or lowered to what the amendment allows.
    /// @return value The wei to send.
    /// @return tokens The allowance that the contract needs of the party.
    function costOf(Offer calldata current, Offer calldata offer, address party, uint16 periods) external view returns (uint16 funded, uint256 value, uint256 tokens);
    function periodOf(uint64 id, uint16 period) external view returns (PeriodState memory);
    /// @notice Returns the result of a period, for other contracts.
    /// @return isSettled Whether the period is settled. Only a correction can still change the amount.
    /// @return amount The sum of all payees' amounts and their corrections, limited to int128. It is zero before the settlement, and if the agreement is confidential.
    function outcomeOf(uint64 id, uint16 period) external view returns (bool isSettled, int128 amount);
    /// @return statement The hash of the party's valid statement on the first undecided period, or zero.
    /// @return remaining The number of statements that the party can still make at this stage.
    function statementOf(uint64 id, address party) external view returns (bytes32 statement, uint8 remaining);
    /// @return accounts The accounts whose acceptance or consent an offer or amendment still needs. An account appears once per role.
    function awaited(Offer calldata offer) external view returns (address[] memory accounts);
    /// @return agent The account itself if it has named no key.
    function agentOf(address account) external view returns (address agent);
    function policyOf(address account, address party) external view returns (uint8 roles);
    function mandateOf(address party, address colleague) external view returns (Mandate memory);
    /// @notice Returns the accounts whose mandates from a party have any right, including those that have left its member.
    function colleaguesOf(address party) external view returns (address[] memory);
    function trusts(address account, bytes32 subject) external view returns (bool);
    function creditOf(address account, address token) external view returns (uint256 amount);
}
