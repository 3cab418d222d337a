//! Connects the command queues to the node: lists the open commands, and sends their claims and reports.
use super::{ServiceState, Session};
use crate::{
    error::GatewayError,
    service::{
        admission::ServedRequest,
        chain::is_command,
        clock::host_seconds,
        commands::{AttemptContext, Commands, Startup, Submission},
        link::Link,
    },
};
use alloy_primitives::U256;
use std::{collections::BTreeSet, time::Instant};

impl Session {
    fn is_rolled_back(&self, commands: &Commands) -> bool {
        commands.is_rolled_back(self.chain.link().and_then(Link::node_seconds))
    }

    /// Loads all open commands. The node lists the newest first, so none may start before the last page.
    pub(super) async fn list_commands(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let outdated = state.commands.as_mut().filter(|commands| self.is_rolled_back(commands));
        let is_rolled_back = outdated.is_some();
        if let Some(commands) = outdated {
            tracing::warn!(
                "the time has jumped ahead, as after a return to a memory snapshot; \
                 if this host never returns to a snapshot or image, set never_rolled_back = true"
            );
            commands.stop().await;
        }
        let (mut page, mut cursor) = self.chain.open_requests(state.own, None).await?;
        if is_rolled_back || state.commands.is_none() {
            let unlisted = cursor.unwrap_or_default().saturating_sub(U256::ONE);
            let newest = page.first().map_or(unlisted, |request| request.request_id);
            let tenants = state.bindings.tenants().limits().len();
            let restored_at_ms = state.journal.summary().restored_at_ms;
            let startup = Startup {
                newest,
                now: host_seconds(),
                is_restored: is_rolled_back || restored_at_ms != state.known_restore_ms,
                never_rolled_back: state.bindings.never_rolled_back(),
            };
            state.commands = Some(Commands::open(&state.journal, state.own, tenants, startup).await?);
            state.known_restore_ms = restored_at_ms;
        }
        let backlog = state.commands.as_mut().and_then(|commands| commands.begin_listing(self.head.number.to()));
        let (Some(mut backlog), mut open) = (backlog, BTreeSet::new()) else { return Ok(()) };
        loop {
            page.retain(is_command);
            open.extend(page.iter().map(|request| request.request_id));
            for ServedRequest { request, tenant } in self.served_requests(state, page).await? {
                backlog.insert(request, tenant);
            }
            if cursor.is_none() {
                break;
            }
            (page, cursor) = self.chain.open_requests(state.own, cursor).await?;
        }
        if let Some(commands) = &mut state.commands {
            commands.see_block(self.chain.head_number().await?.to());
            commands.finish_listing(backlog, &open);
        }
        Ok(())
    }

    /// Performs the due steps of all commands.
    pub(super) async fn run_commands(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        // The publisher goes first, because the blocks that it has missed can show that the journal was restored.
        if self.restore_checks > 0 && self.streams.has_more {
            self.restore_checks -= 1;
            return Ok(());
        }
        self.restore_checks = 0;
        if state.journal.summary().restored_at_ms != state.known_restore_ms {
            state.commands = None;
        }
        let head = self.head.number.to();
        if state.commands.as_ref().is_none_or(|commands| self.is_rolled_back(commands) || commands.needs_listing(head))
        {
            self.list_commands(state).await?;
        }
        let Some(commands) = &mut state.commands else { return Ok(()) };
        let context = AttemptContext {
            chain: self.chain.clone(),
            clock: self.clock,
            bindings: state.bindings.clone(),
            ownership: state.ownership.clone(),
            status: self.status.clone(),
        };
        let mut updates = Vec::new();
        for (id, submission) in commands.advance(&context, &state.usage).await? {
            if id.device.is_some() {
                updates.push((id, submission));
                continue;
            }
            let Some(commands) = &state.commands else { break };
            let Some((request, tenant)) = commands.backlog.get(id) else { continue };
            if !self.may_send_for_request(state, tenant) {
                commands.defer(id);
                continue;
            }
            let (request_hash, now_ms) = (request.request_hash, self.clock.milliseconds(Instant::now()));
            match submission {
                Submission::Claim => self.send_custody(state, id.request, tenant, request_hash).await?,
                Submission::Report(verdict) => {
                    if let Some(report) = verdict.into_report(request, &self.key, self.chain.domain, now_ms) {
                        self.send_report(state, id.request, tenant, report).await?;
                    }
                }
            }
        }
        updates.sort_by_key(|(id, _)| *id);
        for batch in updates.chunk_by(|a, b| a.0.request == b.0.request).collect::<Vec<_>>() {
            self.update_devices(state, batch).await?;
        }
        Ok(())
    }
}
