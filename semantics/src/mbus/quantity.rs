//! What value information (VIF) means: EN 13757-3, tables 10, 12 and 14.

/// A quantity, in a unit times a power of ten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Quantity {
    pub(super) name: String,
    /// UCUM.
    pub(super) unit: &'static str,
    pub(super) exponent: i32,
    pub(super) is_time: bool,
    /// The meter has no value, and says why.
    pub(super) is_error: bool,
}

/// First code, how many there are, name, unit, and the power of ten of the first.
type Row = (u8, u8, &'static str, &'static str, i32);

const PRIMARY: [Row; 15] = [
    (0x00, 8, "energy", "W.h", -3),
    (0x08, 8, "energy", "J", 0),
    (0x10, 8, "volume", "m3", -6),
    (0x18, 8, "mass", "kg", -3),
    (0x28, 8, "power", "W", -3),
    (0x30, 8, "power", "J/h", 0),
    (0x38, 8, "volume flow", "m3/h", -6),
    (0x40, 8, "volume flow", "m3/min", -7),
    (0x48, 8, "volume flow", "m3/s", -9),
    (0x50, 8, "mass flow", "kg/h", -3),
    (0x58, 4, "flow temperature", "Cel", -3),
    (0x5c, 4, "return temperature", "Cel", -3),
    (0x60, 4, "temperature difference", "K", -3),
    (0x64, 4, "external temperature", "Cel", -3),
    (0x68, 4, "pressure", "bar", -3),
];
/// After 0xfb.
const LARGE: [Row; 28] = [
    (0x00, 2, "energy", "MW.h", -1),
    (0x02, 2, "reactive energy", "kV.A.h", 0),
    (0x04, 2, "apparent energy", "kV.A.h", 0),
    (0x08, 2, "energy", "GJ", -1),
    (0x0c, 4, "energy", "Mcal", -1),
    (0x10, 2, "volume", "m3", 2),
    (0x14, 4, "reactive power", "kV.A", -3),
    (0x18, 2, "mass", "t", 2),
    (0x1a, 2, "relative humidity", "%", -1),
    (0x20, 1, "volume", "[cft_i]", 0),
    (0x21, 1, "volume", "[cft_i]", -1),
    (0x22, 2, "volume", "[gal_us]", -1),
    (0x24, 1, "volume flow", "[gal_us]/min", -3),
    (0x25, 1, "volume flow", "[gal_us]/min", 0),
    (0x26, 1, "volume flow", "[gal_us]/h", 0),
    (0x28, 2, "power", "MW", -1),
    (0x2a, 1, "phase of voltages", "deg", -1),
    (0x2b, 1, "phase of current", "deg", -1),
    (0x2c, 4, "frequency", "Hz", -3),
    (0x30, 2, "power", "GJ/h", -1),
    (0x34, 4, "apparent power", "kV.A", -3),
    (0x58, 4, "flow temperature", "[degF]", -3),
    (0x5c, 4, "return temperature", "[degF]", -3),
    // A difference has no zero of its own: a degree Rankine is as large as one Fahrenheit.
    (0x60, 4, "temperature difference", "[degR]", -3),
    (0x64, 4, "external temperature", "[degF]", -3),
    (0x70, 4, "temperature limit", "[degF]", -3),
    (0x74, 4, "temperature limit", "Cel", -3),
    (0x78, 8, "cumulated power max", "W", -3),
];
/// After 0xfd.
const SECOND: [Row; 11] = [
    (0x0c, 1, "model", "", 0),
    (0x0e, 1, "firmware", "", 0),
    (0x0f, 1, "software", "", 0),
    (0x17, 1, "error flags", "", 0),
    (0x1a, 1, "digital output", "", 0),
    (0x1b, 1, "digital input", "", 0),
    (0x3a, 1, "number", "", 0),
    (0x40, 16, "voltage", "V", -9),
    (0x50, 16, "current", "A", -12),
    (0x60, 1, "resets", "", 0),
    (0x61, 1, "count", "", 0),
];
/// Quantities in seconds, minutes, hours and days.
const DURATIONS: [(u8, &str); 4] =
    [(0x20, "on time"), (0x24, "operating time"), (0x70, "averaging time"), (0x74, "age")];
