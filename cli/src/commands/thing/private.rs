//! `--private`: registers a thing or fleet as a private stream.
//!
//! The ID and the description go to one place only: a node of the owner's member, over a confidential connection. No
//! transaction or `eth_call` contains them. Models and mappings are public, so that node checks them for both.
use super::add_args::{AddArgs, TrustLevel};
use crate::{
    CliError,
    account::Account,
    commands::{
        mapping::meter_key,
        names,
        private::{
            Members,
            definition::{print_backup_reminder, replace, store, update},
            enrollment, node_status, now, set_reader, stream_on_chain,
        },
        text::print_field,
    },
    remote::Remote,
};
use alloy_primitives::{Address, B256};
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IGovernance, IPrivateStreams, private::PrivateStream, thing_name};
use pervade_private_store::{Definition, DeviceKey, Enrollment, Invalid};
use pervade_rpc_types::{PrivateDefinition, PrivateStatus};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// A private stream that has passed all checks and is about to be registered or updated.
pub(super) struct Registration {
    /// The definition whose secret to keep.
    known: Option<Known>,
    /// The IDs and names of the readers to add.
    readers: Vec<(u32, String)>,
    /// The keys of the devices by ID, including those that are registered.
    keys: BTreeMap<String, DeviceKey>,
    /// The enrollment rule of a fleet.
    rule: Option<Enrollment>,
}

/// A definition on the node, with its stream's entry unless an earlier command ended before the registration.
struct Known {
    definition: Definition,
    on_chain: Option<PrivateStream>,
}

impl Known {
    /// Returns whether the stream has registered another version, which the node lacks.
    fn is_outdated(&self) -> bool {
        self.on_chain.as_ref().is_some_and(|stream| stream.definitionHash != self.definition.hash())
    }
}

impl Registration {
    /// Checks everything that can be checked without a transaction. Returns `None` for a public thing.
    ///
    /// # Errors
    /// Returns an error if the chain, the account or the node is unsuitable, or if the command would publish something
    /// that is meant to be private.
    pub(super) async fn prepare(account: &Account, args: &AddArgs) -> Result<Option<Self>, CliError> {
        if !args.private.private {
            return Ok(None);
        }
        if args.min_trust == Some(TrustLevel::Quorum) {
            return Err(invalid(
                "min-trust",
                "a private stream has no quorum of gateways; use `gateway`, or --device-key",
            ));
        }
        if args.gateways.len() > 1 && !names::is_fleet(&args.id) {
            return Err(invalid("gateway", "a private thing has no failover; name one gateway"));
        }
        let members = Members::read(&account.node).await?;
        let status = check_node(account, args, &members).await?;
        let readers = args.private.readers.iter().map(|name| Ok((members.id(name)?, name.clone())));
        let readers = readers.collect::<Result<_, CliError>>()?;
        if names::get(&account.node, thing_name(account.address(), &args.id)).await?.is_some() {
            let reason = "you have a public thing with this ID, which would keep publishing the messages. Retire it \
                          with `pervade thing remove`. Its ID, description and past readings stay public";
            return Err(invalid("private", reason));
        }
        let known = find(account, &args.id).await?;
        check_definitions(account, args, known.as_ref(), &status).await?;
        if known.is_none() {
            for other in status.streams.iter().filter(|other| other.id.as_ref() == Some(&args.id)) {
                let effect = "its readings, readers, triggers and retention period do not carry over";
                print_field("warning", &format!("the earlier stream {} has the same ID, but {effect}", other.stream));
            }
        }
        let mut rule = known.as_ref().and_then(|known| known.definition.enrollment().ok()?);
        if let Some((count, prefix)) = args.private.quota.clone() {
            let stream = known.as_ref().map(|known| known.definition.stream()).unwrap_or_default();
            let prefix = prefix.or_else(|| rule.as_ref().map(|rule| rule.prefix.clone())).unwrap_or_default();
            rule = Some(enrollment::admitting(rule, &enrollment::status(&account.node, stream).await?, count, prefix));
        }
        Ok(Some(Self { keys: device_keys(args, &[], known.as_ref())?, known, readers, rule }))
    }

