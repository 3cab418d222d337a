//! The tables of a PostgreSQL sink, which `docs/reference/sinks.md` documents.
use super::explain;
use crate::{SinkError, event::RecordKind};
use alloy_primitives::keccak256;
use pervade_rpc_types::SinkProblem;
use std::collections::BTreeMap;
use tokio_postgres::Transaction;

/// The version of the schema, which the table `sink` records.
pub(super) const VERSION: i32 = 1;
const TIME: &str = "timestamp with time zone";

/// A column, with its type as `format_type` prints it.
struct Column {
    name: &'static str,
    kind: &'static str,
    constraint: &'static str,
}

const fn required(name: &'static str, kind: &'static str) -> Column {
    Column { name, kind, constraint: "NOT NULL" }
}

const fn optional(name: &'static str, kind: &'static str) -> Column {
    Column { name, kind, constraint: "" }
}

/// A table. Its columns are listed in groups, so that tables can have some in common.
pub(super) struct Table {
    name: &'static str,
    columns: &'static [&'static [Column]],
}

const SINK: Table = Table {
    name: "sink",
    columns: &[&[
        required("version", "integer"),
        required("genesis_hash", "text"),
        optional("next_event", "text"),
        required("updated_at", TIME),
    ]],
};
const SERIES: Table = Table {
    name: "series",
    columns: &[&[
        Column { name: "id", kind: "bigint", constraint: "GENERATED ALWAYS AS IDENTITY PRIMARY KEY" },
        required("thing", "text"),
        optional("thing_id", "text"),
        optional("fleet", "text"),
        required("subject", "text"),
        required("mapping_id", "text"),
        required("property_id", "text"),
        optional("property", "text"),
        required("kind", "text"),
        required("unit", "text"),
    ]],
};
/// The order of these columns is that of `copy::push_row`.
const READING: &[Column] = &[
    required("time", TIME),
    required("series_id", "bigint"),
    required("block_number", "bigint"),
    required("transaction_index", "integer"),
    required("log_index", "integer"),
    required("value_index", "integer"),
    required("trust_level", "smallint"),
    required("time_source", "smallint"),
    required("possible_duplicate", "boolean"),
    optional("value", "numeric"),
    optional("text_value", "text"),
];
const READING_VALUES: Table = Table { name: "reading_values", columns: &[READING] };
/// The columns that [`add_private`] adds to `reading_values`.
const BATCH: &[Column] = &[optional("batch", "bigint"), optional("day", "date"), optional("message_index", "smallint")];
/// The column that [`add_corrections`] adds to `reading_values`.
const DECODED: &[Column] = &[optional("decoded_by", "bigint")];
const RECORD: &[Column] = &[
    Column { name: "id", kind: "text", constraint: "COLLATE \"C\" PRIMARY KEY" },
    required("time", TIME),
    required("block_number", "bigint"),
    required("transaction_hash", "text"),
];
const THING: &[Column] = &[optional("thing", "text"), optional("thing_id", "text")];
const FIRINGS: Table = Table {
    name: "firings",
    columns: &[
        RECORD,
        THING,
        &[
            required("trigger_id", "numeric"),
            required("kind", "text"),
            required("number", "numeric"),
            required("dropped", "numeric"),
            optional("subject", "text"),
            required("value", "numeric"),
            required("late", "boolean"),
            required("succeeded", "boolean"),
        ],
    ],
};
const REQUESTS: Table = Table {
    name: "requests",
    columns: &[
        RECORD,
        THING,
        &[
            required("request_id", "numeric"),
            required("requester", "text"),
            required("operation", "text"),
            required("affordance", "text"),
            required("status", "text"),
            required("code", "integer"),
            required("result_hash", "text"),
            optional("response", "text"),
            optional("response_text", "text"),
        ],
    ],
};
const AGREEMENT_EVENTS: Table = Table {
    name: "agreement_events",
    columns: &[
        RECORD,
        &[
            required("agreement_id", "bigint"),
            required("kind", "text"),
            optional("period", "integer"),
            optional("supplier", "text"),
            optional("customer", "text"),
            optional("currency", "text"),
            optional("due", "numeric"),
            optional("at_risk", "numeric"),
            optional("deadline", TIME),
        ],
    ],
};
const CONTRACT_EVENTS: Table = Table {
    name: "contract_events",
    columns: &[
        RECORD,
        &[
            required("address", "text"),
            optional("event", "text"),
            optional("args", "jsonb"),
            required("topics", "jsonb"),
            optional("data", "text"),
        ],
    ],
};
const ERASURES: Table = Table {
    name: "erasures",
    columns: &[
        RECORD,
        &[
            required("stream", "text"),
            optional("device", "text"),
            required("first_day", "date"),
            required("last_day", "date"),
            required("through_batch", "bigint"),
            required("spared", "jsonb"),
        ],
    ],
};
/// One row for each change of a correction. The row with the highest ID has its status.
const CORRECTIONS: Table = Table {
    name: "corrections",
    columns: &[
        RECORD,
        THING,
        &[
            required("correction_id", "bigint"),
            optional("device", "text"),
            optional("property_id", "text"),
            required("from_time", TIME),
            required("to_time", TIME),
            required("author", "text"),
            required("reason", "text"),
            required("status", "text"),
            optional("mapping_id", "text"),
        ],
    ],
};
const GAPS: Table = Table {
    name: "gaps",
    columns: &[
        RECORD,
        THING,
        &[
            optional("stream", "text"),
            optional("batch", "bigint"),
            required("first_time", TIME),
            required("last_time", TIME),
        ],
    ],
};
const TABLES: [Table; 8] = [SINK, SERIES, READING_VALUES, FIRINGS, REQUESTS, AGREEMENT_EVENTS, CONTRACT_EVENTS, GAPS];
/// The table of each kind of record.
pub(super) const RECORD_TABLES: [(RecordKind, Table); 7] = [
    (RecordKind::Firing, FIRINGS),
    (RecordKind::Request, REQUESTS),
    (RecordKind::Agreement, AGREEMENT_EVENTS),
    (RecordKind::Contract, CONTRACT_EVENTS),
    (RecordKind::Erasure, ERASURES),
    (RecordKind::Correction, CORRECTIONS),
    (RecordKind::Gap, GAPS),
];

