//! The work that a member causes outside of blocks. Nobody pays for it, so it is compared with what the rules allow.
use super::Run;
use crate::cost::{Kind, Usage};
use alloy_primitives::{B256, Bytes, U256};
use pervade_attestation::CountingMeter;
use pervade_billing::{Input, Period, Terms};
use pervade_contracts::{Rules, private::MessageRef};
use pervade_evm_ext::private::{PrivateMessage, PrivateState};
use pervade_readings::series::Reading;
use std::ops::Range;

impl Run<'_> {
    pub(super) fn read_private(&mut self, mapping: B256, payload: &[u8], trigger: u64) -> eyre::Result<()> {
        let block_time = self.header.timestamp;
        let id = U256::from(trigger);
        let mut state = PrivateState::new(&self.chain.spec, &self.state, self.header.number - 1, block_time);
        let Some(decoder) = state.decoder(mapping)? else { return Ok(()) };
        let time_ms = block_time * 1_000;
        let message =
            MessageRef { time_ms, mapping, possible_duplicate: false, is_backlog: false, payload, signature: &[] };
        let decode = |_: &mut CountingMeter, time| decoder.decode(B256::ZERO, time, payload).ok();
        let (readings, mut usage) =
            Usage::of(|| pervade_readings::read(message, None, &mut CountingMeter::default(), decode));
        self.outcome.succeeded.extend(readings.is_ok().then(|| "private reader".into()));
        if let (Ok(mut readings), Some(trigger), Some(mut evaluator)) =
            (readings, state.trigger(id)?, state.evaluator(id, block_time)?)
        {
            // The owner of a stream can make every reading match.
            readings.observations.iter_mut().for_each(|it| it.property = trigger.config.property);
            let device = trigger.reporting.device;
            let mapping = trigger.config.mappingId;
            let model = trigger.config.model;
            let message = PrivateMessage { device, mapping, model, block_time, readings: &readings };
            usage.add(|| state.evaluate(&mut evaluator, message))?;
            usage.add(|| state.expire_timers(&mut evaluator, block_time + 86_400))?;
            self.outcome.succeeded.insert("private trigger".into());
        }
        let limits = &Rules::LATEST.mapping;
        let allowed =
            limits.work_max.min(limits.private_work_base + limits.private_work_per_byte * payload.len() as u64);
        self.outcome.costs.add_usage(Kind::Time, &format!("private reader{}", self.niche), usage, allowed);
        Ok(())
    }

    pub(super) fn bill(&mut self, code: &Bytes, parameters: &Bytes, period: Range<u64>, series: &[Vec<(u32, i64)>]) {
        let reading = |time: &mut u64, &(seconds, value): &(u32, i64)| {
            *time += u64::from(seconds);
            Some(Reading { time: *time, value: value.into(), flags: 0 })
        };
        let input = Input {
            parameters: parameters.clone(),
            period: Period { start: period.start, end: period.end, ..Period::default() },
            series: series.iter().map(|pairs| pairs.iter().scan(period.start, reading).collect()).collect(),
            ..Input::default()
        };
        let (bill, usage) = Usage::of(|| Terms::new(code.clone(), Rules::LATEST).evaluate(&input));
        self.outcome.succeeded.extend(bill.is_ok().then(|| "terms".into()));
        let allowed = Rules::LATEST.terms.gas_base + Rules::LATEST.terms.gas_per_reading * input.readings() as u64;
        self.outcome.costs.add_usage(Kind::Time, "terms", usage, allowed);
    }
}
