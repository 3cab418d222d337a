//! Encodes readings in the binary format of `COPY`, which spares the server from parsing times and numbers.
use crate::{
    Event,
    event::{Reading, TIME_MS_MAX},
};
use bytes::{BufMut, BytesMut};
use pervade_rpc_types::ReadingKind;

/// The signature, the flags and the length of the header extension.
pub(super) const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The column count that ends the data.
pub(super) const TRAILER: &[u8] = &[0xff, 0xff];
/// The time from 1970 to 2000, where PostgreSQL's timestamps start, in milliseconds.
const EPOCH_MS: i64 = 946_684_800_000;
const COLUMNS: i16 = 11;
/// The number of further columns of a private reading.
const PRIVATE_COLUMNS: i16 = 3;
const EPOCH_DAYS: i64 = EPOCH_MS / 86_400_000;
const NULL: i32 = -1;
const NEGATIVE: u16 = 0x4000;

/// Replaces NUL characters, which PostgreSQL cannot store in text.
pub(super) fn storable(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

/// Appends a row of `reading_values`.
pub(super) fn push_row(rows: &mut BytesMut, event: &Event, reading: &Reading, series: i64) {
    let field = &reading.field;
    let private = reading.batch.zip(event.id.private);
    rows.put_i16(COLUMNS + if private.is_some() { PRIVATE_COLUMNS } else { 0 } + i16::from(field.decoded_by.is_some()));
    push(rows, &((event.time_ms.min(TIME_MS_MAX).cast_signed() - EPOCH_MS) * 1_000).to_be_bytes());
    push(rows, &series.to_be_bytes());
    push(rows, &event.id.block.to_be_bytes());
    push(rows, &event.id.transaction.to_be_bytes());
    push(rows, &(event.id.log_index() as i32).to_be_bytes());
    push(rows, &private.map_or(event.id.index, |(_, at)| at.value).to_be_bytes());
    push(rows, &(field.trust_level as i16).to_be_bytes());
    push(rows, &(field.time_source as i16).to_be_bytes());
    push(rows, &[field.possible_duplicate.into()]);
    match field.kind {
        ReadingKind::Number | ReadingKind::Bool => {
            let text = match reading.text.as_str() {
                "true" => "1",
                "false" => "0",
                number => number,
            };
            push_numeric(rows, text);
            rows.put_i32(NULL);
        }
        ReadingKind::Text | ReadingKind::Bytes | ReadingKind::Position => {
            rows.put_i32(NULL);
            push(rows, storable(&reading.text).as_bytes());
        }
    }
    if let Some((batch, at)) = private {
        push(rows, &batch.number.to_be_bytes());
        push(rows, &((i64::from(batch.day) - EPOCH_DAYS) as i32).to_be_bytes());
        push(rows, &i16::from(at.message).to_be_bytes());
    }
    if let Some(correction) = field.decoded_by {
        push(rows, &correction.to_be_bytes());
    }
}

fn push(rows: &mut BytesMut, value: &[u8]) {
    rows.put_i32(value.len() as i32);
    rows.put_slice(value);
}

/// Appends a decimal number as a `numeric`, whose digits are in base 10,000 (`numeric_recv`). The server removes leading
/// and trailing zeros.
fn push_numeric(rows: &mut BytesMut, text: &str) {
    let magnitude = text.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let whole = whole.as_bytes().rchunks(4).rev();
    let fraction = fraction.as_bytes();
    let count = whole.len() + fraction.len().div_ceil(4);
    rows.put_i32(8 + 2 * count as i32);
    rows.put_i16(count as i16);
    rows.put_i16(whole.len() as i16 - 1);
    rows.put_u16(if magnitude.len() < text.len() { NEGATIVE } else { 0 });
    rows.put_u16(fraction.len() as u16);
    let digit = |group: &[u8]| group.iter().fold(0, |digit, byte| digit * 10 + u16::from(byte & 0x0f));
    whole.for_each(|group| rows.put_u16(digit(group)));
    fraction.chunks(4).for_each(|group| rows.put_u16(digit(group) * 10_u16.pow(4 - group.len() as u32)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn numbers_match_golden_bytes() {
        // The output of `SELECT numeric_send(...)`, after its length.
        for (text, golden) in [
            ("21.50", "0000000c000200000000000200151388"),
            ("-12345.00067", "0000001000040001400000050001092900061b58"),
        ] {
            let mut bytes = BytesMut::new();
            push_numeric(&mut bytes, text);
            assert_eq!(hex::encode(bytes), golden, "{text}");
        }
    }
}
