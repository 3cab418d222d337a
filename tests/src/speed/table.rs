//! Collects the figures of all runs, and compares their medians with the targets.
use crate::load::{Read, table};
use std::{collections::BTreeMap, fmt};

/// A measured program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Current,
    Baseline,
    Anvil,
}

/// A row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    ReadCpu(Read),
    ReadRate(Read),
    TransferRate,
    TransferCpu,
    TransferMemory,
    Latency,
    ClusterRate,
    ClusterFirstCpu,
    ClusterOtherCpu,
    ClusterLatency,
}

/// A condition on the median of the current binary.
#[derive(Debug, Clone, Copy)]
enum Target {
    /// At most this multiple of another program's median.
    AtMost(f64, Subject),
    /// At least this multiple of another program's median.
    AtLeast(f64, Subject),
    /// Below this value.
    Below(f64),
    /// No higher than the baseline's highest run. A 99th percentile varies too much to compare medians.
    NoWorse,
}

impl Figure {
    fn name(self) -> String {
        let name = |read| match read {
            Read::Call => "eth_call",
            Read::Balance => "eth_getBalance",
            Read::Logs => "eth_getLogs",
            Read::Batch => "eth_call in batches of 50",
        };
        match self {
            Self::ReadCpu(read) => format!("{}, µs of CPU", name(read)),
            Self::ReadRate(read) => format!("{}, per second", name(read)),
            Self::TransferRate => "transfers, per second".into(),
            Self::TransferCpu => "transfers, µs of CPU".into(),
            Self::TransferMemory => "transfers, peak MiB".into(),
            Self::Latency => "receipt, p99 in ms".into(),
            Self::ClusterRate => "four validators: transfers per second".into(),
            Self::ClusterFirstCpu => "four validators: µs of CPU, receiving node".into(),
            Self::ClusterOtherCpu => "four validators: µs of CPU, other nodes".into(),
            Self::ClusterLatency => "four validators: receipt, p99 in ms".into(),
        }
    }

    /// Returns the target. Multiples of the baseline refer to commit 5ae3473.
    const fn target(self) -> Option<Target> {
        Some(match self {
            Self::ReadCpu(Read::Call | Read::Logs) => Target::AtMost(0.6, Subject::Anvil),
            Self::ReadCpu(Read::Balance) => Target::AtMost(0.75, Subject::Anvil),
            Self::ReadRate(Read::Batch) => Target::AtLeast(2.0, Subject::Baseline),
            Self::TransferRate => Target::AtLeast(3.3, Subject::Anvil),
            Self::TransferMemory => Target::Below(130.0),
            Self::ClusterRate => Target::AtLeast(1.3, Subject::Baseline),
            Self::Latency | Self::ClusterLatency => Target::NoWorse,
            _ => return None,
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |subject: &Subject| format!("{subject:?}").to_lowercase();
        match self {
            Self::AtMost(times, subject) => write!(f, "at most {times} x {}", name(subject)),
            Self::AtLeast(times, subject) => write!(f, "at least {times} x {}", name(subject)),
            Self::Below(value) => write!(f, "below {value}"),
            Self::NoWorse => f.write_str("no worse than baseline"),
        }
    }
}

/// The values of one figure and one program.
#[derive(Debug, Clone, Copy)]
struct Summary {
    lowest: f64,
    median: f64,
    highest: f64,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let decimals = usize::from(self.median < 100.0);
        write!(f, "{:.decimals$} ±{:.0}%", self.median, 50.0 * (self.highest - self.lowest) / self.median)
    }
}

/// The values of all runs, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Results(BTreeMap<Figure, BTreeMap<Subject, Vec<f64>>>);

impl Results {
    pub(super) fn add(&mut self, figure: Figure, subject: Subject, value: f64) {
        let values = self.0.entry(figure).or_default().entry(subject).or_default();
        values.push(value);
        values.sort_by(f64::total_cmp);
    }

    fn summary(&self, figure: Figure, subject: Subject) -> Option<Summary> {
        let values = self.0.get(&figure)?.get(&subject)?;
        let (lowest, highest) = (*values.first()?, *values.last()?);
        Some(Summary { lowest, median: values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]), highest })
    }

    fn ratio(&self, figure: Figure, other: Subject) -> Option<f64> {
        Some(self.summary(figure, Subject::Current)?.median / self.summary(figure, other)?.median)
    }

    /// Returns whether a figure meets its target, or `None` if it has none or the other program was not measured.
    fn is_met(&self, figure: Figure) -> Option<bool> {
        let current = self.summary(figure, Subject::Current)?.median;
        Some(match figure.target()? {
            Target::AtMost(times, other) => self.ratio(figure, other)? <= times,
            Target::AtLeast(times, other) => self.ratio(figure, other)? >= times,
            Target::Below(value) => current < value,
            Target::NoWorse => current <= self.summary(figure, Subject::Baseline)?.highest,
        })
    }

    pub(super) fn missed_targets(&self) -> Vec<String> {
        let missed = self.0.keys().filter(|figure| self.is_met(**figure) == Some(false));
        missed.filter_map(|figure| Some(format!("{}: {}", figure.name(), figure.target()?))).collect()
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |figure: &Figure| {
            let value = |subject| self.summary(*figure, subject).map(|summary| summary.to_string());
            let ratio = |other| self.ratio(*figure, other).map(|ratio| format!("{ratio:.2}"));
            let cells = [
                Some(figure.name()),
                value(Subject::Current),
                value(Subject::Baseline),
                value(Subject::Anvil),
                ratio(Subject::Baseline),
                ratio(Subject::Anvil),
                figure.target().map(|target| target.to_string()),
                self.is_met(*figure).map(|is_met| if is_met { "met" } else { "MISSED" }.to_owned()),
            ];
            cells.into_iter().map(Option::unwrap_or_default).collect()
        };
        let head =
            ["median ± half of the range", "current", "baseline", "anvil", "x baseline", "x anvil", "target", ""];
        f.write_str(&table(&head, &self.0.keys().map(row).collect::<Vec<_>>()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_apply_to_medians_and_need_the_other_program() {
        let mut results = Results::default();
        let mut add = |figure, subject, values: &[f64]| values.iter().for_each(|v| results.add(figure, subject, *v));
        add(Figure::ReadCpu(Read::Balance), Subject::Current, &[90.0, 15.0, 10.0]);
        add(Figure::ReadCpu(Read::Balance), Subject::Anvil, &[19.0, 21.0]);
        add(Figure::TransferRate, Subject::Current, &[32.0]);
        add(Figure::TransferRate, Subject::Anvil, &[10.0]);
        add(Figure::TransferMemory, Subject::Current, &[130.0]);
        add(Figure::ClusterRate, Subject::Current, &[1.0]);
        add(Figure::Latency, Subject::Current, &[7.0]);
        add(Figure::Latency, Subject::Baseline, &[5.0, 6.0, 7.0]);
        let missed = ["transfers, per second: at least 3.3 x anvil", "transfers, peak MiB: below 130"];
        assert_eq!(results.missed_targets(), missed);
        assert!(results.to_string().contains("20.0 ±5%"));
    }
}