/// The indexes. `reading_values` has no unique index and no foreign key, which would slow down inserts.
const INDEXES: &str = "
    CREATE UNIQUE INDEX ON {schema}.series (thing, subject, mapping_id, property_id);
    CREATE INDEX ON {schema}.series (thing_id);
    CREATE INDEX ON {schema}.reading_values (series_id, time);
    CREATE INDEX ON {schema}.firings (time);
    CREATE INDEX ON {schema}.requests (time);
    CREATE INDEX ON {schema}.agreement_events (agreement_id);
    CREATE INDEX ON {schema}.contract_events (time);
";
/// A view of the readings. `{index}` is the end of a reading's ID.
const VIEW: &str = "
    CREATE OR REPLACE VIEW {schema}.{view} AS
    SELECT v.time, s.thing_id, s.property, v.value, s.unit, v.text_value,
        CASE WHEN s.kind = 'position' THEN split_part(v.text_value, ',', 1)::numeric END AS latitude,
        CASE WHEN s.kind = 'position' THEN split_part(v.text_value, ',', 2)::numeric END AS longitude,
        (ARRAY['none', 'gateway', 'quorum', 'device'])[v.trust_level + 1] AS trust_level,
        (ARRAY['payload', 'message', 'fallback', 'backlog'])[v.time_source + 1] AS time_source,
        v.possible_duplicate, s.kind, s.thing, s.fleet, s.subject, s.mapping_id, v.series_id, v.block_number,
        concat_ws('-', to_char(v.block_number, 'FM000000000000'), to_char(v.transaction_index, 'FM9999000000'),
            to_char(v.log_index + 1, 'FM9990000000'), {index}) COLLATE \"C\" AS id{more}
    FROM {schema}.reading_values v JOIN {schema}.series s ON s.id = v.series_id {condition};
";
/// The corrections whose last change has left them applied.
const APPLIED: &str = "(
    SELECT * FROM {schema}.corrections a WHERE a.status = 'applied'
        AND NOT EXISTS (SELECT FROM {schema}.corrections n WHERE n.correction_id = a.correction_id AND n.id > a.id))";
