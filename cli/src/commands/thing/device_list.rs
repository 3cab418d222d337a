//! `pervade fleet enroll --csv`: enrolls the devices in a file, with their keys.
//!
//! The command keeps no state. It resumes by skipping the devices that the node already has.
use crate::{
    CliError,
    account::Account,
    commands::{
        mapping::{definitions::id_of_file, meter_key::MeterKey},
        names::{self, stem},
        private::definition::print_backup_reminder,
        text::print_field,
    },
};
use alloy_primitives::{B256, keccak256};
use indicatif::{ProgressBar, ProgressStyle};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IPrivateStreams::updateDefinitionCall, IThings, Rules, fleet};
use pervade_files::{FileKind, Row, Table, literal_text, parse_identifier, read_text};
use pervade_private_store::{DeviceKey, Invalid, PAGE_KEYS_MAX, check_separators, key_identity};
use pervade_rpc_types::{PrivateKeyEnrollment, RegisteredThing};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

const KEY_COLUMN: &str = "key";
const BAR: &str = "{wide_bar} {percent}%";

/// A valid row.
struct ListedDevice {
    line: u64,
    id: String,
    /// The values of the placeholders, in the order of their names.
    values: Vec<String>,
    key: Option<DeviceKey>,
}

/// One run of the command.
struct Import<'a> {
    account: &'a Account,
    fleet: &'a RegisteredThing,
    /// The column of each placeholder.
    columns: BTreeMap<String, usize>,
    key_column: Option<usize>,
    meter_mapping: Option<B256>,
    /// The hashes of the IDs so far.
    seen: BTreeSet<B256>,
    /// The [`key_identity`] of each device of a public fleet that has a key. The owner's node compares private keys.
    keys: BTreeMap<B256, B256>,
    /// The number of those devices with each key.
    key_counts: BTreeMap<B256, usize>,
    bar: ProgressBar,
    added: usize,
    rejected: usize,
}

fn invalid(reason: impl ToString) -> CliError {
    CliError::Argument { name: "--csv", reason: reason.to_string() }
}

/// Enrolls all valid rows, and fails afterward if there were others.
pub(super) async fn enroll(
    account: &Account,
    fleet: &RegisteredThing,
    file: &Path,
    meter_mapping: Option<&Path>,
) -> Result<(), CliError> {
    let text = read_text(file, FileKind::TABLE).map_err(CliError::file("read", file))?;
    let variables = Vec::from_iter(fleet::variables(&fleet.id, &fleet.description));
    let table = Table::find(&text, |row| variables.iter().all(|name| row.names(name)));
    let table = table.or_else(|| Table::find(&text, |_| true)).ok_or_else(|| invalid("the file has no rows"))?;
    let header = &table.first;

    // The header must name a column for each variable of the fleet.
    let lacking = |name: &str| invalid(header.fault(format!("the header must name the columns, and lacks `{name}`")));
    let mut columns = BTreeMap::new();
    for name in variables {
        columns.insert(name.to_owned(), header.column(name).map_err(invalid)?.ok_or_else(|| lacking(name))?);
    }
    // The column of a placeholder such as `KEY` has no public keys.
    let key_column = header.column(KEY_COLUMN).map_err(invalid)?;
    let key_column = key_column.filter(|at| header.cells[*at] == KEY_COLUMN || !columns.values().any(|it| it == at));
    if key_column.is_none() && (fleet.private || meter_mapping.is_some()) {
        return Err(lacking(KEY_COLUMN));
    }
    let mut import = Import {
        account,
        fleet,
        columns,
        key_column,
        meter_mapping: meter_mapping.map(id_of_file).transpose()?,
        seen: BTreeSet::new(),
        keys: BTreeMap::new(),
        key_counts: BTreeMap::new(),
        bar: ProgressBar::new(text.lines().count() as u64)
            .with_style(ProgressStyle::with_template(BAR).map_err(invalid)?),
        added: 0,
        rejected: 0,
    };

    if import.key_column.is_none() {
        import.warn_of_ignored_keys(header);
    }
    if !fleet.private && import.key_column.is_some() {
        import.load_keys().await?;
    }

    // Send the rows in groups. An invalid row is reported and skipped, so that it does not hold up the others.
    let group_max = if fleet.private { PAGE_KEYS_MAX } else { Rules::LATEST.limits.enroll_instances_max };
    let mut group = Vec::new();
    let mut rows = 0_usize;
    for row in table.rows_below() {
        let row = row.and_then(|row| row.fit(header.width()));
        match row.and_then(|row| import.device(&row).map_err(|problem| row.fault(problem))) {
            Ok(device) => group.push(device),
            Err(error) => import.reject(error.line, &error.problem),
        }
        rows += 1;
        if group.len() == group_max {
            import.bar.set_position(group.last().map_or(0, |device| device.line));
            import.send(&std::mem::take(&mut group)).await?;
        }
    }
    import.send(&group).await?;
    import.bar.finish_and_clear();

    let added = import.added;
    let rejected = import.rejected;
    print_field("devices", &format!("{added} enrolled, {} unchanged", rows.saturating_sub(added + rejected)));
    if added > 0 {
        super::fleet::print_replay_note();
    }
    if fleet.private && added > 0 {
        print_backup_reminder();
    }
    match rejected {
        0 => Ok(()),
        _ => Err(invalid(format!("{rejected} of {rows} rows were skipped; correct them, and repeat the command"))),
    }
}

