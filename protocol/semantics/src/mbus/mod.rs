//! Decodes wired and wireless M-Bus telegrams (EN 13757-3) into records with a name, a value and a unit.
//!
//! ```text
//!  68 L L 68  C A CI  ...  checksum 16                 wired long frame
//!  L 44  manufacturer number version medium  CI ...    wireless frame without CRCs
//!  72 or 7a  header ...                                application layer only
//!  DIF DIFE*  VIF VIFE*  data                          data records only
//! ```
//!
//! A record is named after its [`quantity`], such as `energy`, `volume` or `flow temperature`. Suffixes distinguish
//! records of the same quantity: `energy max`, `volume storage 1`, `energy tariff 2`. The records `id` and
//! `manufacturer` identify the meter. Times are strings without a UTC offset, because meters use local time.
mod data;
mod quantity;

use crate::{
    error::Error,
    json::DocumentValue,
    meter::Work,
    number::Decimal,
    recovery::Recovery,
    senml::{Measurement, Record},
};
use data::Data;
use std::collections::BTreeMap;

/// Decodes a telegram. Every record gets the time `now_ms`.
///
/// # Errors
/// Returns [`Error::MalformedPayload`] if the telegram is invalid or encrypted.
pub(crate) fn parse(
    bytes: &[u8],
    now_ms: u64,
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<Vec<Record>, Error> {
    let mut reader = MbusReader { bytes, at: 0 };
    let mut found = Vec::new();
    reader.frame(&mut found)?;

    while let Some(dif) = reader.bytes.get(reader.at).copied() {
        work.step()?;
        match dif {
            // Idle filler, which pads cipher blocks.
            0x2f => reader.at = reader.at.saturating_add(1),
            // The rest is manufacturer-specific data. 0x1f also signals that more telegrams follow.
            0x0f | 0x1f => {
                if !found.iter().any(|(_, _, value, _)| matches!(value, Some(Measurement::Number(_)))) {
                    let reason = "the telegram has only manufacturer-specific data; decode it with a Binary layout";
                    recovery.first.get_or_insert(Error::payload(reader.at, reason));
                }
                if dif == 0x1f {
                    let text = Measurement::Text("more telegrams follow".to_owned());
                    found.push(("more telegrams".to_owned(), "", Some(text), None));
                }
                break;
            }
            _ => {
                work.number(64)?;
                match reader.record() {
                    Ok(record) => found.extend(record),
                    // The length of the record is unknown, so the following ones cannot be found.
                    Err(error) => {
                        recovery.skip_record(error, "")?;
                        break;
                    }
                }
            }
        }
    }

    let time = Decimal::new(now_ms, -3)?;
    let record = |(name, unit, value, is_summer_time): MbusRecord| Record {
        name,
        unit: Some(unit.to_owned()).filter(|unit| !unit.is_empty()),
        time_ms: now_ms,
        time: time.clone(),
        is_time_relative: true,
        value,
        sum: None,
        update_time: None,
        other: BTreeMap::from_iter(is_summer_time.map(|bit| (SUMMER_TIME.to_owned(), DocumentValue::Bool(bit)))),
    };
    Ok(found.into_iter().map(record).collect())
}

/// A record's name, UCUM unit and value, and the summer time bit of a time.
type MbusRecord = (String, &'static str, Option<Measurement>, Option<bool>);

/// The property of a record that has its summer time bit.
pub(crate) const SUMMER_TIME: &str = "summer time";

/// The maximum number of extension bytes (DIFE or VIFE) after a DIF or VIF.
const EXTENSIONS_MAX: usize = 10;
const EXTENSION_BIT: u8 = 0x80;

/// Returns whether the second byte is a control field with which a wireless meter sends data (EN 13757-4). Access
/// demands and responses are rare, so they must also have a matching length and a known next layer.
pub(crate) fn has_wireless_control(frame: &[u8]) -> bool {
    match frame {
        [_, 0x44 | 0x46, ..] => true,
        [length, 0x47 | 0x48 | 0x08 | 0x18 | 0x28 | 0x38, ..] => {
            usize::from(*length).saturating_add(1) == frame.len()
                && matches!(frame.get(10), Some(0x72 | 0x78 | 0x7a | 0x8c..=0x90))
        }
        _ => false,
    }
}

struct MbusReader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> MbusReader<'a> {
    /// Consumes the frame and headers, and truncates the input at the end of the data records.
    fn frame(&mut self, found: &mut Vec<MbusRecord>) -> Result<(), Error> {
        let bytes = self.bytes;
        let length = |at: usize| bytes.get(at).map(|length| usize::from(*length));
        if self.bytes.first() == Some(&0x68) && self.bytes.get(3) == Some(&0x68) && length(1) == length(2) {
            let end = length(1).unwrap_or(0).saturating_add(4);
            self.bytes = self.bytes.get(..end).ok_or(Error::payload(0, "telegram is shorter than its length field"))?;
            self.at = 6;
        } else if has_wireless_control(bytes)
            && length(0).is_some_and(|length| length.saturating_add(1) == self.bytes.len())
        {
            self.at = 2;
            self.manufacturer(found)?;
            self.number(found)?;
            self.take(2)?;
        } else if !matches!(self.bytes.first(), Some(0x72 | 0x7a | 0x78)) {
            return Ok(());
        }
        // Skip the extended link layer and the authentication layer (EN 13757-4 and -7), which carry no values.
        while let Some(layer) = self.bytes.get(self.at) {
            let length = match layer {
                0x8c => 3,
                0x8d => 9,
                0x8e => 11,
                0x8f => 17,
                0x90 => length(self.at.saturating_add(1)).unwrap_or(0).saturating_add(2),
                _ => break,
            };
            self.take(length)?;
        }
        match self.take(1)?.first() {
            Some(0x72) => {
                found.retain(|(name, ..)| name != "id" && name != "manufacturer");
                self.number(found)?;
                self.manufacturer(found)?;
                self.take(2)?;
                self.status()
            }
            Some(0x7a) => self.status(),
            Some(0x78) => Ok(()),
            _ => Err(Error::payload(self.at.saturating_sub(1), "unsupported CI field; expected 0x72, 0x7a or 0x78")),
        }
    }

    /// Reads the access number, the status and the configuration word, which holds the encryption mode.
    fn status(&mut self) -> Result<(), Error> {
        let word = self.take(4)?.get(2..).unwrap_or_default();
        let mode = word.get(1).map_or(0, |high| high & 0x1f);
        if mode == 7 {
            // Mode 7 has an additional configuration byte.
            self.take(1)?;
        }
        // Decrypted data starts with two filler bytes.
        let is_decrypted = self.bytes.get(self.at..).is_some_and(|rest| rest.starts_with(&[0x2f, 0x2f]));
        // Some manufacturers put undefined mode numbers in unencrypted telegrams.
        if mode == 0 || mode > 16 || is_decrypted {
            return Ok(());
        }
        Err(Error::payload(
            self.at,
            "the telegram is encrypted; it must be decrypted before it is submitted to the chain",
        ))
    }

    fn number(&mut self, found: &mut Vec<MbusRecord>) -> Result<(), Error> {
        found.push(("id".to_owned(), "", Some(Measurement::Text(data::digits(self.take(4)?))), None));
        Ok(())
    }

    /// Reads the manufacturer code, which is three letters of five bits each.
    fn manufacturer(&mut self, found: &mut Vec<MbusRecord>) -> Result<(), Error> {
        let word = self.take(2)?.iter().rev().fold(0u16, |word, byte| word << 8 | u16::from(*byte));
        let letter = |shift: u32| u8::try_from(word.wrapping_shr(shift) & 0x1f).unwrap_or(0).saturating_add(b'@');
        let letters = [10, 5, 0].map(|shift| char::from(letter(shift))).iter().collect();
        found.push(("manufacturer".to_owned(), "", Some(Measurement::Text(letters)), None));
        Ok(())
    }

    /// Reads one data record. An invalid time is dropped. Any other invalid record stays without a value, so that a
    /// sum notices that it is incomplete.
    fn record(&mut self) -> Result<Option<MbusRecord>, Error> {
        let dif = self.byte()?;

        // The DIF has the lowest bit of the storage number. Each extension adds four bits to it, two to the tariff and
        // one to the part.
        let mut storage = u64::from(dif >> 6 & 1);
        let mut tariff = 0u64;
        let mut part = 0u64;
        let mut last = dif;
        let mut position = 0u32;
        while last & EXTENSION_BIT != 0 {
            last = self.extension(position)?;
            let shifted = |bits: u8, each: u32, from: u32| {
                u64::from(bits).wrapping_shl(position.wrapping_mul(each).wrapping_add(from))
            };
            storage |= shifted(last & 0x0f, 4, 1);
            tariff |= shifted(last >> 4 & 3, 2, 0);
            part |= shifted(last >> 6 & 1, 1, 0);
            position = position.saturating_add(1);
        }

        let quantity = self.quantity()?;
        let mut data = Data::read(dif & 0x0f, self)?;
        if quantity.name == quantity::IDENTIFICATION {
            data = data.identification();
        }

        let mut name = quantity.name;
        name.push_str(match dif >> 4 & 3 {
            1 => " max",
            2 => " min",
            _ => "",
        });
        // The tariff comes last, so that `energy tariff *` matches the tariffs of one register.
        for (word, number) in [("storage", storage), ("part", part), ("tariff", tariff)] {
            if number > 0 {
                name.push_str(&format!(" {word} {number}"));
            }
        }

        let is_summer_time = data.is_summer_time().filter(|_| quantity.is_time);
        let value = match quantity.is_time {
            // A value recorded during an error state is not a current value.
            _ if quantity.is_error || dif >> 4 & 3 == 3 => None,
            true => data.time().map(Measurement::Text),
            false => data.value(quantity.exponent)?,
        };
        let unit = if matches!(value, None | Some(Measurement::Number(_))) { quantity.unit } else { "" };
        Ok((value.is_some() || !quantity.is_time).then_some((name, unit, value, is_summer_time)))
    }

    /// Reads the value information block (VIF and VIFEs).
    fn quantity(&mut self) -> Result<quantity::Quantity, Error> {
        let first = self.byte()?;
        Ok(match first {
            0xfb | 0xfd => {
                let code = self.byte()?;
                let quantity = quantity::lookup(Some(first), code & !EXTENSION_BIT);
                if code & EXTENSION_BIT != 0 { self.read_extensions(quantity)? } else { quantity }
            }
            // A plain-text unit follows, in reverse order.
            0x7c | 0xfc => {
                let length = usize::from(self.byte()?);
                let name = self.take(length)?.iter().rev().take(NAME_CHARACTERS_MAX).copied().map(char::from).collect();
                let quantity = quantity::of_text(name);
                if first & EXTENSION_BIT != 0 { self.read_extensions(quantity)? } else { quantity }
            }
            _ => {
                let code = first & !EXTENSION_BIT;
                let quantity = quantity::lookup(None, code);
                match (first & EXTENSION_BIT != 0, code) {
                    (false, _) => quantity,
                    (true, quantity::MANUFACTURER_SPECIFIC) => self.read_manufacturer_codes(quantity, 0)?,
                    (true, _) => self.read_extensions(quantity)?,
                }
            }
        })
    }

    /// Applies the VIFE bytes that follow to a quantity.
    fn read_extensions(&mut self, mut quantity: quantity::Quantity) -> Result<quantity::Quantity, Error> {
        let mut is_further = false;
        for position in 0u32.. {
            let code = self.extension(position)?;
            if code == EXTENSION_BIT | quantity::MANUFACTURER_SPECIFIC {
                return self.read_manufacturer_codes(quantity, position.saturating_add(1));
            }
            match is_further {
                true => quantity.name.push_str(&format!(" {:02x}", code & !EXTENSION_BIT)),
                false => quantity.change(code & !EXTENSION_BIT),
            }
            is_further = !is_further && code == EXTENSION_BIT | quantity::FURTHER_TABLE;
            if code & EXTENSION_BIT == 0 {
                break;
            }
        }
        Ok(quantity)
    }

    /// Appends manufacturer-specific VIFE codes to the name. They distinguish quantities but are otherwise not
    /// interpreted.
    fn read_manufacturer_codes(
        &mut self,
        mut quantity: quantity::Quantity,
        from: u32,
    ) -> Result<quantity::Quantity, Error> {
        for position in from.. {
            let code = self.extension(position)?;
            quantity.name.push_str(&format!(" {:02x}", code & !EXTENSION_BIT));
            if code & EXTENSION_BIT == 0 {
                break;
            }
        }
        Ok(quantity)
    }

    fn extension(&mut self, position: u32) -> Result<u8, Error> {
        match usize::try_from(position).is_ok_and(|position| position < EXTENSIONS_MAX) {
            true => self.byte(),
            false => Err(Error::payload(self.at, "record has more than ten extension bytes")),
        }
    }

    fn byte(&mut self) -> Result<u8, Error> {
        self.take(1).map(|bytes| bytes.first().copied().unwrap_or_default())
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], Error> {
        let end = self.at.saturating_add(count);
        let bytes = self.bytes.get(self.at..end).ok_or(Error::payload(self.at, "unexpected end of telegram"))?;
        self.at = end;
        Ok(bytes)
    }
}

/// The maximum length of a name that a meter supplies, in characters.
const NAME_CHARACTERS_MAX: usize = 32;

#[cfg(test)]
mod tests;
