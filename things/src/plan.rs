//! [`Plan`]: an action while it is being prepared.
use crate::{
    chain::{Chain, Result},
    description::is_fleet,
    mapping::{MappingDefinition, ModelCall, ModelStep},
    time::format_time,
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::{SolCall, SolError};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IPrivateStreams, ISemantics, IThings, Rules};
use pervade_evm_ext::{CallOutcome, revert_reason};
use pervade_private_store::Definition;
use pervade_rpc_types::{
    FindingSeverity, MappingTexts, Part, PreparedThingAction, PreparedTransaction, PrivateDefinition, RegisteredThing,
    Sentence, sentence,
};
use std::collections::{BTreeMap, BTreeSet};

/// The transactions, effects and objections so far.
pub(crate) struct Plan<'a> {
    pub(crate) chain: Chain<'a>,
    /// The account that will sign.
    pub(crate) account: Address,
    pub(crate) result: PreparedThingAction,
    /// The mappings of the request, which may not be on chain yet.
    pub(crate) mappings: BTreeMap<B256, MappingDefinition>,
    /// The models and mappings that the transactions so far define.
    defined: BTreeSet<B256>,
    /// A new version of a private stream's definition, which the node must have before its hash is registered.
    definition: Option<Definition>,
}

/// Returns a Unix time as a part of a sentence.
pub(crate) fn time(seconds: u64) -> Part {
    Part::time(seconds, format_time(seconds))
}

/// Returns whether a thing is a public or private fleet.
pub(crate) fn has_devices(thing: &RegisteredThing) -> bool {
    thing.fleet.is_none() && (thing.private_fleet || is_fleet(&thing.id))
}

pub(crate) fn transaction(description: &str, to: Address, call: &impl SolCall) -> PreparedTransaction {
    PreparedTransaction::new(description.into(), Some(to), call.abi_encode().into(), U256::ZERO)
}

/// Returns the reason why a simulated call has failed.
pub(crate) fn failure(outcome: &CallOutcome) -> Option<String> {
    match outcome {
        CallOutcome::Revert { output, diagnostic } => {
            let reason = revert_reason(output).unwrap_or_else(|| "The transaction reverts.".to_owned());
            Some(diagnostic.as_ref().map_or_else(|| reason.clone(), |details| format!("{reason} Details: {details}")))
        }
        // The calls share the gas of one simulated block, whereas each real one has its own.
        CallOutcome::Success { .. } | CallOutcome::Halt { .. } => None,
    }
}

impl<'a> Plan<'a> {
    pub(crate) fn new(chain: Chain<'a>, account: Address) -> Self {
        let result = PreparedThingAction::default();
        Self { chain, account, result, mappings: BTreeMap::new(), defined: BTreeSet::new(), definition: None }
    }

    pub(crate) fn effect(&mut self, sentence: Sentence) {
        self.result.action.effect(sentence);
    }

    pub(crate) fn refuse(&mut self, code: &str, message: Sentence) {
        self.result.action.refuse(code, message);
    }

    pub(crate) fn warn(&mut self, code: &str, message: Sentence) {
        self.result.action.warn(code, message);
    }

    pub(crate) fn note(&mut self, code: &str, message: Sentence) {
        self.result.action.note(code, message);
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.result.action.objections.iter().any(|objection| objection.severity == FindingSeverity::Error)
    }

    /// Adds a call of the Things precompile.
    pub(crate) fn send(&mut self, description: &str, call: &impl SolCall) {
        self.result.action.transactions.push(transaction(description, THINGS_ADDRESS, call));
    }

    /// Returns a thing, or refuses the action unless the account owns it.
    pub(crate) fn owned(&mut self, thing: B256) -> Result<Option<RegisteredThing>> {
        let found = self.chain.registered(thing)?;
        self.result.thing = Some(thing);
        if found.owner == self.account {
            return Ok(Some(found));
        }
        let hint = Part::hint(" Pass the owner's keystore with --key.");
        let message =
            sentence!("Only the owner, {}, can do this, and {} does not own it.{}", found.owner, self.account, hint);
        self.refuse("not-owner", message);
        Ok(None)
    }

    /// Like [`Self::owned`], but also refuses a device of a fleet, whose settings are the fleet's.
    pub(crate) fn owned_whole(&mut self, thing: B256) -> Result<Option<RegisteredThing>> {
        let found = self.owned(thing)?;
        if let Some(fleet) = found.as_ref().and_then(|found| found.fleet) {
            self.refuse("device-of-fleet", sentence!("This is a device of a fleet; name the fleet, {}.", fleet));
            return Ok(None);
        }
        Ok(found)
    }

    /// Returns the description of a thing, or refuses the action if the caller cannot see it.
    pub(crate) fn description_of(&mut self, thing: &RegisteredThing) -> Result<Option<String>> {
        let found = self.chain.description(thing)?;
        if found.is_none() {
            let message = sentence!(
                "The node does not show the definition of this private stream. Use a node of its owner, with an API key \
                 that has the role private."
            );
            self.refuse("no-definition", message);
        }
        Ok(found)
    }

