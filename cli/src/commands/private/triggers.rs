//! `pervade private triggers`, `approve` and `prove`.
use super::{
    access::{Members, StreamAccess, describe_device, node_status},
    confirm, format_time, now, print_field,
    terms::{self, Quantity},
};
use crate::{
    account::{Account, AccountArgs},
    commands::{governance::format_duration, names},
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::U256;
use alloy_sol_types::SolEvent;
use clap::Args;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IPrivateStreams, ISemantics, IThings};
use pervade_node::NodeError;
use pervade_rpc_types::PrivateDisclosures;
use serde_json::json;
use std::{collections::BTreeSet, time::Duration};

/// The maximum time for which a node may evaluate a trigger's readings.
const DISCLOSURES_TIME_MAX: Duration = Duration::from_secs(120);

/// Arguments of `pervade private triggers`.
#[derive(Debug, Args)]
pub struct TriggersArgs {
    /// ID of the private thing or fleet, or its 0x-prefixed on-chain identifier [default: all that the node has]
    #[arg(value_name = "STREAM")]
    pub stream: Option<String>,
    /// A node of the owner or of a reader.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade private approve` and `pervade private prove`.
#[derive(Debug, Args)]
pub struct TriggerArgs {
    /// IDs of the triggers, as listed by `pervade private triggers`
    #[arg(value_name = "TRIGGER", required = true)]
    pub triggers: Vec<U256>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// The account that sends the transactions.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// A private trigger that has not ended.
struct Trigger {
    id: U256,
    public: IThings::triggerOfReturn,
    private: IPrivateStreams::privateTriggerOfReturn,
}

impl Trigger {
    async fn read(node: &Remote, id: U256) -> Result<Option<Self>, NodeError> {
        let call = IPrivateStreams::privateTriggerOfCall { triggerId: id };
        let Some(private) = node.view_unless_reverted(THINGS_ADDRESS, &call).await? else { return Ok(None) };
        let public = node.view_unless_reverted(THINGS_ADDRESS, &IThings::triggerOfCall { triggerId: id }).await?;
        let has_ended = |status| matches!(status, IThings::TriggerStatus::None | IThings::TriggerStatus::Ended);
        let public = public.filter(|public| !has_ended(public.status) && private.terms.expiry > now());
        Ok(public.map(|public| Self { id, public, private }))
    }

    async fn require(node: &Remote, id: U256) -> Result<Self, NodeError> {
        let reason = format!("{id} is not a private trigger, or has ended; see `pervade private triggers`");
        Self::read(node, id).await?.ok_or(NodeError::Argument { name: "TRIGGER", reason })
    }

    fn state(&self) -> String {
        let state = match (self.private.approvedAt, self.public.status) {
            (0, _) => return "waiting for the owner's approval".to_owned(),
            (_, IThings::TriggerStatus::Suspended) => "suspended",
            _ => "open",
        };
        format!("{state}, firings: {}", self.public.firings)
    }