    /// Adds the keys of meters, which are bound to their mapping.
    pub(super) fn add_meter_keys(&mut self, args: &AddArgs, mapping: B256) -> Result<(), CliError> {
        let meters = Vec::from_iter(args.meter_keys.iter().map(|key| key.device_key(mapping)));
        self.keys = device_keys(args, &meters, self.known.as_ref())?;
        Ok(())
    }

    /// Returns the stream's on-chain ID, if an earlier command has defined the stream.
    pub(super) fn stream(&self) -> Option<B256> {
        self.known.as_ref().map(|known| known.definition.stream())
    }

    /// Stores the definition on the node, then registers or updates the stream and adds the readers.
    ///
    /// # Errors
    /// Returns an error if the node rejects the definition or the chain rejects a transaction.
    pub(super) async fn register(
        self,
        account: &Account,
        id: &str,
        description: String,
        gateways: &[Address],
    ) -> Result<B256, CliError> {
        let (mut definition, on_chain) = match self.known {
            Some(Known { mut definition, on_chain }) => {
                let key_page = definition.key_page();
                let handover = definition.handover();
                definition.description = description;
                definition.set_handover(&handover).map_err(|error| invalid("description", error.to_string()))?;
                if let Some(hash) = key_page {
                    definition.set_key_page(hash).map_err(|error| invalid("description", error.to_string()))?;
                }
                (definition, on_chain)
            }
            None => (Definition::generate(account.address(), id.to_owned(), description, names::is_fleet(id)), None),
        };
        if !self.keys.is_empty() {
            definition.set_keys(&self.keys).map_err(|error| invalid("device-key", error.to_string()))?;
        }
        if let Some(rule) = &self.rule {
            definition.set_enrollment(rule).map_err(|error| invalid("admit", error.to_string()))?;
        }

        let stream = definition.stream();
        // A stream whose secret no node has could never be used, so the node must have it first.
        store(account, &definition).await?;
        match &on_chain {
            Some(on_chain) if on_chain.definitionHash == definition.hash() => {}
            Some(on_chain) => update(account, on_chain.definitionHash, &definition).await?,
            None => {
                let register = IPrivateStreams::registerPrivateCall {
                    blindedId: definition.blinded_id(),
                    isFleet: definition.is_fleet,
                    definitionHash: definition.hash(),
                    gateways: gateways.to_vec(),
                };
                account.send(THINGS_ADDRESS, &register).await?;
            }
        }

        let remark = if on_chain.is_some() { ", already registered" } else { "" };
        print_field(if definition.is_fleet { "fleet" } else { "thing" }, &format!("{stream}  {id}, private{remark}"));
        print_backup_reminder();
        if gateways.len() > 1 {
            print_field("note", "the gateways divide the devices, and do not replace each other");
        }
        if let Some(rule) = &self.rule {
            enrollment::warn_of_shared_quota(rule, gateways);
        }

        // A reader that joins later does not get the readings so far.
        let start = if on_chain.is_some_and(|on_chain| on_chain.batches > 0) { now() } else { 0 };
        for (member, name) in self.readers {
            // Repeating the command must not lift the limits that `pervade private reader` has set.
            let keep_or_open = |span: std::ops::Range<u64>| Ok(if span.is_empty() { start..u64::MAX } else { span });
            let span = set_reader(account, stream, member, B256::ZERO, keep_or_open).await?;
            print_field("reader", &name);
            if span.end != u64::MAX || span.start > now() {
                let note =
                    format!("{name} keeps its limited time span; to change it, use `pervade private reader add`");
                print_field("note", &note);
            }
        }
        Ok(stream)
    }
}