    /// Returns a mapping of the request or of the chain.
    pub(crate) fn mapping(&self, id: B256) -> Result<Option<MappingDefinition>> {
        match self.mappings.get(&id) {
            Some(known) => Ok(Some(known.clone())),
            None => self.chain.mapping(id),
        }
    }

    /// Defines a mapping and its model unless they exist, and returns the mapping's ID. Refuses an invalid one.
    pub(crate) fn define(&mut self, texts: &MappingTexts) -> Result<Option<B256>> {
        let definition = match MappingDefinition::of_texts(texts) {
            Ok(definition) => definition,
            Err(reason) => {
                self.refuse("invalid-mapping", sentence!("The mapping cannot be used: {}", Part::text(reason)));
                return Ok(None);
            }
        };
        for ModelStep { id: model, call } in definition.model_steps() {
            if self.defined.insert(model)
                && self.chain.read(SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model })?.is_none()
            {
                self.result.action.transactions.push(match call {
                    ModelCall::Define(call) => transaction("Define the model", SEMANTICS_ADDRESS, &call),
                    ModelCall::Extend(call) => transaction("Extend the model", SEMANTICS_ADDRESS, &call),
                });
            }
        }
        let id = self.define_mapping(&definition.mapping_call())?;
        self.mappings.insert(id, definition);
        Ok(Some(id))
    }

    /// Defines a mapping of an existing model unless it exists, and returns its ID.
    pub(crate) fn define_mapping(&mut self, call: &ISemantics::defineMappingCall) -> Result<B256> {
        let id = MappingDefinition::id_of(call);
        let query = ISemantics::mappingOfCall { mappingId: id };
        if self.defined.insert(id) && self.chain.read(SEMANTICS_ADDRESS, &query)?.is_none() {
            self.result.action.transactions.push(transaction("Define the mapping", SEMANTICS_ADDRESS, call));
        }
        Ok(id)
    }

    /// Refuses a description that the chain has no room for.
    pub(crate) fn check_size(&mut self, description: &str) {
        let limit = Rules::LATEST.limits.description_bytes_max;
        if description.len() > limit {
            let message = sentence!("The description has {} bytes, but the limit is {}.", description.len(), limit);
            self.refuse("too-large", message);
        }
    }

    /// Replaces the description of a public thing, or that in the definition of a private stream.
    pub(crate) fn update(&mut self, purpose: &str, thing: &RegisteredThing, description: String) -> Result<()> {
        if !thing.private {
            self.check_size(&description);
            self.send(
                purpose,
                &IThings::updateCall { thing: thing.thing, description: description.into_bytes().into() },
            );
            return Ok(());
        }
        let Some(mut definition) = self.chain.definition(thing.thing)? else {
            self.refuse(
                "no-definition",
                sentence!("The definition of this private stream has just changed. Try again."),
            );
            return Ok(());
        };
        let previous = definition.hash();
        definition.description = description;
        let call = IPrivateStreams::updateDefinitionCall {
            stream: thing.thing,
            previousHash: previous,
            definitionHash: definition.hash(),
        };
        self.send(purpose, &call);
        self.definition = Some(definition);
        Ok(())
    }

    /// Simulates the transactions, and decides whether the account gets them.
    pub(crate) fn finish(mut self, overrides: &[String]) -> Result<PreparedThingAction> {
        if !self.is_refused() {
            self.refuse_failure()?;
        }

        // Only the chain's hash makes a version count, so storing one changes nothing by itself.
        let is_approved = self.result.action.clone().decide(overrides).is_approved;
        if let Some(definition) = self.definition.take().filter(|_| is_approved)
            && let Some(service) = self.chain.node.stores.private.clone()
        {
            let stored = PrivateDefinition { stream: definition.stream(), definition: definition.encode().into() };
            if let Err(reason) = service.put_definition(&stored) {
                self.refuse("no-definition", sentence!("The node cannot store the new definition: {}", reason));
            }
        }
        Ok(PreparedThingAction { action: self.result.action.decide(overrides), ..self.result })
    }

    fn refuse_failure(&mut self) -> Result<()> {
        // Mappings have been compiled already, and defining a hundred of them takes longer than a call may.
        let all = self.result.action.transactions.iter();
        let simulated: Vec<_> = all.filter(|transaction| transaction.to == Some(THINGS_ADDRESS)).collect();
        if simulated.is_empty() {
            return Ok(());
        }
        let outcomes = self.chain.simulate(self.account, &simulated)?;
        let Some(outcome) = outcomes.iter().find(|outcome| failure(outcome).is_some()) else { return Ok(()) };

        if let CallOutcome::Revert { output, .. } = outcome
            && let Ok(IThings::Bound { until }) = IThings::Bound::abi_decode(output)
        {
            let message = sentence!(
                "A binding grant forbids this change until {}. Wait until then, or ask the contract to release the grant.",
                time(until)
            );
            self.refuse("bound", message);
            return Ok(());
        }
        self.refuse("reverts", sentence!("The chain would reject this: {}", failure(outcome)));
        Ok(())
    }
}
