//! The cost table and its targets.
use super::cost::Cost;
use std::fmt;

/// An upper limit on a figure.
#[derive(Clone, Copy)]
enum Target {
    None,
    AtMost(f64),
    /// The baseline's figure divided by this number.
    BaselineOver(f64),
}

struct Row {
    name: &'static str,
    figure: fn(&Cost) -> Option<f64>,
    decimals: usize,
    /// The targets for one gateway and for a quorum.
    targets: [Target; 2],
}

const fn row(name: &'static str, figure: fn(&Cost) -> Option<f64>, targets: [Target; 2]) -> Row {
    Row { name, figure, decimals: 0, targets }
}

const ROWS: [Row; 8] = {
    use Target::{AtMost, BaselineOver};
    [
        row("CPU of a validator, µs", |cost| cost.cpu_us, [BaselineOver(4.0), BaselineOver(6.0)]),
        row("gas", |cost| cost.gas, [AtMost(20_000.0), AtMost(25_000.0)]),
        row("disk, still queryable, B", |cost| cost.disk_bytes, [AtMost(200.0), AtMost(220.0)]),
        row("written to disk, B", |cost| cost.written_bytes, [BaselineOver(10.0); 2]),
        row("between all validators, B", |cost| cost.peer_bytes, [BaselineOver(5.0); 2]),
        Row { decimals: 3, ..row("slots left behind", |cost| cost.slots, [AtMost(0.0); 2]) },
        row("state history, B", |cost| cost.history_bytes, [Target::None; 2]),
        row("CPU of a gateway, µs", |cost| cost.gateway_cpu_us, [Target::None; 2]),
    ]
};

/// The costs of two binaries under the same load.
pub(super) struct Comparison {
    pub(super) current: Cost,
    pub(super) baseline: Option<Cost>,
}

impl Comparison {
    /// Returns the baseline's figure, the current one and its limit.
    fn cells(&self, row: &Row, target: Target) -> [Option<f64>; 3] {
        let baseline = self.baseline.as_ref().and_then(row.figure);
        let limit = match target {
            Target::None => None,
            Target::AtMost(limit) => Some(limit),
            Target::BaselineOver(divisor) => baseline.map(|baseline| baseline / divisor),
        };
        [baseline, (row.figure)(&self.current), limit]
    }
}

/// All measurements.
pub(super) struct Table {
    pub(super) single: Comparison,
    pub(super) quorum: Comparison,
    pub(super) postgres: Option<Cost>,
}

impl Table {
    fn cells(&self, row: &Row) -> [[Option<f64>; 3]; 2] {
        [self.single.cells(row, row.targets[0]), self.quorum.cells(row, row.targets[1])]
    }

    pub(super) fn missed_targets(&self) -> Vec<String> {
        let mut missed = Vec::new();
        for row in &ROWS {
            for (setup, cells) in ["one gateway", "quorum"].into_iter().zip(self.cells(row)) {
                if let [_, Some(figure), Some(limit)] = cells
                    && figure > limit
                {
                    missed.push(format!("{setup}: {}: {figure:.3} exceeds {limit:.3}", row.name));
                }
            }
        }
        missed
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:26}{:>33}{:>33}", "", "one gateway", "quorum of four")?;
        write!(f, "{:26}", "per message")?;
        for title in ["baseline", "current", "target", "baseline", "current", "target", "PostgreSQL"] {
            write!(f, "{title:>11}")?;
        }
        for row in &ROWS {
            write!(f, "\n{:26}", row.name)?;
            for cell in self.cells(row).into_iter().flatten().chain([self.postgres.as_ref().and_then(row.figure)]) {
                write!(f, "{:>11}", cell.map_or("-".to_owned(), |figure| format!("{figure:.*}", row.decimals)))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row in &ROWS {
            if let Some(figure) = (row.figure)(self) {
                writeln!(f, "{:26}{figure:>11.*}", row.name, row.decimals)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_absolute_and_relative_misses() {
        let cost = |cpu_us, gas| Cost { cpu_us: Some(cpu_us), gas: Some(gas), ..Cost::default() };
        let comparison = || Comparison { current: cost(100.0, 20_001.0), baseline: Some(cost(400.0, 60_000.0)) };
        let missed = Table { single: comparison(), quorum: comparison(), postgres: None }.missed_targets();
        assert_eq!(
            missed,
            ["quorum: CPU of a validator, µs: 100.000 exceeds 66.667", "one gateway: gas: 20001.000 exceeds 20000.000"]
        );
    }
}
