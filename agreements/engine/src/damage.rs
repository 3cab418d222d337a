//! Checks a node's records against the hashes on chain, and tells its host which of them are damaged.
use crate::{
    Agreement, AgreementRecord, Agreements,
    decided::read_bills,
    error::{AgreementError, Deadline, Result},
    kept_logs::KeptLogs,
    record::Annexes,
};
use alloy_primitives::B256;
use pervade_billing::{Evidence, PeriodBills};
use pervade_contracts::agreements::IAgreements::idOfCall;

impl Agreements {
    /// Reads all records of the agreement that an offer has started, and passes the damaged ones to
    /// [`crate::AgreementHost::report_damage`]. `stored` lists the records that belong to that offer itself.
    ///
    /// It does nothing for a draft, whose hashes are not on chain yet, or for an amendment, whose items it checks with
    /// those of the first offer. It fails if it lacks something that it needs for a check.
    pub fn verify_records(&self, offer: B256, stored: &[AgreementRecord]) -> Result<()> {
        let id = self.view(&idOfCall { offerHash: offer })?;
        if id == 0 {
            return Ok(());
        }
        KeptLogs::load(self, id, offer)?;
        if stored.iter().all(|record| *record == AgreementRecord::Logs) && self.offer(id)?.is_public() {
            return Ok(());
        }

        let agreement = self.get_offers(id)?;
        let annexes = Annexes { engine: self, agreement: &agreement, deadline: Deadline(None) };
        annexes.verify_stored()?;
        for record in stored {
            if let AgreementRecord::Bills(root) = *record {
                self.verify_bills(&annexes, root)?;
            }
        }
        Ok(())
    }

    fn verify_bills(&self, annexes: &Annexes<'_>, root: B256) -> Result<()> {
        let agreement = annexes.agreement;
        let Some(bytes) = agreement.stored(self, AgreementRecord::Bills(root))? else { return Ok(()) };
        // Bills that have not decided a period do not show their version.
        let mut lacks_annex = false;
        let versions = agreement.versions.iter().rev().map(|it| (it.hash, &it.offer));
        // A backup's files can be newer than the chain against which it checks them.
        let pending = agreement.pending.iter().map(|it| (it.hash, &it.offer));
        for (hash, offer) in versions.chain(pending) {
            match annexes.known(hash) {
                Ok(annex) => {
                    if let Some((bills, _)) = read_bills(&bytes, offer, &annex, root) {
                        return self.verify_inputs(agreement, root, &bills);
                    }
                }
                Err(_) if agreement.versions.iter().all(|it| it.hash != hash) => {}
                Err(AgreementError::NoAnnex { .. } | AgreementError::Damaged { .. }) => lacks_annex = true,
                Err(error) => return Err(error),
            }
        }
        if !lacks_annex {
            self.report_damage(agreement.id, agreement.hash, AgreementRecord::Bills(root));
        }
        Ok(())
    }

    fn verify_inputs(&self, agreement: &Agreement, root: B256, bills: &PeriodBills) -> Result<()> {
        let record = AgreementRecord::Inputs(root);
        let Some(bytes) = agreement.stored(self, record)? else { return Ok(()) };
        let lines = Vec::from_iter(bytes.split(|byte| *byte == b'\n'));
        // The line of an item is empty if its readings did not fit, but a record without any is never stored.
        let proves = |line: &[u8], leaf: B256| {
            line.is_empty() || serde_json::from_slice::<Evidence>(line).is_ok_and(|it| it.leaf() == leaf)
        };
        let is_complete = !bytes.is_empty() && lines.len() == bills.items.len();
        if !is_complete || !lines.iter().zip(&bills.items).all(|(line, bill)| proves(line, bill.leaf)) {
            self.report_damage(agreement.id, agreement.hash, record);
        }
        Ok(())
    }

    /// Calls [`crate::AgreementHost::report_damage`]. Only an engine with a host has records.
    pub(crate) fn report_damage(&self, agreement: u64, offer: B256, record: AgreementRecord) -> String {
        self.host.as_ref().map(|host| host.report_damage(agreement, offer, record)).unwrap_or_default()
    }
}
