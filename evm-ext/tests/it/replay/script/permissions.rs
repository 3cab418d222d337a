//! The permissioned network: members' permissions, gas quotas, and a precompile that a vote activates.
use super::{
    devices::*,
    governance::{
        Change, admit, consent, expel, reject, schedule_fork, set_gateway, set_parameter, set_permission, set_validator,
    },
    requests::{read, respond},
    triggers::trigger,
    *,
};
use alloy_primitives::TxKind;
use pervade_chainspec::{Activation, BaseFeeRule, BeneficiaryRule, PermissionRule, params::CREATE2_DEPLOYER_ADDRESS};
use pervade_contracts::{
    IContractDatabase, IGovernance, ISemantics,
    IThings::{self, Aggregation, Trigger, TriggerKind},
};

pub(super) fn genesis() -> String {
    let mut members = vec![
        MemberConfig {
            accounts: addresses(&[OWNER, GATEWAYS[0]]),
            ..MemberConfig::new("operator", VALIDATORS[0].address())
        },
        MemberConfig { accounts: (0..254).map(unused_address).collect(), ..MemberConfig::new("acme", ADMIN.address()) },
    ];
    // The network has room for one more member, and acme for one more account.
    members.extend((2..255).map(|number| MemberConfig::new(format!("m{number}"), unused_address(1_000 + number))));
    genesis_file(NetworkParams {
        members,
        gas_limit: 100_000_000,
        transaction_gas_limit: 100_000_000,
        base_fee: BaseFeeRule::Zero,
        permissions: PermissionRule::On,
        beneficiary: BeneficiaryRule::Fixed { address: unused_address(2_000) },
        precompiles: PrecompileActivations {
            contract_database: Activation::Never,
            semantics: Activation::Block(2),
            ..PrecompileActivations::all_from_genesis()
        },
        ..NetworkParams::new(7102, vec![validator(VALIDATORS[0], 1)])
    })
}

/// Passes a proposal with the only validator's vote, and waits until it applies.
#[track_caller]
fn enact(chain: &mut Recorder, change: Change) {
    chain.send(VALIDATORS[0], change.proposal(chain)).gives("Enacted");
    chain.blocks(2);
}

pub(super) fn record(chain: &mut Recorder) {
    activations(chain);
    limits(chain);
    creations(chain);
    quotas(chain);
}

fn activations(chain: &mut Recorder) {
    let subject = ISemantics::subjectOfCall { identifier: "a".into() };
    chain.send(OWNER, subject.clone()).gives("failed");
    chain.block();
    chain.send(OWNER, subject).any();
    let open = IContractDatabase::openCall { salt: word(1) };
    let time = chain.now + 3_600;
    reject(chain, schedule_fork("contractDatabase", time - 1), "ProposalFault.ForkTooSoon");
    enact(chain, schedule_fork("contractDatabase", time));
    chain.wait(3_599);
    chain.send(OWNER, open.clone()).gives("failed");
    chain.wait(1);
    chain.send(OWNER, open).gives("OwnerSet");
    reject(chain, schedule_fork("contractDatabase", time + 9_999), "ProposalFault.ForkActive");
}

fn limits(chain: &mut Recorder) {
    chain.send(ADMIN, consent(chain, account(14), "acme"));
    chain.send(ADMIN, consent(chain, account(15), "acme")).gives("Limit.MemberAccounts");
    enact(chain, admit("reader", OTHER.address(), 1, Vec::new()));
    reject(chain, admit("late", OUTSIDER.address(), 1, Vec::new()), "ProposalFault.TooManyMembers");
    for number in 0..64 {
        chain.send(VALIDATORS[0], set_gateway(unused_address(number), true).proposal(chain));
    }
    reject(chain, set_gateway(GATEWAYS[0].address(), true), "ProposalFault.TooManyGateways");
    enact(chain, set_gateway(unused_address(7), false));
    enact(chain, set_gateway(GATEWAYS[0].address(), true));
    chain.send(OWNER, IGovernance::gatewaysCall {});
}

