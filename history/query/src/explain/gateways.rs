//! The stages that happen in gateways.
use super::{PathBuilder, count, problem, thing::Device};
use crate::{HistoryError, HistoryStores};
use alloy_primitives::Address;
use pervade_contracts::fleet;
use pervade_evm_ext::governance;
use pervade_rpc_types::{
    GatewayContact, GatewayStatus, IntakeStatus, MessageRejection, Part, SourceState, StageProblem, TrustLevel,
    sentence,
};

/// The maximum number of a gateway's rejections that become notes.
const REJECTIONS_MAX: usize = 4;

/// Adds the stage `connected`, and returns the status of the gateways that are connected to this node. A gateway of
/// another node counts as a failure unless the chain shows that `has_worked`.
pub(super) fn connect(
    path: &mut PathBuilder<'_>,
    gateways: &[Address],
    owner: Address,
    has_worked: bool,
    check: impl Fn(&GatewayStatus) -> Option<StageProblem>,
) -> Result<Vec<GatewayStatus>, HistoryError> {
    let contacts = (path.contacts)();
    let mut statuses = Vec::new();
    let mut problems = Vec::new();
    let mut unknown = Vec::new();
    for gateway in gateways {
        if is_barred(path.stores, *gateway)? {
            problems.extend(problem(
                sentence!("gateway {} is revoked, or its member is expelled or may not send transactions", gateway),
                "replace a revoked key with `pervade member rotate gateway`, or move to another gateway with `pervade \
                 gateway replace`",
            ));
            continue;
        }
        match contacts.iter().find(|contact| contact.status.account == *gateway) {
            None => match outdated_key(path.stores, &contacts, *gateway)? {
                Some(old) => problems.extend(problem(
                    sentence!(
                        "gateway {} has not contacted this node, but its member's revoked gateway {} has",
                        gateway,
                        old
                    ),
                    "restore gateway.json from a backup made after its last rotation, or stop the revoked gateway",
                )),
                None => unknown.extend(problem(
                    sentence!("gateway {} has not contacted this node", gateway),
                    "start it, assign another with `pervade thing add --gateway`, or ask the node that it uses",
                )),
            },
            Some(contact) if !contact.connected => problems.extend(problem(
                sentence!("gateway {} has lost its connection to this node", gateway),
                "check that it is running and can reach the node",
            )),
            Some(contact) if contact.status.tenant_of(owner).is_none() => problems.extend(problem(
                sentence!("gateway {} does not serve the owner {}", gateway, owner),
                "add the owner to `tenants` in the gateway's configuration",
            )),
            Some(contact) => {
                problems.extend(check(&contact.status));
                statuses.push(contact.status.clone());
            }
        }
    }

    let working = gateways.len() - problems.len() - unknown.len();
    let is_unknown = working == 0 && has_worked && !unknown.is_empty();
    let mut problems = problems.into_iter().chain(unknown);
    let failure = match gateways {
        [] => problem("no gateway is assigned", "run `pervade thing add` with --gateway"),
        _ if working == 0 && !is_unknown => problems.next(),
        _ => None,
    };

    problems.for_each(|problem| path.note_problem(&problem));
    path.stage(
        "connected",
        (!is_unknown).then_some(working as u64),
        format!("of {} gateways", gateways.len()),
        failure,
    );
    Ok(statuses)
}

fn is_barred(stores: &HistoryStores, account: Address) -> Result<bool, HistoryError> {
    let view = stores.storage().latest_view();
    Ok(governance::is_barred(stores.spec(), &view, account, view.number() + 1)?)
}

fn member_of(stores: &HistoryStores, account: Address) -> Result<Option<u32>, HistoryError> {
    let view = stores.storage().latest_view();
    let (_, member) = governance::permissions_and_member(stores.spec(), &view, account, view.number() + 1)?;
    Ok(member)
}