/// Returns the current definition of the account's stream with this ID.
pub(super) async fn definition(account: &Account, id: &str) -> Result<Definition, CliError> {
    let known = find(account, id).await?.filter(|known| known.on_chain.is_some() && !known.is_outdated());
    let missing = || account.node.error("the node lacks the stream's current definition; try again later".into());
    known.map(|known| known.definition).ok_or_else(missing)
}

/// Writes the lists of a handover into the current definition, which others may have updated in the meantime.
pub(super) async fn set_handover(account: &Account, id: &str, lists: &[Vec<Address>]) -> Result<(), CliError> {
    let mut definition = definition(account, id).await?;
    let previous = definition.hash();
    definition.set_handover(lists).map_err(|error| invalid("description", error.to_string()))?;
    replace(account, previous, &definition).await
}

/// Returns the registered keys together with those of the arguments.
fn device_keys(
    args: &AddArgs,
    meters: &[String],
    known: Option<&Known>,
) -> Result<BTreeMap<String, DeviceKey>, CliError> {
    let registered = known.filter(|known| known.on_chain.is_some());
    let mut keys = registered.and_then(|known| known.definition.keys().ok()).unwrap_or_default();
    for text in args.private.device_keys.iter().chain(meters) {
        let (id, key) = text.rsplit_once('=').unwrap_or((&args.id, text));
        let is_fleet = names::is_fleet(&args.id);
        if is_fleet == (id == args.id) {
            return Err(invalid("device-key", "write ID=KEY for a device of a fleet, and KEY for a single thing"));
        }
        let key = DeviceKey::parse(key).ok_or_else(|| invalid("device-key", Invalid::Key.to_string()))?;
        let key = meter_key::keep_registered(keys.get(id), key);
        if keys.insert(id.to_owned(), key.clone()) != Some(key) && !is_fleet && registered.is_some() {
            return Err(invalid("device-key", "the key is part of the thing's identity; retire it and add it again"));
        }
    }
    Ok(keys)
}

fn invalid(setting: &'static str, reason: impl Into<String>) -> CliError {
    CliError::Setting { setting, reason: reason.into() }
}

/// Checks that the node may receive the definition, and returns its status. None of these requests contains anything
/// private.
async fn check_node(account: &Account, args: &AddArgs, members: &Members) -> Result<PrivateStatus, CliError> {
    let node = &account.node;
    let owner = account.address();
    if !node.is_confidential() && !args.private.allow_plain_http {
        let reason = "plain HTTP to another host would expose the stream's secret and your API key. Use https://, or \
                      pass --allow-plain-http if a VPN or tunnel encrypts the connection";
        return Err(invalid("rpc", reason));
    }
    let member = account.view(GOVERNANCE_ADDRESS, &IGovernance::memberOfCall { account: owner }).await?;
    if !member.active {
        let reason = format!(
            "the owner of a private stream must act for a member, but {owner} does not. Run `pervade member consent` \
             with this key, and have the member's admin run `pervade member add-account`"
        );
        return Err(invalid("key", reason));
    }
    let status = node_status(node).await?;
    if status.member != Some(member.memberId) {
        let own = members.name(member.memberId);
        let reason = match status.member.map(|member| members.name(member)) {
            Some(other) => {
                format!("this node belongs to {other}, and must not get a secret of {own}. Use your own node")
            }
            None => format!(
                "this node acts for no member. If it belongs to {own}, start it with --private.key, and list it with \
                 `pervade member add-node`"
            ),
        };
        return Err(invalid("rpc", reason));
    }
    if !status.is_synced {
        return Err(node.error("the node is catching up with the chain; try again later".into()));
    }
    Ok(status)
}

