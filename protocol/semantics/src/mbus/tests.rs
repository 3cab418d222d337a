use super::*;
use crate::WorkCounter;
use alloy_primitives::hex;
use pervade_rules::Rules;

fn read(digits: &str) -> Result<Vec<String>, Error> {
    let bytes = hex::decode(digits.replace([' ', '\n'], "")).unwrap();
    let records = parse(&bytes, 0, &mut Recovery::default(), &mut Work::new(&mut WorkCounter::default()))?;
    let describe = |record: &Record| {
        let value = match record.value.as_ref().unwrap() {
            Measurement::Number(number) => number.to_string(),
            Measurement::Text(text) => text.clone(),
            Measurement::Data(bytes) => hex::encode(bytes),
            other => panic!("{other:?}"),
        };
        format!("{}={value}{}", record.name, record.unit.as_deref().map(|unit| format!(" {unit}")).unwrap_or_default())
    };
    Ok(records.iter().filter(|record| record.value.is_some()).map(describe).collect())
}

#[test]
fn decodes_record_names_values_and_units() {
    for (bytes, expected) in [
        ("0a5a 15f2", "flow temperature=-21.5 Cel"),
        ("0c06 78563412", "energy=12345678000 W.h"),
        ("0413 39300000", "volume=12.345 m3"),
        ("4413 39300000", "volume storage 1=12.345 m3"),
        ("8410 13 39300000", "volume tariff 1=12.345 m3"),
        ("8440 13 39300000", "volume part 1=12.345 m3"),
        ("c401 13 39300000", "volume storage 3=12.345 m3"),
        ("848001 13 39300000", "volume storage 32=12.345 m3"),
        ("142b 10270000", "power max=10000 W"),
        ("02fd48 0009", "voltage=230.4 V"),
        ("02fb1a c201", "relative humidity=45 %"),
        ("053f 0000ac41", "volume flow=215 m3/h"),
        ("0222 0a00", "on time=10 h"),
        ("046d 0011523c", "time=2026-12-18T17:00:00"),
        ("426c 523c", "date storage 1=2026-12-18"),
        ("066d 051e11523c00", "time=2026-12-18T17:30:05"),
        ("0483 3c 39300000", "energy returned=12345 W.h"),
        ("0483 3b 39300000", "energy forward=12345 W.h"),
        ("8450 03 39300000", "energy part 1 tariff 1=12345 W.h"),
        ("0493 7f 39300000", "volume vife 7f=12.345 m3"),
        ("0483 fc 81 7d 39300000", "energy vife 7c 01=12345000 W.h"),
        ("01e3 a2 23 05", "temperature difference vife 22 vife 23=5 K"),
        ("0493 7d 39300000", "volume=12345 m3"),
        ("0d78 04 34333231", "fabrication number=1234"),
        ("01fd17 00", "error flags=0"),
        ("017f 05", "vif 7f=5"),
        // Kamstrup's energy register E8. Codes after 0xff are manufacturer-specific and lose their standard meaning.
        ("04ff 07 39300000", "vif 7f 07=12345"),
        ("04ff f407 39300000", "vif 7f 74 07=12345"),
        ("0493 ff74 39300000", "volume 74=12.345 m3"),
        ("04fc 02 5744 74 01000000", "DW=0.01"),
        // Timestamps, durations and counts that are derived from a quantity.
        ("94 10 da 6f 32147a18", "flow temperature time max tariff 1=2011-08-26T20:50:00"),
        ("02bb 52 0500", "volume flow exceed duration=5 h"),
        ("02bb 41 0300", "volume flow exceeds=3"),
        ("0dfd 3a d2 3412", "number=-1234"),
        ("0dfd 3a c2 3412", "number=1234"),
        ("0dfd 3a e2 3930", "number=12345"),
        ("0dfd 3a f0 000102030405060708090a0b0c0d0e0f", "number=000102030405060708090a0b0c0d0e0f"),
        ("07 79 82253269 a5114004", "identification=69322582"),
        // Records that have all but one of the marks of a frame.
        ("0213 1368", "volume=26.643 m3"),
        ("6813 1313 010000", "volume max=0.001 m3"),
        ("6813 0168 05", "pressure=0.005 bar"),
        ("0144 05", "volume flow=0.005 m3/min"),
    ] {
        assert_eq!(read(bytes).unwrap_or_else(|error| panic!("{bytes}: {error}")), [expected], "{bytes}");
    }
    // None of these has a value: all-ones BCD, an invalid digit, an invalid time, no data, an error state, and filler.
    assert_eq!(read("0a5a ffff 0c06 7856341a 046d 8011523c 0006 3113 05 2f2f 0f 01"), Ok(Vec::new()));
}