    async fn print(&self, node: &Remote, members: &Members) -> Result<(), NodeError> {
        let (config, agreed) = (&self.public.trigger, &self.private.terms);
        let model =
            node.view_unless_reverted(SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model: config.model }).await?;
        let property = model.into_iter().flat_map(|model| model.properties).find(|it| it.property == config.property);
        let quantity = match property {
            Some(property) => Quantity { name: property.iri, unit: property.unit },
            None => Quantity { name: config.property.to_string(), unit: String::new() },
        };
        print_field("trigger", &format!("{}  {}", self.id, self.state()));
        print_field("contract", &self.public.owner.to_string());
        print_field("device", &describe_device(node, Some(agreed.device)).await?);
        print_field("fires", &terms::condition(config, &quantity));
        if !config.mappingId.is_zero() {
            print_field("mapping", &config.mappingId.to_string());
        }
        let end = if config.endTime == 0 { agreed.expiry } else { config.endTime };
        print_field("period", &format!("{} until {}", format_time(config.startTime), format_time(end)));
        print_field("reveals", &format!("to every member: {}", terms::revealed(config)));
        let (counterparty, expiry) = (members.name(agreed.counterparty), format_time(agreed.expiry));
        print_field(
            "binds",
            &format!("until {expiry}, {counterparty} stays a reader and these readings cannot be erased"),
        );
        let response = format_duration(agreed.responseSeconds.into());
        print_field("response", &format!("the owner's nodes have {response} to refute a silence"));
        Ok(())
    }
}

pub(super) async fn list(args: &TriggersArgs) -> Result<(), NodeError> {
    let node = Remote::new(&args.remote.rpc);
    let streams = match &args.stream {
        Some(name) => vec![StreamAccess::find(&node, name).await?.status],
        None => node_status(&node).await?.streams,
    };
    let (members, mut ids) = (Members::read(&node).await?, BTreeSet::new());
    for stream in streams {
        // The state lists only approved triggers.
        let topics = json!([IPrivateStreams::ApprovalRequested::SIGNATURE_HASH, null, stream.stream]);
        let requests = names::logs(&node, &topics).await?;
        ids.extend(requests.iter().filter_map(|log| log.topics.get(1)).map(|id| U256::from_be_bytes(id.0)));
        ids.extend(stream.open_triggers);
    }
    let mut is_empty = true;
    for id in ids {
        if let Some(trigger) = Trigger::read(&node, id).await? {
            if !std::mem::take(&mut is_empty) {
                println!();
            }
            trigger.print(&node, &members).await?;
        }
    }
    if is_empty {
        println!("No triggers are open or waiting for approval.");
    }
    Ok(())
}

pub(super) async fn approve(args: &TriggerArgs) -> Result<(), NodeError> {
    let account = Account::open(&args.account).await?;
    let (members, mut waiting) = (Members::read(&account.node).await?, Vec::new());
    for id in args.triggers.iter().collect::<BTreeSet<_>>() {
        let trigger = Trigger::require(&account.node, *id).await?;
        trigger.print(&account.node, &members).await?;
        println!();
        if trigger.private.approvedAt == 0 {
            let call = IPrivateStreams::approveTriggerCall { triggerId: *id };
            account.view(THINGS_ADDRESS, &call).await?;
            waiting.push(call);
        }
    }
    confirm("Approve these terms? You cannot withdraw the approval.", args.yes || waiting.is_empty())?;
    for call in waiting {
        account.send(THINGS_ADDRESS, &call).await?;
        print_field("approved", &call.triggerId.to_string());
    }
    Ok(())
}

pub(super) async fn prove(args: &TriggerArgs) -> Result<(), NodeError> {
    let account = Account::open(&args.account).await?;
    let node = &account.node;
    for id in &args.triggers {
        print_field("trigger", &format!("{id}  {}", Trigger::require(node, *id).await?.state()));
        let mut sent = Vec::new();
        loop {
            let disclosures: PrivateDisclosures =
                node.call_within("pervade_getPrivateDisclosures", json!([id]), DISCLOSURES_TIME_MAX).await?;
            if disclosures.calls.is_empty() {
                print_field("complete", "the chain has every fact that a reading on this node could prove");
                break;
            }
            if disclosures.calls == sent {
                return Err(node.error(format!("the disclosures did not change trigger {id}; is it suspended?")));
            }
            for message in &disclosures.messages {
                let (time, payload) =
                    (format_time(message.time_ms.to::<u64>() / 1_000), terms::printable(&message.payload));
                print_field("discloses", &format!("{time}  {payload}"));
            }
            print_field("warning", "every member will be able to read these messages, and they can never be erased");
            confirm("Make them public?", args.yes)?;
            for call in &disclosures.calls {
                account.transact(THINGS_ADDRESS, U256::ZERO, call.clone()).await?;
            }
            print_field("disclosed", &format!("messages: {}", disclosures.messages.len()));
            if !disclosures.has_more {
                break;
            }
            sent = disclosures.calls;
        }
    }
    Ok(())
}
