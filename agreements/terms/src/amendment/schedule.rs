//! Ends, cancels and extends an agreement.
use super::AmendmentDraft;
use crate::{
    offer::{At, OfferError, calendar, default_expiry, invalid},
    say,
};
use pervade_contracts::agreements::PERIODS_MAX;
use pervade_rpc_types::{Part, sentence};

impl AmendmentDraft<'_> {
    /// Applies `end`, `cancel` or `periods`.
    pub(super) fn reschedule(&mut self) -> Result<(), OfferError> {
        let file = self.file;
        let current = self.current.offer;
        let state = self.current.state;
        let start = current.boundary(0);
        let (field, end) = match (&file.end, file.cancel, file.periods) {
            (None, false, None) => return Ok(()),
            (Some(text), false, None) => ("end", self.parse_time("end", text)?),
            (None, true, None) => ("cancel", start),
            (None, false, Some(count)) => ("periods", self.extend(count)?),
            _ => return Err(invalid("end", "use only one of end, cancel and periods")),
        };

        let undecided = self.undecided_start(field)?;
        if state.decided > 0 && file.cancel {
            return Err(invalid(
                field,
                "a period is already decided; end the agreement, and correct that bill instead",
            ));
        }
        if state.decided > 0 && end == undecided {
            // That bill was not the last one, so it may have left an estimate or some consumption to the next.
            let reason = sentence!(
                "period {} is already decided, and a final bill must follow it; end the agreement at {}",
                state.decided,
                Part::time(end + 1, self.show_time(end + 1).to_string().replace(' ', "T"))
            );
            return Err(invalid(field, reason));
        }
        if state.decided > 0 && end < undecided {
            return Err(self.already_decided(field, undecided));
        }
        if end <= start && !file.cancel {
            return Err(invalid(
                field,
                sentence!("the agreement starts at {}; cancel it instead", self.show_time(start)),
            ));
        }

        // The contract takes the periods of any new schedule, so a later end would undo a notice unnoticed.
        let ends_now = current.boundary(state.maxPeriods);
        if state.maxPeriods < current.period_count() && end > ends_now {
            let reason = sentence!("a party has given notice for {}; make a new offer", self.show_time(ends_now));
            return Err(invalid(field, reason));
        }
        if end == current.end() {
            return Err(invalid(field, sentence!("the agreement already ends at {}", self.show_time(end))));
        }

        let last = self.offer.timing.boundaries.last().copied().unwrap_or_default();
        if end > last {
            self.extend_last_period(end)?;
        }
        self.offer.timing.earlyEnd = if end < last { end } else { 0 };
        self.changes_bills_after(end.min(ends_now));

        // Otherwise the other party could take the service beyond that end, and then accept it.
        if file.expiry.is_none() && end < ends_now {
            self.offer.timing.expiry = self.offer.timing.expiry.min(default_expiry(end, self.chain.now()));
        }
        Ok(())
    }

    /// Moves the last boundary to a later time.
    fn extend_last_period(&mut self, end: u64) -> Result<(), OfferError> {
        let [.., start, last] = self.offer.timing.boundaries[..] else { return Ok(()) };
        let shown = self.show_time(last);
        let periods = say::code("periods");
        if !self.current.rules.features.longer_last_period {
            let reason = sentence!(
                "the last period ends at {}, and only protocol version 4 can extend it; raise {} first",
                shown,
                periods
            );
            return Err(invalid("end", reason));
        }
        // A supply that is to run for another year would otherwise get one bill, with one month's fee.
        if end - last >= last - start && self.can_cut() {
            let reason = sentence!(
                "the last period ends at {}, and would be twice as long or more for the same fee; raise {} first",
                shown,
                periods
            );
            return Err(invalid("end", reason));
        }
        self.offer.timing.boundaries.pop();
        self.offer.timing.boundaries.push(end);
        Ok(())
    }

    /// Appends boundaries by the offer's calendar until there are enough, and returns the end of that many periods.
    fn extend(&mut self, count: u32) -> Result<u64, OfferError> {
        if !(1..=PERIODS_MAX).contains(&(count as usize)) {
            return Err(invalid("periods", sentence!("use 1 to {}", PERIODS_MAX)));
        }
        let known = &self.current.offer.timing.boundaries;
        if let Some(end) = known.get(count as usize) {
            return Ok(*end);
        }
        let unknown = "the offer does not say how long further periods are; make a new offer";
        let period = self.description.period.as_deref().ok_or(unknown).at("periods")?;
        let all = calendar::boundaries(known[0], period, count, &self.zone).at("periods")?;
        if !all.starts_with(known) {
            return Err(invalid("periods", "the periods do not follow the offer's calendar; make a new offer"));
        }
        let end = all[count as usize];
        self.offer.timing.boundaries = all;
        Ok(end)
    }
}