/// The condition that a reading counts. It must not be invalid, and of a thing's readings with one time and block, it must
/// be among those of the newest correction that has any.
const IS_VALID: &str = "
    WHERE NOT EXISTS (
        SELECT FROM {applied} c
        WHERE c.mapping_id IS NULL AND c.thing = coalesce(s.fleet, s.thing) AND s.thing = coalesce(c.device, s.thing)
            AND s.property_id = coalesce(c.property_id, s.property_id) AND v.time >= c.from_time AND v.time < c.to_time)
    AND (v.decoded_by IS NULL OR v.decoded_by IN (SELECT correction_id FROM {applied} c))
    AND NOT EXISTS (
        SELECT FROM {schema}.reading_values d JOIN {schema}.series t ON t.id = d.series_id
        WHERE d.decoded_by > coalesce(v.decoded_by, 0) AND d.decoded_by IN (SELECT correction_id FROM {applied} c)
            AND d.block_number = v.block_number AND d.time = v.time AND t.thing = s.thing)
";
const PUBLIC_INDEX: &str = "to_char(v.value_index, 'FM9999900000')";
const PRIVATE_PREFIX: &str = "'00000-' || substr(s.thing, 3) || '-' || to_char(v.message_index, 'FM000')";

/// Returns the columns of `reading_values` that a kind of reading fills.
pub(super) const fn reading_values(is_private: bool, is_decoded_again: bool) -> Table {
    let columns: &[&[Column]] = match (is_private, is_decoded_again) {
        (false, false) => &[READING],
        (false, true) => &[READING, DECODED],
        (true, false) => &[READING, BATCH],
        (true, true) => &[READING, BATCH, DECODED],
    };
    Table { columns, ..READING_VALUES }
}

impl Table {
    fn create(&self, schema: &str) -> String {
        let columns = self.list(|column| format!("{} {} {}", column.name, column.kind, column.constraint));
        format!("CREATE TABLE {schema}.{} ({columns});", self.name)
    }

    async fn exists(&self, transaction: &Transaction<'_>, schema: &str) -> Result<bool, tokio_postgres::Error> {
        let name = format!("{schema}.{}", self.name);
        transaction.query_one("SELECT to_regclass($1::text) IS NOT NULL", &[&name]).await?.try_get(0)
    }

    fn columns(&self) -> impl Iterator<Item = &'static Column> + use<> {
        self.columns.iter().copied().flatten()
    }

    fn list(&self, each: impl Fn(&Column) -> String) -> String {
        self.columns().map(each).collect::<Vec<_>>().join(", ")
    }

    /// Returns the table's name followed by the list of its columns.
    pub(super) fn with_columns(&self, schema: &str) -> String {
        format!("{schema}.{} ({})", self.name, self.list(|column| column.name.to_owned()))
    }

    /// Returns the statement that inserts a JSON array of events. Each column takes the member with its name in camel case.
    pub(super) fn insert_json(&self, schema: &str) -> String {
        let values = self.list(|column| format!("(e->>'{}')::{}", camel_case(column.name), column.kind));
        format!(
            "INSERT INTO {} SELECT {values} FROM jsonb_array_elements($1::text::jsonb) e",
            self.with_columns(schema)
        )
    }
}

/// The parts of a schema that the sink adds when it first needs them.
#[derive(Clone, Copy)]
struct Additions {
    private: bool,
    corrections: bool,
}

impl Additions {
    async fn read(transaction: &Transaction<'_>, schema: &str) -> Result<Self, tokio_postgres::Error> {
        let private = has_private(transaction, schema).await?;
        let corrections = CORRECTIONS.exists(transaction, schema).await?;
        Ok(Self { private, corrections })
    }

    /// Returns the statements that create or replace the views.
    fn views(self, schema: &str) -> String {
        let view = |name, end_of_id: &str, more, condition| {
            let script = VIEW.replace("{view}", name).replace("{index}", &format!("{{index}}{end_of_id}"));
            script.replace("{more}", more).replace("{condition}", condition).replace("{applied}", APPLIED)
        };
        let script = match self.corrections {
            true => {
                view("readings", ", 'c' || v.decoded_by", ", v.decoded_by", IS_VALID)
                    + &view("original_readings", "", "", "WHERE v.decoded_by IS NULL")
            }
            false => view("readings", "", "", ""),
        };
        // The prefix is null for a public reading, and `concat_ws` skips nulls.
        let index = if self.private { format!("{PRIVATE_PREFIX}, {PUBLIC_INDEX}") } else { PUBLIC_INDEX.to_owned() };
        script.replace("{schema}", schema).replace("{index}", &index)
    }
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}