const TIME_UNITS: [&str; 4] = ["s", "min", "h", "d"];
/// What follows this code, its maker alone has defined.
pub(super) const MAKERS: u8 = 0x7f;
/// The number of a meter.
pub(super) const IDENTIFICATION: &str = "identification";
/// Quantities without a unit.
const OTHERS: [(u8, &str); 5] =
    [(0x6c, "date"), (0x6d, "time"), (0x6e, "heat cost"), (0x78, "fabrication number"), (0x79, IDENTIFICATION)];

/// The quantity of a code, of the table that `table` begins; codes without a meaning here are their own name.
pub(super) fn of(table: Option<u8>, code: u8) -> Quantity {
    let rows: &[Row] = match table {
        None => &PRIMARY,
        Some(0xfb) => &LARGE,
        Some(_) => &SECOND,
    };
    let quantity = |name: &str, unit, exponent| Quantity {
        name: name.to_owned(),
        unit,
        exponent,
        is_time: false,
        is_error: false,
    };
    let in_row = |(first, count, ..): &&Row| (*first..first.saturating_add(*count)).contains(&code);
    if let Some((first, _, name, unit, exponent)) = rows.iter().find(in_row) {
        return quantity(name, *unit, exponent.saturating_add(i32::from(code.saturating_sub(*first))));
    }
    if table.is_none() {
        if let Some((_, name)) = DURATIONS.iter().find(|(first, _)| *first == code & !3) {
            return quantity(name, time_unit(code), 0);
        }
        if let Some((known, name)) = OTHERS.iter().find(|(known, _)| *known == code) {
            return Quantity { is_time: matches!(known, 0x6c | 0x6d), ..quantity(name, "", 0) };
        }
    }
    let name = table.map_or(format!("vif {code:02x}"), |table| format!("vif {table:02x} {code:02x}"));
    quantity(&name, "", 0)
}

impl Quantity {
    /// What an extension changes (EN 13757-3, table 15): a factor, the direction, or what the number is. All else says nothing about it.
    pub(super) fn change(&mut self, code: u8) {
        match code {
            0x01..=0x1f => self.is_error = true,
            0x3c => self.name.push_str(" returned"),
            0x40 | 0x48 => self.name.push_str(" limit"),
            0x41 | 0x49 => self.become_other(" exceeds", ""),
            0x42 | 0x43 | 0x46 | 0x47 | 0x4a | 0x4b | 0x4e | 0x4f => self.become_time(" exceed time"),
            0x50..=0x5f => self.become_other(" exceed duration", time_unit(code)),
            0x60..=0x67 => self.become_other(" duration", time_unit(code)),
            0x6a | 0x6b | 0x6e | 0x6f => self.become_time(" time"),
            0x70..=0x77 => self.exponent = self.exponent.saturating_add(i32::from(code & 7)).saturating_sub(6),
            0x7d => self.exponent = self.exponent.saturating_add(3),
            _ => {}
        }
    }

    /// Something about the quantity, in a unit of its own.
    fn become_other(&mut self, what: &str, unit: &'static str) {
        self.name.push_str(what);
        (self.unit, self.exponent, self.is_time) = (unit, 0, false);
    }

    /// When the quantity had this value.
    fn become_time(&mut self, what: &str) {
        self.become_other(what, "");
        self.is_time = true;
    }
}

/// Of a duration, by the two lowest bits of its code.
fn time_unit(code: u8) -> &'static str {
    TIME_UNITS.get(usize::from(code & 3)).copied().unwrap_or("s")
}
