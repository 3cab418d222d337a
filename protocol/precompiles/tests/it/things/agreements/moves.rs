//! Random calls of every function that changes the state, with arguments that are derived from its signature.
use super::*;
use pervade_contracts::{IContractDatabase, IFleetCommands, IGovernance, ITotals, Rules};
use rand::{Rng, rngs::StdRng, seq::IndexedRandom};
use std::{collections::BTreeMap, sync::LazyLock};

/// The precompile (or `None` for the agreement) and the signature of each function, and whether it is payable.
static FUNCTIONS: LazyLock<Vec<(Option<Address>, String, bool)>> = LazyLock::new(|| {
    let interfaces = [
        IThings::abi::contract(),
        IPrivateStreams::abi::contract(),
        abi::abi::contract(),
        ITotals::abi::contract(),
        IFleetCommands::abi::contract(),
        IGovernance::abi::contract(),
        IContractDatabase::abi::contract(),
        ISemantics::abi::contract(),
    ];
    let declared = interfaces.iter().flat_map(|interface| interface.functions.values().flatten());
    let mutabilities: BTreeMap<_, _> =
        declared.map(|it| (it.selector().0, it.state_mutability.as_json_str())).collect();
    // The rules list every function of every precompile, so those of a new interface are played too.
    let mut all = Vec::new();
    for changes in Rules::LATEST.functions {
        for (selector, signature) in changes.added {
            let mutability = mutabilities.get(&selector.to_be_bytes()).copied().unwrap_or("payable");
            if mutability.ends_with("payable") {
                all.push((Some(changes.precompile), (*signature).to_owned(), mutability == "payable"));
            }
        }
    }
    let sources = concat!(
        include_str!("../../../../../../contracts/Agreement.sol"),
        include_str!("../../../../../../contracts/examples/ColdChain.sol")
    );
    for declaration in sources.lines().filter_map(|line| line.strip_prefix("    function ")) {
        if !declaration.starts_with('_') && !declaration.contains(" view ") {
            let name = declaration.split_inclusive('(').next().unwrap();
            let known = Agreement::AgreementCalls::SIGNATURES.iter().find(|signature| signature.starts_with(name));
            let signature = known.unwrap_or_else(|| panic!("the bindings lack {declaration}"));
            all.push((None, signature.to_string(), declaration.contains(" payable ")));
        }
    }
    all
});

/// Makes a random call, which may well revert. A quarter of the calls go to the agreement, and an eighth come from
/// the account of the party's validator.
pub(super) fn call_any(trip: &mut Trip, random: &mut StdRng, party: Address) -> Result<(), Failure> {
    let (precompiles, agreement) = FUNCTIONS.split_at(FUNCTIONS.partition_point(|(to, ..)| to.is_some()));
    let (to, signature, is_payable) =
        if random.random_ratio(1, 4) { agreement } else { precompiles }.choose(random).unwrap();
    let arguments = Arguments { trip, random }.encode(&signature[signature.find('(').unwrap()..]).0;
    let input = [&keccak256(signature)[..4], &arguments.concat()].concat();
    let from = if random.random_ratio(1, 8) { validator(0) } else { party };
    let amounts = [0, FEE, PRICE + FEE, trip.harness.balance(from).to::<u64>() / 100];
    let wei = if *is_payable { *amounts.choose(random).unwrap() } else { 0 };
    let before = trip.harness.balance(trip.escrow);
    trip.harness.transact(from, to.unwrap_or(trip.escrow), U256::from(wei), input.into())?;
    if to.is_some() {
        trip.gifts += trip.harness.balance(trip.escrow).saturating_sub(before);
    }
    Ok(())
}

struct Arguments<'a> {
    trip: &'a Trip,
    random: &'a mut StdRng,
}

impl Arguments<'_> {
    /// Encodes random values for a tuple type, and returns whether it is dynamic. Strings are empty, and arrays have up to one element.
    fn encode(&mut self, tuple: &str) -> (Vec<B256>, bool) {
        let mut depth = 0;
        let kinds = tuple[1..tuple.len() - 1].split_terminator(|character| {
            depth += i32::from(character == '(') - i32::from(character == ')');
            depth == 0 && character == ','
        });
        let fields: Vec<_> = kinds.map(|kind| self.value(kind)).collect();
        let size: usize = fields.iter().map(|(words, is_dynamic)| if *is_dynamic { 1 } else { words.len() }).sum();
        let (mut head, mut tail) = (Vec::new(), Vec::new());
        for (words, is_dynamic) in fields {
            if is_dynamic {
                head.push(U256::from(32 * (size + tail.len())).into());
                tail.extend(words);
            } else {
                head.extend(words);
            }
        }
        ([&head[..], &tail].concat(), !tail.is_empty())
    }

    fn value(&mut self, kind: &str) -> (Vec<B256>, bool) {
        let (trip, random) = (self.trip, &mut *self.random);
        let word = match kind {
            _ if kind.ends_with("[]") && random.random() => {
                let element = self.encode(&format!("({})", &kind[..kind.len() - 2])).0;
                return ([vec![B256::with_last_byte(1)], element].concat(), true);
            }
            _ if kind.ends_with(']') || ["bytes", "string"].contains(&kind) => return (vec![B256::ZERO], true),
            _ if kind.starts_with('(') => return self.encode(kind),
            "address" => [trip.escrow, SUPPLIER, CUSTOMER, ARBITER, RELAYER].choose(random).unwrap().into_word(),
            "bytes32" => *[trip.terms.thing, trip.terms.thing, B256::ZERO].choose(random).unwrap(),
            "bool" | "uint8" => B256::with_last_byte(*[0, 1, 3, 8].choose(random).unwrap()),
            _ => U256::from(*[0, 0, 1, 1, 1, 2, PRICE, u32::MAX.into()].choose(random).unwrap()).into(),
        };
        (vec![word], false)
    }
}