impl Import<'_> {
    fn reject(&mut self, line: u64, reason: &str) {
        self.bar.suspend(|| eprintln!("line {line}: {reason}"));
        self.rejected += 1;
    }

    fn warn(&self, line: u64, problem: &str) {
        self.bar.suspend(|| print_field("warning", &format!("line {line}: {problem}")));
    }

    /// Warns of a column such as `public_key`. It is no error, because the column may hold another kind of key.
    fn warn_of_ignored_keys(&self, header: &Row) {
        let mut unused = header.cells.iter().enumerate().filter(|(at, _)| !self.columns.values().any(|it| it == at));
        if let Some((_, name)) = unused.find(|(_, name)| name.to_lowercase().contains(KEY_COLUMN)) {
            let advice = format!("if it holds their public keys, rename it to `{KEY_COLUMN}` and repeat the command");
            self.warn(header.line, &format!("the column `{name}` is ignored, so the devices get no keys; {advice}"));
        }
    }

    fn warn_of_replaced_key(&self, device: &ListedDevice) {
        self.warn(device.line, &format!("{} had another key, whose signatures are no longer valid", device.id));
    }

    fn warn_of_shared_key(&self, device: &ListedDevice) {
        self.warn(device.line, "another device of the fleet has the same key, so either can sign for the other");
    }

    /// Reads the keys of the devices that a public fleet already has.
    async fn load_keys(&mut self) -> Result<(), CliError> {
        let account = self.account;
        let node = &account.node;
        let fleet = Some(self.fleet.thing);
        for device in names::owned_by(node, self.fleet.owner).await?.iter().filter(|it| it.fleet == fleet) {
            if let Some(known) = names::get(node, device.thing).await?.filter(|known| !known.key.is_empty()) {
                self.set_key(device.thing, &known.key);
            }
        }
        Ok(())
    }

    /// Records the key of a public device, and returns whether another device has it too.
    fn set_key(&mut self, thing: B256, key: &[u8]) -> bool {
        let identity = key_identity(key);
        if let Some(previous) = self.keys.insert(thing, identity) {
            self.key_counts.entry(previous).and_modify(|count| *count -= 1);
        }
        let count = self.key_counts.entry(identity).or_default();
        *count += 1;
        *count > 1
    }

    fn device(&mut self, row: &Row) -> Result<ListedDevice, String> {
        let mut values = Vec::new();
        for (name, index) in &self.columns {
            let cell = &row.cells[*index];
            // Another placeholder may well be a number such as the version `1.0`.
            let is_in_id = self.fleet.id.contains(&format!("{{{{{name}}}}}"));
            let value = if is_in_id { parse_identifier(cell)? } else { literal_text(cell).unwrap_or(cell) };
            values.push(value.to_owned());
        }
        if values.iter().any(|value| value.starts_with(stem(&self.fleet.id))) {
            return Err("write the value of the placeholder, not the whole ID".into());
        }
        let named = Vec::from_iter(self.columns.keys().zip(&values));
        let id = fleet::instance_id(&self.fleet.id, &named)?;
        if self.fleet.private {
            check_separators(&self.fleet.id, &named).map_err(|error| error.to_string())?;
        }
        let key = self.key_column.map(|index| self.key(&row.cells[index])).transpose()?;
        if !self.seen.insert(keccak256(&id)) {
            return Err(format!("an earlier row already has {id}"));
        }
        Ok(ListedDevice { line: row.line, id, values, key })
    }

    fn key(&self, text: &str) -> Result<DeviceKey, String> {
        let key = match self.meter_mapping {
            Some(mapping) => DeviceKey::parse(&MeterKey::parse(text)?.device_key(mapping)),
            None => DeviceKey::parse(text),
        };
        key.ok_or_else(|| Invalid::Key.to_string())
    }

    async fn send(&mut self, group: &[ListedDevice]) -> Result<(), CliError> {
        if self.fleet.private { self.send_private(group).await } else { self.send_public(group).await }
    }

    /// Gives the keys to the owner's node. The chain gets only the hash of the new definition.
    async fn send_private(&mut self, group: &[ListedDevice]) -> Result<(), CliError> {
        let text =
            |it: &ListedDevice| format!("{}={}", it.id, it.key.as_ref().map(DeviceKey::to_text).unwrap_or_default());
        let stream = self.fleet.thing;
        let keys = Vec::from_iter(group.iter().map(text));
        let PrivateKeyEnrollment { previous_hash, definition_hash, added, replaced, shared, rejected } =
            self.account.node.call("pervade_enrollPrivateKeys", json!([stream, keys])).await?;
        if added > 0 {
            let call = updateDefinitionCall { stream, previousHash: previous_hash, definitionHash: definition_hash };
            self.account.send(THINGS_ADDRESS, &call).await?;
        }
        for device in replaced.into_iter().filter_map(|position| group.get(position)) {
            self.warn_of_replaced_key(device);
        }
        for device in shared.into_iter().filter_map(|position| group.get(position)) {
            self.warn_of_shared_key(device);
        }
        for (position, reason) in rejected {
            self.reject(group.get(position).map_or(0, |device| device.line), &reason);
        }
        self.added += added;
        Ok(())
    }

    async fn send_public(&mut self, group: &[ListedDevice]) -> Result<(), CliError> {
        let mut instances = Vec::new();
        let mut rotations = Vec::new();
        let things = Vec::from_iter(group.iter().map(|device| fleet::instance_name(self.fleet.thing, &device.id)));
        let enrolled = self.account.view(THINGS_ADDRESS, &IThings::instancesOfCall { things: things.clone() }).await?;
        for ((device, thing), instance) in group.iter().zip(things).zip(enrolled) {
            let known = names::get(&self.account.node, thing).await?;
            // The state keeps the fleet of a retired device, so this works on a pruned node too.
            if known.is_none() && !instance.fleet.is_zero() {
                let advice = "delete the row, or first enroll the device with `pervade fleet enroll FLEET NAME=VALUE`";
                self.reject(device.line, &format!("{} was retired; {advice}", device.id));
                continue;
            }
            let key = device.key.as_ref().filter(|key| known.as_ref().is_none_or(|it| it.key[..] != *key.as_bytes()));
            if key.is_some() && known.as_ref().is_some_and(|it| !it.key.is_empty()) {
                self.warn_of_replaced_key(device);
            }
            if key.is_some_and(|key| self.set_key(thing, key.as_bytes())) {
                self.warn_of_shared_key(device);
            }
            // A placeholder that is not part of the ID can change, such as a room in the topic.
            let has_new_values = known.is_none() || instance.values != device.values;
            instances.extend(has_new_values.then(|| device.values.clone()));
            rotations.extend(key.map(|key| IThings::rotateKeyCall {
                thing,
                keyType: (key.key_type() as u8).try_into().unwrap_or(IThings::KeyType::__Invalid),
                key: key.as_bytes().to_vec().into(),
            }));
            self.added += usize::from(has_new_values || key.is_some());
        }
        if !instances.is_empty() {
            self.account.send(THINGS_ADDRESS, &IThings::enrollCall { fleet: self.fleet.thing, instances }).await?;
        }
        self.account.send_all(THINGS_ADDRESS, &rotations).await
    }
}
