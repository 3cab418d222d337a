//! Collects the figures of all runs of a part, and compares their medians with the targets.
use crate::load::table;
use std::{collections::BTreeMap, fmt};

/// The factor by which a guarded figure may be worse than the baseline's. Runs of one binary differ almost as much.
const NOISE: f64 = 1.25;

/// A measured program, which is a column of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Subject {
    /// This build with default settings
    Current,
    /// This build with a fleet without latest values
    Tuned,
    /// The binary to compare with
    Baseline,
    /// PostgreSQL or anvil
    Reference,
    /// Reth
    Reth,
}

/// A condition on the medians of this build.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target {
    None,
    Below(f64),
    /// No higher than the baseline, apart from noise.
    NoHigher,
    /// No lower than the baseline, apart from noise.
    NoLower,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => Ok(()),
            Self::Below(value) => write!(f, "below {value}"),
            Self::NoHigher => f.write_str("no higher"),
            Self::NoLower => f.write_str("no lower"),
        }
    }
}

/// One result of one run.
pub(crate) struct Figure {
    pub(crate) name: String,
    pub(crate) value: f64,
    target: Target,
}

impl Figure {
    pub(crate) fn new(name: &str, value: f64, target: Target) -> Self {
        Self { name: name.to_owned(), value, target }
    }
}

/// The values of one figure in all runs, in ascending order.
struct Row {
    name: String,
    target: Target,
    values: BTreeMap<Subject, Vec<f64>>,
}

impl Row {
    fn median(&self, subject: Subject) -> Option<f64> {
        let values = self.values.get(&subject)?;
        Some(values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]))
    }

    /// Formats the median and half of the range.
    fn summary(&self, subject: Subject) -> Option<String> {
        let values = self.values.get(&subject)?;
        let median = self.median(subject)?;
        let decimals = if median.abs() < 1.0 { 3 } else { usize::from(median < 100.0) };
        Some(format!("{median:.decimals$} ±{:.decimals$}", (values.last()? - values.first()?) / 2.0))
    }

    fn ratio(&self, subject: Subject, other: Subject) -> Option<String> {
        let ratio = self.median(subject)? / self.median(other)?;
        ratio.is_finite().then(|| format!("{ratio:.3}"))
    }

    /// Returns whether the target is met, or `None` if there is none or a program was not measured.
    fn is_met(&self) -> Option<bool> {
        let own: Vec<f64> = [Subject::Tuned, Subject::Current].into_iter().filter_map(|it| self.median(it)).collect();
        let lowest = own.iter().copied().reduce(f64::min)?;
        let highest = own.iter().copied().reduce(f64::max)?;
        let baseline = self.median(Subject::Baseline);
        Some(match self.target {
            Target::None => return None,
            Target::Below(value) => highest < value,
            Target::NoHigher => highest <= NOISE * baseline?,
            Target::NoLower => NOISE * lowest >= baseline?,
        })
    }
}

/// The rows of one part. Each has the target of its first figure.
#[derive(Default)]
pub(super) struct Results(Vec<Row>);

impl Results {
    pub(super) fn add(&mut self, subject: Subject, Figure { name, value, target }: Figure) {
        let index = self.0.iter().position(|row| row.name == name).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push(Row { name, target, values: BTreeMap::new() });
        }
        let values = self.0[index].values.entry(subject).or_default();
        values.push(value);
        values.sort_by(f64::total_cmp);
    }

    pub(super) fn missed_targets(&self) -> Vec<String> {
        let missed = self.0.iter().filter(|row| row.is_met() == Some(false));
        missed.map(|row| format!("{}: {}", row.name, row.target)).collect()
    }

    /// Formats the columns that have values. `reference` is the name of [`Subject::Reference`].
    pub(super) fn table(&self, title: &str, reference: &str) -> String {
        use Subject::{Baseline, Current, Reference, Reth, Tuned};
        let title = format!("{title}: median ± half of the range");
        let to_reference = format!("current/{reference}");
        type Cell = fn(&Row) -> Option<String>;
        let columns: [(&str, Cell); 12] = [
            (&title, |row| Some(row.name.clone())),
            ("baseline", |row| row.summary(Baseline)),
            ("current", |row| row.summary(Current)),
            ("tuned", |row| row.summary(Tuned)),
            (reference, |row| row.summary(Reference)),
            ("reth", |row| row.summary(Reth)),
            ("current/baseline", |row| row.ratio(Current, Baseline)),
            ("tuned/baseline", |row| row.ratio(Tuned, Baseline)),
            (&to_reference, |row| row.ratio(Current, Reference)),
            ("current/reth", |row| row.ratio(Current, Reth)),
            ("target", |row| Some(row.target.to_string())),
            ("", |row| row.is_met().map(|is_met| if is_met { "met" } else { "MISSED" }.to_owned())),
        ];
        let (head, cells): (Vec<&str>, Vec<Cell>) =
            columns.into_iter().filter(|(_, cell)| self.0.iter().any(|row| cell(row).is_some())).unzip();
        let line = |row: &Row| cells.iter().map(|cell| cell(row).unwrap_or_default()).collect::<Vec<_>>();
        table(&head, &self.0.iter().map(line).collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guards_apply_to_the_default_and_the_tuned_medians() {
        let is_missed = |target, current: &[f64], tuned: &[f64], baseline: &[f64]| {
            let mut results = Results::default();
            for (subject, values) in
                [(Subject::Current, current), (Subject::Tuned, tuned), (Subject::Baseline, baseline)]
            {
                values.iter().for_each(|value| results.add(subject, Figure::new("figure", *value, target)));
            }
            let is_missed = !results.missed_targets().is_empty();
            assert_eq!(results.table("part", "anvil").contains("MISSED"), is_missed);
            is_missed
        };
        assert!(!is_missed(Target::NoHigher, &[20.0], &[90.0, 10.0, 5.0], &[19.0, 21.0]));
        assert!(is_missed(Target::NoHigher, &[20.0], &[26.0], &[20.0]));
        assert!(!is_missed(Target::NoHigher, &[26.0], &[], &[]));
        assert!(!is_missed(Target::NoHigher, &[25.0], &[1.0], &[20.0]));
        assert!(is_missed(Target::NoHigher, &[26.0], &[1.0], &[20.0]));
        assert!(is_missed(Target::NoLower, &[15.0], &[30.0], &[20.0]));
        assert!(is_missed(Target::Below(500.0), &[1.0], &[500.0], &[]));
    }
}
