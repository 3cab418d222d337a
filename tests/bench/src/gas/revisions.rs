//! Benchmark cases for the functions that revise what is stored: corrections, and the growth of models and tables.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    database::{DatabaseCalls, bytes, name},
    fleets::{encoded, registration},
    semantics::{model_id, models},
};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{CONTRACT_DATABASE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IContractDatabase, ISemantics, IThings, limits::CORRECTION_REASON_BYTES_MAX, thing_name};
use pervade_semantics::limits::PROPERTIES_MAX;

const CORRECTIONS: u64 = 200;
/// The number of tables that grow.
const TABLES: u8 = 32;
/// The number of rows that an index lacks.
const ROWS: u64 = 512;

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let mut cases = corrections(bench)?;
    cases.extend(model_growth(bench)?);
    cases.extend(table_growth(bench)?);
    Ok(cases)
}

fn corrections(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let register = registration(999);
    let invalidate = encoded(&IThings::invalidateReadingsCall {
        thing: thing_name(bench.caller, &register.id),
        device: B256::ZERO,
        property: B256::repeat_byte(1),
        fromTimeMs: 1,
        toTimeMs: 2,
        reason: "x".repeat(CORRECTION_REASON_BYTES_MAX),
    });
    let invalidations = vec![invalidate; CORRECTIONS as usize];
    bench.call(THINGS_ADDRESS, &[encoded(&register)], 1)?;
    bench.call(THINGS_ADDRESS, &invalidations, 10)?;

    let accept = (1..=CORRECTIONS).map(|id| encoded(&IThings::acceptCorrectionCall { id }));
    let withdraw = (1..=CORRECTIONS).map(|id| encoded(&IThings::withdrawCorrectionCall { id }));
    let case = |function| GasCase::new(function, "the longest reason", StorageLoop::Fill, THINGS_ADDRESS);
    Ok(vec![
        case("things.invalidateReadings").calls(10, invalidations),
        case("things.acceptCorrection").calls(50, accept),
        case("things.withdrawCorrection").calls(50, withdraw),
    ])
}

/// Returns the calls that define a model with one property and add the others one by one, and the last revision.
fn lineage(number: u64) -> (Bytes, Vec<Bytes>, B256) {
    let ISemantics::defineModelCall { iri, properties } = models(PROPERTIES_MAX, number);
    let first = models(1, number);
    let mut model = model_id(&first);
    let mut earlier = Vec::new();
    let mut extensions = Vec::new();
    for count in 1..PROPERTIES_MAX {
        extensions.push(encoded(&ISemantics::extendModelCall { base: model, added: vec![properties[count].clone()] }));
        earlier.push(ISemantics::Revision { model, properties: count as _ });
        model = keccak256((iri.clone(), properties[..=count].to_vec(), earlier.clone()).abi_encode_params());
    }
    (encoded(&first), extensions, model)
}

fn model_growth(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let (definition, extensions, model) = lineage(1_000);
    bench.call(SEMANTICS_ADDRESS, &[vec![definition], extensions].concat(), 2)?;
    let revisions_of = encoded(&ISemantics::revisionsOfCall { model });

    let (definition, extensions, _) = lineage(1_001);
    let input = format!("up to {PROPERTIES_MAX} revisions");
    let case = |function, against| GasCase::new(function, input.clone(), against, SEMANTICS_ADDRESS);
    Ok(vec![
        case("semantics.extendModel", StorageLoop::Fill).before([definition]).calls(2, extensions),
        case("semantics.revisionsOf", StorageLoop::Load).calls(1, vec![revisions_of; 40]),
    ])
}

fn table_growth(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let database = DatabaseCalls::open(bench, 0x40)?.database;
    let columns = Vec::from_iter((0..64).map(|number| format!("uint8 c{number}"))).join(", ");
    let declare =
        |table| IContractDatabase::declareCall { database, table, columns: "uint8 c0".into(), indexes: vec![] };
    let declarations = Vec::from_iter((1..=2 * TABLES).map(|table| encoded(&declare(name(table)))));
    bench.call(CONTRACT_DATABASE_ADDRESS, &declarations, 16)?;
    let grow = (1..=TABLES)
        .map(|table| encoded(&IContractDatabase::growCall { database, table: name(table), columns: columns.clone() }));
    let plan = (TABLES + 1..=2 * TABLES).map(|table| {
        encoded(&IContractDatabase::growOnAcceptCall { database, table: name(table), columns: columns.clone() })
    });

    let table = name(u8::MAX);
    let rows = (0..ROWS).map(|row| encoded(&IContractDatabase::addCall { database, table, value: bytes(row, 1) }));
    let index = IContractDatabase::growCall { database, table, columns: "uint8 sorted c0".into() };
    let unindexed = [encoded(&declare(table))].into_iter().chain(rows).chain([encoded(&index)]);
    let fill = encoded(&IContractDatabase::fillIndexesCall { database, table, limit: U256::from(ROWS / 16) });

    let case = |function, input: &str| GasCase::new(function, input, StorageLoop::Fill, CONTRACT_DATABASE_ADDRESS);
    Ok(vec![
        case("database.grow", "64 columns").calls(8, grow),
        case("database.growOnAccept", "64 columns").calls(8, plan),
        case("database.fillIndexes", "32 rows, sorted").before(unindexed).calls(4, vec![fill; 16]),
    ])
}
