//! What the gateway tells: its answers to other gateways, its transactions to the chain.
use super::{Purpose, Session, Work};
use crate::{
    GatewayError,
    service::{
        agreement::Settlement, answer::AnswerMessage, funds::Funds, limits::IN_FLIGHT_REQUESTS_MAX,
        status::count_report, transactions::Call,
    },
};
use alloy_primitives::{Bytes, U256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{Custody, IThings, digest};
use std::time::Instant;

impl Session {
    pub(super) async fn speak(&self, answer: &AnswerMessage) -> Result<(), GatewayError> {
        match self.chain.speak(&answer.encode()).await {
            Err(GatewayError::Refused { message, .. }) => {
                tracing::info!(request = %answer.request, reason = message, "the node does not take an answer");
                Ok(())
            }
            told => told,
        }
    }

    /// Some places are left to messages of things.
    fn has_room_for_request(&self) -> bool {
        let is_of_request = |purpose: &Purpose| matches!(purpose, Purpose::Report | Purpose::Custody);
        self.transactions.has_room() && self.transactions.count(is_of_request) < IN_FLIGHT_REQUESTS_MAX
    }

    pub(super) async fn report(
        &mut self,
        work: &mut Work,
        id: U256,
        settlement: Settlement,
    ) -> Result<(), GatewayError> {
        if !self.has_room_for_request() {
            if let Some(job) = work.jobs.get_mut(&id) {
                job.report_waits();
            }
            return Ok(());
        }
        let Settlement { code, result, proof } = settlement;
        let call = IThings::reportCall { requestId: id, code, result, proof };
        self.transact(work, (call.abi_encode().into(), None), Purpose::Report, ("report", id)).await.map(drop)
    }

    pub(super) async fn take_custody(&mut self, work: &mut Work, id: U256) -> Result<(), GatewayError> {
        if !self.has_room_for_request() {
            if let Some(job) = work.jobs.get_mut(&id) {
                job.custody_waits();
            }
            return Ok(());
        }
        let Ok(signature) = self.key.sign_hash_sync(&digest(&Custody { requestId: id }, self.chain.id)) else {
            return Ok(());
        };
        let call = IThings::queueCall { requestId: id, signature: signature.as_bytes().to_vec().into() };
        self.transact(work, (call.abi_encode().into(), None), Purpose::Custody, ("custody", id)).await.map(drop)
    }

    /// Sends a transaction, with a gas limit if it is known; `false` if it would not succeed, which another gateway's may be the
    /// reason of.
    pub(super) async fn transact(
        &mut self,
        work: &mut Work,
        (input, gas): (Bytes, Option<u64>),
        purpose: Purpose,
        (what, id): (&'static str, U256),
    ) -> Result<bool, GatewayError> {
        if !self.transactions.has_room() {
            return Ok(false);
        }
        let call = Call { to: THINGS_ADDRESS, input, gas };
        match self.transactions.send(&self.chain, &self.head, call, purpose).await {
            Ok(hash) => {
                tracing::debug!(what, %id, %hash, "sent");
                count_report("sent");
                work.funds.suffice(&self.status);
                Ok(true)
            }
            Err(error) => self.not_sent(work, error, (what, id)).map(|()| false),
        }
    }

    /// Notes why a transaction was not sent; gives errors back that say nothing about it.
    pub(super) fn not_sent(
        &self,
        work: &mut Work,
        error: GatewayError,
        (what, id): (&'static str, U256),
    ) -> Result<(), GatewayError> {
        let GatewayError::Refused { message, .. } = error else { return Err(error) };
        if Funds::are_missing(&message) {
            tracing::debug!(what, %id, reason = message, "not sent");
            count_report("unfunded");
            work.funds.lack(&message, &self.status, Instant::now());
        } else {
            tracing::info!(what, %id, reason = message, "not sent");
            count_report("refused");
        }
        Ok(())
    }
}