/// Creates the tables if the schema has no sink yet, and otherwise checks them. Additional columns are allowed.
pub(super) async fn prepare(transaction: &Transaction<'_>, name: &str, genesis_hash: &str) -> Result<(), SinkError> {
    let schema = format!("\"{name}\"");
    // Two instances of a sink can start at the same time.
    transaction.execute("SELECT pg_advisory_xact_lock(hashtext($1))", &[&name]).await.map_err(explain)?;
    let columns = "SELECT c.relname::text, a.attname::text, format_type(a.atttypid, a.atttypmod) FROM pg_namespace n \
                   LEFT JOIN pg_class c ON c.relnamespace = n.oid \
                   LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND NOT a.attisdropped WHERE n.nspname::text = $1";
    let rows = transaction.query(columns, &[&name]).await.map_err(explain)?;
    let found: BTreeMap<(&str, &str), &str> = rows
        .iter()
        .filter_map(|row| Some(((row.try_get(0).ok()?, row.try_get(1).ok()?), row.try_get(2).ok()?)))
        .collect();
    if !found.keys().any(|(table, _)| *table == SINK.name) {
        // `IF NOT EXISTS` would need the permission to create schemas even if this one exists.
        let mut script = if rows.is_empty() { format!("CREATE SCHEMA {schema};") } else { String::new() };
        script.extend(TABLES.iter().map(|table| table.create(&schema)));
        script += &INDEXES.replace("{schema}", &schema);
        // This column is not part of `SINK`, because the schemas of earlier releases are valid without it.
        script += &format!("ALTER TABLE {schema}.sink ADD COLUMN filter_hash text;");
        script += &format!("INSERT INTO {schema}.sink VALUES ({VERSION}, '{genesis_hash}', NULL, now(), NULL)");
        transaction.batch_execute(&script).await.map_err(explain)?;
        return add_corrections(transaction, &schema).await.map_err(explain);
    }
    for table in TABLES {
        for Column { name: column, kind, .. } in table.columns() {
            let actual = found.get(&(table.name, *column)).copied();
            if actual != Some(*kind) {
                let actual = actual.map_or_else(|| "is missing".to_owned(), |actual| format!("has the type {actual}"));
                let fix = format!("restore it with the type {kind}, or start over in another --schema");
                return Err(SinkError::new(
                    SinkProblem::Schema,
                    format!("{name}.{}.{column} {actual}; {fix}", table.name),
                ));
            }
        }
    }
    Ok(())
}

/// Gives a replica identity to the published tables that have no key. PostgreSQL would otherwise refuse to move the
/// cursor, and to erase readings (manual, section "Publication"). Only the owner of a table can change it.
pub(super) async fn allow_publication(transaction: &Transaction<'_>, name: &str) -> Result<(), tokio_postgres::Error> {
    let lacks_identity = "SELECT 1 FROM pg_publication_tables p JOIN pg_namespace n ON n.nspname = p.schemaname \
                          JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename \
                          WHERE p.schemaname::text = $1 AND p.tablename::text = $2 AND c.relreplident = 'd' \
                          AND pg_has_role(c.relowner, 'USAGE') \
                          AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary)";
    // Another instance locks the tables in this order too.
    for table in [SINK.name, READING_VALUES.name] {
        if !transaction.query(lacks_identity, &[&name, &table]).await?.is_empty() {
            transaction.batch_execute(&format!("ALTER TABLE \"{name}\".{table} REPLICA IDENTITY FULL")).await?;
        }
    }
    Ok(())
}

/// Records the filter next to the cursor, and returns whether it has replaced another filter. A schema without the
/// column `filter_hash` records nothing.
pub(super) async fn replace_filter(
    transaction: &Transaction<'_>,
    schema: &str,
    filter: &str,
) -> Result<bool, tokio_postgres::Error> {
    let query = format!("SELECT to_jsonb(s) ? 'filter_hash', to_jsonb(s)->>'filter_hash' FROM {schema}.sink s");
    let row = transaction.query_one(&query, &[]).await?;
    let has_column: bool = row.try_get(0)?;
    let stored: Option<String> = row.try_get(1)?;
    // The filter itself can contain the ID of a private device.
    let hash = keccak256(filter).to_string();
    if !has_column || stored.as_ref() == Some(&hash) {
        return Ok(false);
    }

    let update = format!("UPDATE {schema}.sink SET filter_hash = $1");
    transaction.execute(&update, &[&hash]).await?;
    Ok(stored.is_some())
}

