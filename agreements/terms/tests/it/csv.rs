//! Series from CSV files.
use pervade_readings::series::{Window, position, text};
use pervade_rules::Rules;
use pervade_semantics::ValueKind;
use pervade_terms::{
    csv::{Column, Table},
    offer::bill_csv,
};
use serde_json::{Value, json};

const COLUMN: Column =
    Column { names: Vec::new(), unit: String::new(), kind: None, decimals: 2, is_assumed: false, is_counter: false };

#[test]
fn each_column_is_a_source() {
    let file =
        "time,t,state,door,geo\r\n1970-01-01 01:02:00+01:00, -4.125,,TRUE,\"52.5, -13\"\r\n60,7,fault,false,\r\n";
    let table = Table::parse(file, &[COLUMN; 4], None).unwrap();
    let series = table.series(Window { start: 0, end: 120, margin: 0 }, Rules::LATEST);
    let rows = Vec::from_iter(series.iter().map(|it| Vec::from_iter(it.readings.iter().map(|it| (it.time, it.value)))));
    let place = position(525_000_000, -130_000_000);
    assert_eq!(
        rows,
        [vec![(60, 700), (120, -412)], vec![(60, text("fault"))], vec![(60, 0), (120, 1)], vec![(120, place)]]
    );
    assert_eq!(table.span(), Some(60..=120));
}

#[test]
fn a_fault_names_its_line() {
    for (file, line, problem) in [
        ("time;t;u\n60;7;8", 1, "expected 2 columns, but found 3"),
        ("time,t\nN/A,7\n60,7", 2, "is not a time"),
        ("day,t\n20270315,7", 2, "looks like a date"),
        ("date,time,t\n2027-03-15,08:00,7", 1, "join them"),
        ("time;t\n60;1.200", 2, "ambiguous"),
        ("time,t\n60,7,5", 2, "must have 2 cells, but has 3"),
        ("time,t\n60,7\n120,N/A", 3, "column 2 has \"N/A\", but needs a number"),
        ("time,t\n60,N/A\n120,7", 3, "needs a text"),
        ("2026-10-01T08:00:00,7", 1, "is not a time"),
        ("2026-10-01T08:00:00,7", 1, "set timeZone"),
        ("Time (UTC+1),t\n2026-10-01 08:00,7", 2, "daylight saving time"),
        ("time,t\n1790805600000,7", 2, "is not a time"),
    ] {
        let error = Table::parse(file, &[COLUMN], None).unwrap_err();
        assert!(error.line == line && error.problem.contains(problem), "{file}: {error}");
    }
}

/// Returns what is due for two hours from midnight UTC on March 1, 2027, or the error.
fn due(registers: &Value, sources: usize, csv: &str) -> Result<String, String> {
    let offer = json!({
        "terms": "metered", "currency": "EUR", "period": "2h", "timeZone": "Europe/Paris",
        "start": "2027-03-01T00:00:00Z", "sources": vec![json!({}); sources], "parameters": {"registers": registers},
    });
    let bills = bill_csv(&serde_json::from_value(offer).unwrap(), csv);
    bills.map(|mut bills| bills.remove(0).amounts.due).map_err(|error| error.to_string())
}

/// Fills a header and a row into a file. `H` is the hour in UTC and `L` in Paris. `N` is 1, 3 and 5.
fn hourly(header: &str, row: &str) -> String {
    let fill = |hour: u8| {
        let row = row.replace('H', &format!("0{hour}")).replace('L', &format!("0{}", hour + 1));
        row.replace('N', &(1 + 2 * hour).to_string())
    };
    format!("{header}\r\n{}\r\n", [0, 1, 2].map(fill).join("\r\n"))
}

#[test]
fn each_export_of_the_same_readings_gives_the_same_bill() {
    let counter = json!({"maxPerHour": "43", "maxStepSeconds": "90m"});
    let registers = json!([
        {"label": "Grid", "counter": counter, "prices": [{"value": "0.50"}]},
        {"label": "Solar", "counter": counter, "prices": [{"value": "0.10"}], "isCredit": true},
    ]);
    let bill = |header: &str, row: &str| due(&registers, 2, &hourly(header, row));
    for (header, row) in [
        ("time,a,b", "2027-03-01TH:00:00Z,100N.5,7.N"),
        ("time,SOLAR,grid", "2027-03-01TH:00:00Z,7.N,100N.5"),
        ("meter,Solar [kWh],Timestamp,grid_wh", "M1,7.N,2027-03-01TH:00:00Z,100N500"),
        ("Meter 7;;\r\n;;\r\nZeit;Grid;Solar", "01.03.2027 L:00;1.00N,5;7,N\r\n;;"),
        ("Time (UTC)\tSolar\tGrid\t\r\n\tWh\tMWh\t", "2027-03-01 H:00:00\t7N00\t1.00N5\t"),
    ] {
        // 4 kWh at 0.50, less 0.4 kWh at 0.10.
        assert_eq!(bill(header, row).as_deref(), Ok("1.96"), "{header}");
    }
    for (header, cause) in [
        ("time,Solar,b", "another order"),
        ("time,Grid (kW),Solar", "cannot be converted"),
        ("time,Grid (therms),Solar", "cannot be converted"),
    ] {
        assert!(bill(header, "2027-03-01TH:00:00Z,N,N").unwrap_err().contains(cause), "{header}");
    }
}