fn creations(chain: &mut Recorder) {
    let code = consumer_code(THINGS_ADDRESS);
    let create2 = |salt| [word(salt).as_slice(), &init_code(&code)].concat();
    let deployer = TxKind::Call(CREATE2_DEPLOYER_ADDRESS);
    // This factory runs CREATE with its calldata.
    let factory = chain.deploy(ADMIN, &hex!("365f5f37 365f5f f0 00"));
    let every = Trigger { interval: 1, maxFirings: 1, ..trigger(TriggerKind::Every) };
    for (salt, permissions) in [1, 3, 5, 9].into_iter().enumerate() {
        enact(chain, set_permission(OTHER.address(), permissions));
        let outcome = |bit| if permissions & bit == 0 { "NotAuthorized" } else { "ok" };
        chain.transact(OTHER, deployer, create2(salt)).gives(outcome(2));
        chain.transact(OTHER, factory.into(), init_code(&code)).gives(outcome(2));
        chain.send(OTHER, registration(&format!("urn:reader:{salt}"))).gives(outcome(4));
        let create = IThings::createTriggerCall { trigger: Trigger { maxFeePerGas: 0, ..every.clone() } };
        chain.send(OTHER.through(consumer(0).address()), create).gives(outcome(8));
        chain.send(OTHER, IGovernance::permissionsOfCall { account: OTHER.address() });
    }
    let shared = CREATE2_DEPLOYER_ADDRESS.create2_from_code(word(1), init_code(&code));
    for account in [factory, factory.create(1), shared, OUTSIDER.address()] {
        chain.send(OTHER, IGovernance::memberOfCall { account });
        chain.send(OTHER, IGovernance::permissionsOfCall { account });
    }
}

fn quotas(chain: &mut Recorder) {
    // The quota is exactly the maximum gas of two of the costly calls below.
    enact(chain, set_parameter("quotaGas", uint(3_048_000)));
    let [first, second] = [(); 2].map(|()| ADMIN.through(chain.deploy(ADMIN, &consumer_code(THINGS_ADDRESS))));
    let thing = sensor(chain, "urn:quota");
    let create = |trigger| IThings::createTriggerCall { trigger: Trigger { thing, maxFeePerGas: 0, ..trigger } };
    let publish = |chain: &mut Recorder, count| {
        let messages = vec![message(chain, thing, B256::ZERO, "on"); count];
        chain.send(GATEWAYS[0], IThings::publishBatchCall { messages });
    };
    // The contracts of one member share a quota, so these calls are spread over several hours.
    for contract in [first, second] {
        chain.send(OWNER, grant(thing, contract));
        let costly = Trigger { action: USE_ALL_GAS.into(), actionGas: 1_000_000, ..trigger(TriggerKind::Every) };
        chain.send(contract, create(Trigger { startTime: chain.now, interval: 1, maxFirings: 3, ..costly }));
    }
    for _ in 0..3 {
        chain.wait(1);
        chain.wait(3_599 - chain.now % 3_600);
        chain.wait(1);
    }
    // Evaluation uses up a quota of its own, and then goes on with credit.
    let on_messages = IThings::createMessageTriggerCall { trigger: create(trigger(TriggerKind::Published)).trigger };
    let [id, other] = [(); 2].map(|()| chain.get(first, on_messages.clone()));
    publish(chain, 128);
    chain.wait(3_600);
    chain.send(OWNER, IThings::resumeTriggerCall { triggerId: id }).gives("TriggerNotSuspended");
    chain.send(first, IThings::deleteTriggerCall { triggerId: other });
    chain.blocks(2);
    // An expulsion withholds callbacks and actions, and a readmission lets the member retry them.
    let request = IThings::Request { maxFeePerGas: 0, ..read(chain, thing, Aggregation::Gateway) };
    let request_id = chain.get(second, IThings::requestCall { request_: request });
    enact(chain, expel("acme"));
    let report = respond(chain, request_id, &GATEWAYS[..1], b"21");
    chain.send(OWNER, report);
    publish(chain, 1);
    chain.wait(3_600);
    chain.send(OWNER, IThings::resumeTriggerCall { triggerId: id }).gives("NotAuthorized");
    chain.delegate(OWNER, ADMIN, first.address()).gives("NotAuthorized");
    chain.transact(OWNER, ADMIN.address().into(), Vec::new()).gives("NotAuthorized");
    // An account without a member needs no permission for its delegated code.
    chain.delegate(OWNER, account(99), unused_address(0));
    enact(chain, admit("acme", ADMIN.address(), 15, Vec::new()));
    chain.delegate(OWNER, ADMIN, unused_address(0));
    // The delegation has changed the admin's nonce.
    chain.block();
    let retry = IThings::retryCallbackCall { requestId: request_id, callbackGas: 200_000 };
    chain.send(OWNER, retry.clone()).gives("NotAuthorized");
    chain.send(ADMIN, retry).gives("StatusChanged");
    chain.send(first, IThings::deleteTriggerCall { triggerId: id });
    // A full list of accounts does not keep a vote from replacing the admin, and a small set may change freely.
    enact(chain, admit("acme", account(15).address(), 15, Vec::new()));
    chain.send(OWNER, IGovernance::memberOfCall { account: ADMIN.address() });
    enact(chain, set_validator(validator(VALIDATORS[0], 9)));
    // The sweep repeats calls of the previous admin.
    chain.send(account(15), IGovernance::revokeAccountCall { account: unused_address(0) });
    chain.send(account(15), IGovernance::addAccountCall { account: ADMIN.address(), consent: Bytes::new() });
    // The outsider of the sweep needs the permission to send.
    enact(chain, set_permission(OUTSIDER.address(), 1));
}