/// Returns a revoked account of a gateway's member that is connected to this node. The gateway then probably runs with
/// that key, as after the restore of a backup from before a rotation.
fn outdated_key(
    stores: &HistoryStores,
    contacts: &[GatewayContact],
    gateway: Address,
) -> Result<Option<Address>, HistoryError> {
    let member = member_of(stores, gateway)?;
    for contact in contacts.iter().filter(|contact| contact.connected) {
        let account = contact.status.account;
        if is_barred(stores, account)? && member_of(stores, account)? == member {
            return Ok(Some(account));
        }
    }
    Ok(None)
}

/// Returns the reason why a gateway sends no transactions for an owner.
pub(super) fn blocked(status: &GatewayStatus, owner: Address) -> Option<StageProblem> {
    let reasons = [&status.problem, &status.journal.problem].into_iter();
    reasons.chain(status.tenant_of(owner).map(|tenant| &tenant.problem)).find_map(|reason| held_back(status, reason))
}

pub(super) fn not_enrolled(id: &str) -> Option<StageProblem> {
    let fix = "run `pervade fleet enroll`, or admit new devices with `pervade fleet add --admit`; then publish the kept \
               messages with `pervade thing replay`";
    problem(sentence!("device {} is not enrolled, so its messages are not published", Part::text(id)), fix)
}

fn held_back(status: &GatewayStatus, text: &str) -> Option<StageProblem> {
    let (reason, fix) =
        text.split_once("; ").unwrap_or((text, "the gateway continues by itself once that is resolved"));
    problem(sentence!("gateway {} is held back: {}", status.account, reason), fix).filter(|_| !text.is_empty())
}

/// The reports of a device's gateways.
#[derive(Default)]
pub(super) struct Reports(Vec<GatewayStatus>);

impl Reports {
    /// Adds the stages `connected` and `received`.
    pub(super) fn gather(path: &mut PathBuilder<'_>, device: &Device) -> Result<Self, HistoryError> {
        let thing = &device.thing;
        let reports = Self(connect(path, &thing.gateways, thing.owner, device.has_data(), |status| {
            unsubscribed(status, device)
        })?);
        let received = reports.counts(device).map(|counts| counts.received);
        let failure = if thing.offline {
            problem("the broker has reported the device as offline", "check its power and its network")
        } else if (received == Some(0) || (thing.fleet.is_some() && reports.rejections(device).next().is_none()))
            && !device.has_data()
        {
            let fix = "check that the device is sending, and that the description has exactly its topic or URL";
            problem("no message has arrived", fix)
                .filter(|_| !path.has_failed() && reports.uncommitted(device).is_none())
        } else {
            None
        };
        let whose = if thing.fleet.is_some() { " of the whole fleet" } else { "" };
        path.stage("received", received, format!("messages{whose} since the gateway started"), failure);

        for MessageRejection { messages, reason, device, .. } in reports.rejections(device).take(REJECTIONS_MAX) {
            let is_of_another = !device.is_empty() && *device != thing.id;
            let origin = is_of_another.then(|| sentence!(" from {}", Part::text(device)));
            path.note(sentence!("{} reported so far{}: {}", count(messages), origin, Part::text(reason)));
        }

        for status in &reports.0 {
            let IntakeStatus { dead_letters, evicted, replayed, .. } =
                status.intake.get(&device.source()).cloned().unwrap_or_default();
            if [dead_letters, evicted, replayed] != [0; 3] {
                let text = sentence!(
                    "dead letters at gateway {}: {} kept, {} replayed, {} evicted",
                    status.account,
                    count(dead_letters),
                    count(replayed),
                    count(evicted)
                );
                if dead_letters > 0 || evicted > 0 {
                    path.warn(text);
                } else {
                    path.note(text);
                }
            }
        }
        Ok(reports)
    }

    /// Returns the counts of the gateway that has received the most.
    pub(super) fn counts(&self, device: &Device) -> Option<&IntakeStatus> {
        self.0.iter().filter_map(|status| status.intake.get(&device.source())).max_by_key(|counts| counts.received)
    }