/// Checks that the node lacks no definition that the command depends on, unless `--redefine` replaces it.
async fn check_definitions(
    account: &Account,
    args: &AddArgs,
    known: Option<&Known>,
    status: &PrivateStatus,
) -> Result<(), CliError> {
    let node = &account.node;
    let owner = account.address();
    match (known.is_some_and(Known::is_outdated), args.private.redefine) {
        // Without the definition, the node cannot count the devices that the quota has admitted.
        (true, true) if args.private.quota.is_some() => {
            return Err(invalid(
                "admit",
                "cannot be used with --redefine; run `pervade fleet enroll --admit` afterward",
            ));
        }
        (true, true) => {
            print_field(
                "warning",
                "settings, webhook secrets and enrollments are not restored, nor are device keys and a quota from after \
                 the backup. Devices with messages keep their keys, and all others wait for `pervade fleet enroll`",
            );
            return Ok(());
        }
        (true, false) => {
            let reason = "the node has only an older version of this stream's definition. Try again later, or pass \
                          --redefine if no other node has the current one";
            return Err(node.error(reason.into()));
        }
        (false, true) => return Err(invalid("redefine", "the node has no outdated definition with this ID")),
        (false, false) if known.is_some_and(|known| known.on_chain.is_some()) => return Ok(()),
        (false, false) => {}
    }

    // Without its definition, an existing stream with this ID would go unnoticed and be registered a second time.
    for stream in status.streams.iter().filter(|stream| stream.is_owner && !stream.has_definition).map(|it| it.stream) {
        if stream_on_chain(node, stream).await?.is_some_and(|known| known.owner == owner && !known.isRetired) {
            return Err(node.error(format!(
                "the node has not received the definition of your stream {stream} yet. Try again later. If it is lost, \
                 add that stream again with --redefine. If the stream is newer than the backup, retire it instead with \
                 `pervade thing remove` once its agreements have ended"
            )));
        }
    }
    Ok(())
}

async fn definitions(node: &Remote, id: &str) -> Result<Vec<PrivateDefinition>, CliError> {
    node.call("pervade_findPrivateDefinitions", json!([id])).await
}

/// Returns the account's current definition with this ID. Failing that, it returns what is left of older versions, or
/// else one that the account has stored but never registered.
async fn find(account: &Account, id: &str) -> Result<Option<Known>, CliError> {
    let mut unregistered = None;
    let mut outdated = Vec::new();
    for stored in definitions(&account.node, id).await? {
        let definition =
            Definition::decode(&stored.definition).map_err(|error| account.node.error(error.to_string()))?;
        if definition.owner != account.address() {
            continue;
        }
        match stream_on_chain(&account.node, definition.stream()).await? {
            None => unregistered = Some(Known { definition, on_chain: None }),
            Some(on_chain) if on_chain.isRetired => {}
            Some(on_chain) if on_chain.definitionHash != definition.hash() => outdated.push((definition, on_chain)),
            on_chain => return Ok(Some(Known { definition, on_chain })),
        }
    }
    let Some((mut definition, on_chain)) = outdated.first().cloned() else { return Ok(unregistered) };
    let versions = outdated.iter().map(|(version, _)| version).filter(|version| version.secret == definition.secret);
    let versions = Vec::from_iter(versions.cloned());
    salvage(&mut definition, &versions).map_err(|error| invalid("redefine", error.to_string()))?;
    Ok(Some(Known { definition, on_chain: Some(on_chain) }))
}

/// Reduces a definition to what holds whichever of its `versions` is the newest: the keys on which they do not differ,
/// and for a fleet a rule that admits no new device, because the lost version may have had one.
fn salvage(definition: &mut Definition, versions: &[Definition]) -> Result<(), Invalid> {
    let mut keys = BTreeMap::new();
    let mut changed = BTreeSet::new();
    for version in versions {
        for (id, key) in version.keys()? {
            if keys.insert(id.clone(), key.clone()).is_some_and(|other| other != key) {
                changed.insert(id);
            }
        }
    }
    keys.retain(|id, _| !changed.contains(id));
    definition.description = "{}".into();
    definition.set_keys(&keys)?;
    if definition.is_fleet {
        // This lets the node take the keys of devices with messages from its store.
        definition.set_key_page(B256::ZERO)?;
        definition.set_enrollment(&Enrollment::default())?;
    }
    Ok(())
}