#[test]
fn a_value_is_converted_from_the_unit_in_the_header() {
    for (name, cell, unit, hundredths) in [
        ("Temperature (°F)", "41", "Cel", 500),
        ("temp_f", "41", "Cel", 500),
        ("Phase C", "41", "kW.h", 4_100),
        ("Energy/Wh", "2500", "kW.h", 250),
        ("Price (ct/kWh)", "8.5", "1/(MW.h)", 8_500),
        ("Probe (deg F)", "41", "Cel", 500),
        ("Probe (ºF)", "41", "Cel", 500),
        ("k Wh", "2", "kW.h", 200),
        ("Energy (kW h)", "2", "W.h", 200_000),
        ("Energy (watt-hours)", "2500", "kW.h", 250),
        ("Water (litres)", "2500", "m3", 250),
        ("Gas (ft³)", "1000", "m3", 2_832),
        ("Water (gal)", "2", "[gal_us]", 200),
        ("Rain (in)", "2", "mm", 5_080),
    ] {
        let column = Column { unit: unit.to_owned(), ..COLUMN };
        let table = Table::parse(&format!("time,{name}\n60,{cell}"), &[column], None).unwrap();
        let series = table.series(Window { start: 0, end: 120, margin: 0 }, Rules::LATEST);
        assert_eq!(series[0].readings[0].value, hundredths, "{name}");
    }
}

#[test]
fn a_unit_outside_the_name_of_its_column_is_not_ignored() {
    let parse = |file: &str, name: &str, unit: &str| {
        let column = Column { names: vec![name.to_owned()], unit: unit.to_owned(), ..COLUMN };
        Table::parse(file, &[column], None).map(drop).map_err(|error| error.line)
    };
    for (file, expected) in [
        ("time,Temperature,Unit\n60,5,°C\n120,41,°F", Err(3)),
        ("time,Unit,Temperature\n60,F,41", Err(2)),
        ("time,Temperature,Unit\n60,5,°C", Ok(())),
        ("time,Temperature (°F),Unit\n60,41,°F", Ok(())),
        ("time,Temperature,Battery\n60,5,%", Ok(())),
    ] {
        assert_eq!(parse(file, "temperature", "Cel"), expected, "{file}");
    }
    for (file, expected) in [
        ("Meter 7;\nUnit;Wh\nTime;Energy\n60;1200", Err(2)),
        ("All values in MWh\nTime;Energy\n60;1", Err(1)),
        ("Unit;kWh\nTime;Energy\n60;1", Ok(())),
        ("Connection;43 kW\nTime;Energy\n60;1", Ok(())),
        ("Unit;Wh\nTime;Energy (Wh)\n60;1200", Ok(())),
    ] {
        assert_eq!(parse(file, "energy", "kW.h"), expected, "{file}");
    }
}

#[test]
fn the_amounts_of_intervals_are_not_billed_as_a_counter() {
    let registers = json!([{"counter": {"maxPerHour": "43"}, "prices": [{"value": "0.50"}]}]);
    let bill = |name: &str, values: [u8; 9]| {
        let rows: String =
            values.iter().zip(0..).map(|(it, at)| format!("{},{it}\n", 1_803_859_200 + at * 900)).collect();
        due(&registers, 1, &format!("time,{name}\n{rows}"))
    };
    for (name, values) in [("Energy", [2, 1, 3, 2, 2, 4, 1, 2, 1]), ("Energy consumption (kWh)", [1; 9])] {
        assert!(bill(name, values).unwrap_err().contains("the amount of each interval"), "{name}");
    }
    // 8 kWh at 0.50, and an idle meter.
    assert_eq!(bill("Energy consumption (kWh)", [1, 2, 3, 4, 5, 6, 7, 8, 9]).as_deref(), Ok("4.00"));
    assert_eq!(bill("Total consumption (kWh)", [1; 9]).as_deref(), Ok("0.00"));
    assert!(bill("Energy", [5, 6, 7, 8, 0, 1, 2, 3, 4]).is_ok());

    let mut sessions = registers.clone();
    sessions[0]["isSessions"] = json!(true);
    let rows: String = (0..8).map(|at| format!("{},{}\n", 1_803_859_260 + at * 900, 2 - at % 2)).collect();
    // Four sessions of 2 kWh and four of 1 kWh.
    assert_eq!(due(&sessions, 1, &format!("time,Consumption\n{rows}")).as_deref(), Ok("6.00"));
}

#[test]
fn a_position_can_have_a_column_for_each_coordinate() {
    let named = |name: &str, kind| Column { names: vec![name.to_owned()], kind: Some(kind), ..COLUMN };
    let columns = [named("position", ValueKind::Position), named("temperature", ValueKind::Number)];
    for file in [
        "time,position,temperature\n60,52.52 -13.405,4.5",
        "time,lat,lon,probe\n60,52.52,-13.405,4.5",
        "Time;Temperature;Longitude (°);Speed;Latitude (°)\n60;4,5;-13,405;80;52,520",
    ] {
        let table = Table::parse(file, &columns, None).unwrap();
        let series = table.series(Window { start: 0, end: 120, margin: 0 }, Rules::LATEST);
        let values = Vec::from_iter(series.iter().map(|it| it.readings[0].value));
        assert_eq!(values, [position(525_200_000, -134_050_000), 450], "{file}");
    }
    assert_eq!(Table::parse("time,lat,lon,probe\n60,52.52,,4.5", &columns, None).unwrap_err().line, 2);
}

#[test]
fn a_price_is_converted_although_its_source_states_no_unit() {
    let registers = json!([{"counter": {"maxPerHour": "43"}, "prices": [{"value": "0"}], "spotFactor": "1"}]);
    for (name, price) in [("price", "85"), ("Price (ct/kWh)", "8.5")] {
        let rows: String = (0..=8).map(|it| format!("{},{it},{price}\n", 1_803_859_200 + it * 900)).collect();
        // 8 kWh at 85 per MWh.
        assert_eq!(due(&registers, 2, &format!("time,kWh,{name}\n{rows}")).as_deref(), Ok("0.68"), "{name}");
    }
}