    fn rejections<'a>(&'a self, device: &'a Device) -> impl Iterator<Item = &'a MessageRejection> {
        let all = self.0.iter().flat_map(|status| &status.rejections).filter(|it| it.thing == device.source());
        all.filter(|it| device.thing.fleet.is_none() || it.device == device.thing.id)
    }

    /// Returns the reason why a gateway could not use the device's latest message.
    pub(super) fn undecoded(&self, device: &Device) -> Option<StageProblem> {
        let reason = match device.thing.fleet {
            // The rejections of a private fleet name no device.
            Some(_) if !device.thing.private => {
                &self.rejections(device).find(|it| it.last_at > device.last_commit_time)?.reason
            }
            _ => &self.counts(device).filter(|counts| !counts.problem.is_empty())?.problem,
        };
        let fix = match device.thing.trust_level {
            TrustLevel::None | TrustLevel::Device if !device.thing.private => {
                "correct the device, or accept unsigned messages with `pervade thing add --min-trust gateway`"
            }
            _ => {
                "try a payload with `pervade mapping run --explain`, or draft a mapping with `pervade mapping init`. Then repeat \
                 `pervade thing add`, and publish the kept messages with `pervade thing replay`"
            }
        };
        problem(Part::text(reason), fix)
    }

    /// Returns the reason why the gateways do not publish the device's messages.
    pub(super) fn uncommitted(&self, device: &Device) -> Option<StageProblem> {
        let thing = &device.thing;
        let of = |status: &GatewayStatus| {
            if let Some(waiting) = status.waiting.values().find(|waiting| waiting.fleet == thing.thing) {
                return not_enrolled(&waiting.id);
            }
            let mut streams = status.streams.iter().filter(|stream| stream.id == device.stream);
            streams.find_map(|stream| held_back(status, &stream.problem)).or_else(|| blocked(status, thing.owner))
        };
        let of_all = self.0.iter().map(of).collect::<Option<Vec<_>>>();
        of_all.and_then(|problems| problems.into_iter().next())
    }

    /// Returns the reason why a fleet, or a device that has since been enrolled in it, has no readings of its messages.
    pub(super) fn kept_before_enrollment(&self, device: &Device) -> Option<StageProblem> {
        let thing = &device.thing;
        let is_of_fleet = thing.fleet.is_some() || thing.private_fleet || fleet::split_placeholder(&thing.id).is_some();
        let kept = self.counts(device).map_or(0, |counts| counts.dead_letters);
        problem(
            sentence!(
                "the gateway keeps {} unpublished messages of the fleet, such as those from before an approval",
                count(kept)
            ),
            "replay them on the fleet's page in the explorer, or with `pervade thing replay`",
        )
        .filter(|_| is_of_fleet && kept > 0 && !device.has_data())
    }
}

fn unsubscribed(status: &GatewayStatus, device: &Device) -> Option<StageProblem> {
    let source = device.source();
    let gateway = status.account;
    if let Some(error) = status.subscription_errors.iter().find(|error| error.thing == source) {
        let fix = "correct the address with `pervade thing add`, or the gateway's allow list and credentials; \
                   `pervade gateway try` tests them";
        let (affordance, reason) = (Part::text(&error.affordance), Part::text(&error.reason));
        return problem(sentence!("gateway {} cannot subscribe to {}: {}", gateway, affordance, reason), fix);
    }
    if status.sources.iter().any(|it| it.thing == source && it.state != SourceState::Connected) {
        return problem(
            sentence!("gateway {} is still connecting to the source", gateway),
            "ask again in a few seconds",
        );
    }
    if status.intake.contains_key(&source) {
        return None;
    }
    let private =
        status.streams.iter().filter(|stream| stream.id == source).find_map(|it| held_back(status, &it.problem));
    let fix =
        "unless the thing is new or only for requests, add a form with \"op\": \"observeproperty\" to its description";
    private.or_else(|| {
        problem(sentence!("gateway {} has no subscription for it", gateway), fix).filter(|_| !device.has_data())
    })
}