#[test]
fn only_a_scale_or_the_absence_of_errors_leaves_a_quantity_plain() {
    let is_plain = |code: &u8| read(&format!("0193 {code:02x} 05")).unwrap().concat().starts_with("volume=");
    let plain: Vec<u8> = (0..0x80).filter(is_plain).collect();
    assert_eq!(hex::encode(plain), "0070717273747576777d");
}

/// The same heat meter response in wired and wireless framings.
#[test]
fn parses_frame_headers_and_meter_identity() {
    let records = "0c06 78563412 0a5a 1502";
    let header = "78563412 2d2c 35 04 01 00 0000";
    let expected = ["id=12345678", "manufacturer=KAM", "energy=12345678000 W.h", "flow temperature=21.5 Cel"];
    for telegram in [
        format!("68 19 19 68 08 01 72 {header} {records} 00 16"),
        format!("72 {header} {records}"),
        format!("19 44 2d2c 78563412 35 04 7a 01 00 0000 {records} 2f"),
        format!("1a 44 2d2c 78563412 35 04 7a 01 00 2005 2f2f {records}"),
        format!("1b 44 2d2c 78563412 35 04 8c 20 01 7a 01 00 0000 {records}"),
        format!("21 44 2d2c 78563412 35 04 8d 20 01 a1b2c3d4 e5f6 7a 01 00 0000 {records}"),
        format!("1c 44 2d2c 78563412 35 04 90 02 0f01 7a 01 00 0000 {records}"),
        format!("1b 44 2d2c 78563412 35 04 7a 01 00 2007 10 2f2f {records}"),
        format!("18 44 2d2c 78563412 35 04 7a 01 00 107d {records}"),
        // The meter's identity replaces that of its radio adapter.
        format!("20 44 a511 11111111 01 37 72 {header} {records}"),
    ] {
        let mut found = read(&telegram).unwrap_or_else(|error| panic!("{telegram}: {error}"));
        found.sort_by_key(|record| expected.iter().position(|known| known == record));
        assert_eq!(found, expected, "{telegram}");
    }
    let encrypted = read("19 44 2d2c 78563412 35 04 7a 01 00 2005 aabbccddeeff0011223344").unwrap_err();
    assert!(encrypted.to_string().contains("encrypted"), "{encrypted}");
}

#[test]
fn rejects_truncated_telegrams() {
    for bytes in
        ["0c", "0c06", "0c06 7856", "0df8 ca 01", "68 20 20 68 08 01 72", "72 00", "68 03 03 68 08 01 51 00 16"]
    {
        assert!(matches!(read(bytes), Err(Error::MalformedPayload { .. })), "{bytes}");
    }
    // At most ten extension bytes are allowed.
    let extended = |count: usize| format!("04{}{:02x} 01000000", "ff".repeat(count), 0x3b);
    assert!(read(&extended(9)).is_ok() && read(&extended(11)).is_err());
    let long = vec![0x2f; Rules::LATEST.mapping.payload_bytes_max];
    assert!(matches!(
        parse(&long, 0, &mut Recovery::default(), &mut Work::new(&mut WorkCounter::default())),
        Err(Error::LimitExceeded { .. })
    ));
}

#[test]
fn truncates_long_names_at_character_boundary() {
    // A reversed plain-text unit: one ASCII letter followed by characters that take two bytes in UTF-8.
    let telegram = format!("017c 29 {}61 05", "b0".repeat(40));
    assert_eq!(read(&telegram), Ok(vec![format!("a{}=5", "°".repeat(31))]));
}

#[test]
fn a_date_needs_a_valid_year_month_and_day() {
    assert_eq!(read("026c 0101 026c 7fcc").unwrap(), ["date=2000-01-01", "date=2099-12-31"]);
    // The year 100, the months 0 and 13, and the day 0.
    assert_eq!(read("026c 9fcc 026c 0100 026c 010d 026c 0001"), Ok(Vec::new()));
}

#[test]
fn encryption_modes_end_at_16() {
    assert!(read("7a 01 00 0010 0116 05").unwrap_err().to_string().contains("encrypted"));
    assert_eq!(read("7a 01 00 0011 0116 05").unwrap(), ["volume=5 m3"]);
}

#[test]
fn an_unsupported_ci_field_is_reported_at_its_byte() {
    assert!(matches!(read("68 03 03 68 08 01 51 5a 16"), Err(Error::MalformedPayload { offset: 6, .. })));
}

#[test]
fn the_escape_to_manufacturer_codes_is_one_of_the_ten_extensions() {
    let extended = |count: usize| read(&format!("0193 ff {} 00 05", "80".repeat(count - 2)));
    assert!(extended(10).is_ok() && extended(11).is_err());
}
