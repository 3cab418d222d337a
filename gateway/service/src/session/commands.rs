//! Connects the command queues to the node: lists the open commands, and sends their claims and reports.
use super::{SessionContext, fleet_commands, sender::TransactionSender, tenants::served_requests};
use crate::{
    GatewayError,
    admission::{Jobs, ServedRequest},
    chain::{ThingRequest, is_command},
    clock::host_seconds,
    commands::{AttemptContext, Commands, Startup, Submission},
    limits::RESTORE_CHECKS_MAX,
    link::Link,
};
use alloy_primitives::U256;
use std::{collections::BTreeSet, time::Instant};

/// The open commands that this gateway serves.
#[derive(Default)]
pub(super) struct CommandRunner {
    /// The queues, once their records have been read from the journal.
    pub(super) queues: Option<Commands>,
    /// The time at which the publisher found the last restore that the queues reflect.
    known_restore_ms: Option<u64>,
    /// The number of iterations for which commands may still wait for the publisher to catch up.
    restore_checks: u8,
}

impl CommandRunner {
    /// Prepares for a new session, whose publisher has to catch up first.
    pub(super) fn restart(&mut self) {
        self.restore_checks = RESTORE_CHECKS_MAX;
    }

    /// Returns the number of open commands.
    pub(super) fn open_requests(&self) -> usize {
        self.queues.as_ref().map_or(0, |commands| commands.backlog.iter().count())
    }

    /// Returns the number of running attempts.
    pub(super) fn attempts(&self) -> usize {
        self.queues.as_ref().map_or(0, Commands::attempts)
    }

    /// Waits until an attempt ends, or returns `None` if none is running.
    pub(super) async fn wait_for_attempt(&mut self) -> Option<()> {
        self.queues.as_mut()?.attempt_ended().await
    }

    /// Admits a new command if this gateway serves it.
    pub(super) async fn admit(&mut self, context: &SessionContext, request: ThingRequest) -> Result<(), GatewayError> {
        let served = served_requests(context, &Jobs::new(), vec![request]).await?.pop();
        if let (Some(ServedRequest { request, tenant }), Some(commands)) = (served, &mut self.queues) {
            commands.admit(request, tenant);
        }
        Ok(())
    }

    /// Loads all open commands. The node lists the newest first, so none may start before the last page.
    pub(super) async fn list(&mut self, context: &SessionContext) -> Result<(), GatewayError> {
        let outdated = self.queues.as_mut().filter(|commands| is_rolled_back(context, commands));
        let is_rolled_back = outdated.is_some();
        if let Some(commands) = outdated {
            tracing::warn!(
                "the time has jumped ahead, as after a return to a memory snapshot; \
                 if this host never returns to a snapshot or image, set never_rolled_back = true"
            );
            commands.stop().await;
        }

        let (mut page, mut cursor) = context.chain.open_requests(context.own, None).await?;
        if is_rolled_back || self.queues.is_none() {
            let unlisted = cursor.unwrap_or_default().saturating_sub(U256::ONE);
            let newest = page.first().map_or(unlisted, |request| request.request_id);
            let tenants = context.settings.tenants.len();
            let restored_at_ms = context.journal.summary().restored_at_ms;
            let startup = Startup {
                newest,
                now: host_seconds(),
                is_restored: is_rolled_back || restored_at_ms != self.known_restore_ms,
                never_rolled_back: context.settings.never_rolled_back,
            };
            self.queues = Some(Commands::open(&context.journal, context.own, tenants, startup).await?);
            self.known_restore_ms = restored_at_ms;
        }

        let backlog = self.queues.as_mut().and_then(|commands| commands.begin_listing(context.head_number()));
        let (Some(mut backlog), mut open) = (backlog, BTreeSet::new()) else { return Ok(()) };
        loop {
            page.retain(is_command);
            open.extend(page.iter().map(|request| request.request_id));
            for ServedRequest { request, tenant } in served_requests(context, &Jobs::new(), page).await? {
                backlog.insert(request, tenant);
            }
            if cursor.is_none() {
                break;
            }
            (page, cursor) = context.chain.open_requests(context.own, cursor).await?;
        }
        if let Some(commands) = &mut self.queues {
            commands.see_block(context.chain.head_number().await?.to());
            commands.finish_listing(backlog, &open);
        }
        Ok(())
    }

    /// Performs the due steps of all commands.
    pub(super) async fn run(
        &mut self,
        context: &mut SessionContext,
        sender: &mut TransactionSender,
        is_publisher_busy: bool,
    ) -> Result<(), GatewayError> {
        // The publisher goes first, because the blocks that it has missed can show that the journal was restored.
        if self.restore_checks > 0 && is_publisher_busy {
            self.restore_checks -= 1;
            return Ok(());
        }
        self.restore_checks = 0;

        if context.journal.summary().restored_at_ms != self.known_restore_ms {
            self.queues = None;
        }
        let head = context.head_number();
        if self.queues.as_ref().is_none_or(|commands| is_rolled_back(context, commands) || commands.needs_listing(head))
        {
            self.list(context).await?;
        }
        let Some(commands) = &mut self.queues else { return Ok(()) };

        let attempts = AttemptContext {
            chain: context.chain.clone(),
            clock: context.clock,
            bindings: context.bindings.clone(),
            status: context.status.clone(),
        };
        let mut updates = Vec::new();
        for (id, submission) in commands.advance(&attempts, &sender.spending.usage).await? {
            if id.device.is_some() {
                updates.push((id, submission));
                continue;
            }
            let Some((request, tenant)) = commands.backlog.get(id) else { continue };
            if !sender.may_submit(tenant, &submission) {
                commands.defer(id);
                continue;
            }
            let now_ms = context.clock.milliseconds(Instant::now());
            match submission {
                Submission::Claim => sender.send_custody(context, request, tenant).await?,
                Submission::Report(verdict) => {
                    if let Some(report) = verdict.into_report(request, &context.key, context.chain.domain, now_ms) {
                        sender.send_report(context, request, tenant, report).await?;
                    }
                }
            }
        }

        // The devices of a fleet command are updated together.
        updates.sort_by_key(|(id, _)| *id);
        for batch in updates.chunk_by(|a, b| a.0.request == b.0.request).collect::<Vec<_>>() {
            fleet_commands::update_devices(context, sender, commands, batch).await?;
        }
        Ok(())
    }
}

fn is_rolled_back(context: &SessionContext, commands: &Commands) -> bool {
    commands.is_rolled_back(context.chain.link().and_then(Link::node_seconds))
}