/// Returns whether [`add_private`] has been applied.
pub(super) async fn has_private(transaction: &Transaction<'_>, schema: &str) -> Result<bool, tokio_postgres::Error> {
    ERASURES.exists(transaction, schema).await
}

/// Adds the table of corrections and the views that go with it, unless they exist.
///
/// A schema of release 0.4.0 gets them with the first correction or backlog, so that an upgrade needs no permission to change it.
pub(super) async fn add_corrections(transaction: &Transaction<'_>, schema: &str) -> Result<(), tokio_postgres::Error> {
    let before = Additions::read(transaction, schema).await?;
    if before.corrections {
        return Ok(());
    }
    let script = [
        // As in `add_private`, this takes the locks in the order of queries.
        before.views(schema),
        format!("ALTER TABLE {schema}.reading_values ADD COLUMN IF NOT EXISTS decoded_by bigint;"),
        format!(
            "CREATE INDEX IF NOT EXISTS decoded_values ON {schema}.reading_values (block_number, time) \
             WHERE decoded_by IS NOT NULL;"
        ),
        CORRECTIONS.create(schema),
        format!("CREATE INDEX ON {schema}.corrections (thing); CREATE INDEX ON {schema}.corrections (correction_id);"),
        Additions { corrections: true, ..before }.views(schema),
    ];
    transaction.batch_execute(&script.concat()).await
}

/// Adds the columns and tables for private streams, unless they exist. The caller must hold the lock on the cursor.
///
/// Only a schema that receives private events gets them, so that other sinks need no permission to change their tables.
pub(super) async fn add_private(transaction: &Transaction<'_>, schema: &str) -> Result<(), tokio_postgres::Error> {
    let before = Additions::read(transaction, schema).await?;
    if before.private {
        return Ok(());
    }
    let columns: Vec<_> = BATCH.iter().map(|column| format!("ADD COLUMN {} {}", column.name, column.kind)).collect();
    let script = [
        // Queries lock the view before its tables. Replacing it first takes the same order, which avoids a deadlock.
        before.views(schema),
        format!("ALTER TABLE {schema}.{} {};", READING_VALUES.name, columns.join(", ")),
        format!("CREATE INDEX ON {schema}.series (fleet);"),
        ERASURES.create(schema),
        Additions { private: true, ..before }.views(schema),
    ];
    transaction.batch_execute(&script.concat()).await
}

/// Returns the statements that apply the erasure whose ID is their parameter, in order. They delete its readings, and
/// then the series that have none left, which hold the IDs of the devices.
pub(super) fn erase(schema: &str) -> [String; 2] {
    let covers = "e.id = $1 AND (s.fleet = e.stream OR s.thing = e.stream) AND s.thing = coalesce(e.device, s.thing)";
    let spared = format!(
        "SELECT k->>'device' AS device, (k->>'firstDay')::date AS first_day, (k->>'lastDay')::date AS last_day \
         FROM {schema}.erasures e, jsonb_array_elements(e.spared) k WHERE e.id = $1"
    );
    // With two conditions in place of an `OR`, PostgreSQL can look up a device's exceptions in a hash table.
    let not_spared = "NOT EXISTS (SELECT FROM spared k WHERE v.day BETWEEN k.first_day AND k.last_day AND k.device";
    [
        format!(
            "WITH spared AS ({spared}) \
             DELETE FROM {schema}.reading_values v USING {schema}.series s, {schema}.erasures e WHERE {covers} \
             AND v.series_id = s.id AND v.day BETWEEN e.first_day AND e.last_day AND v.batch <= e.through_batch \
             AND {not_spared} = s.thing) AND {not_spared} IS NULL)"
        ),
        format!(
            "DELETE FROM {schema}.series s USING {schema}.erasures e WHERE {covers} \
             AND NOT EXISTS (SELECT FROM {schema}.reading_values v WHERE v.series_id = s.id)"
        ),
    ]
}
