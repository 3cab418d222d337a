//! A signature that was not made, and a signer that is away.
//!
//! A signer elsewhere may refuse, or be out of reach. The node is silent at that height then, and follows as one without a key. When the signer is
//! back, the height begins anew from the log, as after a restart of the process: the core comes to the same votes again, and
//! asks again for the signature that it did not get.
use super::{
    Machine,
    height::{Height, Phase},
};
use crate::{
    action::Action,
    error::ConsensusError,
    log::RecoveredLog,
    notice::{Notice, SilenceReason},
    persist::Persist,
};

impl Machine {
    /// There is no signature for what the core wanted to say.
    pub(super) fn on_unsigned(&mut self, round: u32, error: &ConsensusError) {
        let Some(number) = self.height.as_ref().map(|height| height.number) else { return };
        let reason = match error {
            ConsensusError::SecondSignature { .. } | ConsensusError::SilentThrough { .. } => {
                self.notice(Notice::SecondSignatureRefused { height: number, round });
                SilenceReason::LogBehindRecord
            }
            ConsensusError::SignerAway { .. } => {
                self.signer_is_away = true;
                SilenceReason::SignerAway
            }
            ConsensusError::File { .. } | ConsensusError::RecordBroken => {
                // Whoever writes learns that nothing can be written any more, and ends the process.
                self.actions.push(Action::Persist(Persist { height: number, records: Vec::new(), signed: None }));
                SilenceReason::LogDamaged
            }
            refusal => {
                self.notice(Notice::SignerRefused { height: number, round, reason: refusal.to_string() });
                SilenceReason::SignerRefused
            }
        };
        self.silence(reason);
    }

    /// The signer answers again.
    pub(super) fn on_signer_back(&mut self, log: RecoveredLog) {
        if !std::mem::take(&mut self.signer_is_away) {
            return;
        }
        let is_open =
            |height: &&Height| height.phase != Phase::Decided && height.silence == Some(SilenceReason::SignerAway);
        let Some(height) = self.height.as_ref().filter(is_open) else { return };
        let (number, parent_timestamp_s, set) = (height.number, height.parent_timestamp_s, (*height.set).clone());
        let is_due = height.begun_ms.is_some() || self.work_is_pending;
        self.recovered.log = log;
        self.begin_height(number, parent_timestamp_s, set);
        if is_due {
            self.on_work_pending();
        }
    }
}
