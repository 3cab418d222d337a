//! Writes readings as CSV or JSON Lines.
use crate::{Event, clamped_rfc3339, event::Body};
use pervade_csv::CsvWriter;
use std::{
    io::{self, BufWriter, Write},
    path::Path,
};

const COLUMNS: [&str; 12] = [
    "time",
    "thing_id",
    "property",
    "value",
    "unit",
    "trust_level",
    "possible_duplicate",
    "thing",
    "subject",
    "block_number",
    "id",
    "time_source",
];

/// The format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ExportFormat {
    /// Comma-separated values with a header row
    Csv,
    /// One JSON object per line
    Jsonl,
}

impl ExportFormat {
    /// Returns the format that a file's name implies.
    pub fn of_file(path: &Path) -> Self {
        let is_jsonl = path.extension().is_some_and(|extension| extension == "jsonl" || extension == "ndjson");
        if is_jsonl { Self::Jsonl } else { Self::Csv }
    }
}

/// A buffered writer of readings.
pub struct ReadingWriter<'a> {
    output: Output<Box<dyn Write + 'a>>,
    has_marks: bool,
}

enum Output<W: Write> {
    Csv(CsvWriter<W>),
    Jsonl(BufWriter<W>),
}

impl<'a> ReadingWriter<'a> {
    /// Starts a file.
    ///
    /// # Errors
    /// Returns an error if the header cannot be written.
    pub fn new(output: impl Write + 'a, format: ExportFormat) -> io::Result<Self> {
        Self::start(output, format, false)
    }

    /// Starts a file of original readings, whose last column names the correction that covers each.
    ///
    /// # Errors
    /// Returns an error if the header cannot be written.
    pub fn for_originals(output: impl Write + 'a, format: ExportFormat) -> io::Result<Self> {
        Self::start(output, format, true)
    }

    fn start(output: impl Write + 'a, format: ExportFormat, has_marks: bool) -> io::Result<Self> {
        let output: Box<dyn Write + 'a> = Box::new(output);
        if format == ExportFormat::Jsonl {
            return Ok(Self { output: Output::Jsonl(BufWriter::new(output)), has_marks });
        }
        let mut writer = CsvWriter::new(output);
        writer.write_row(COLUMNS.into_iter().chain(has_marks.then_some("correction")))?;
        Ok(Self { output: Output::Csv(writer), has_marks })
    }

    /// Writes the readings among `events`, and flushes the output.
    ///
    /// # Errors
    /// Returns an error if the output cannot be written.
    pub fn write(&mut self, events: &[Event]) -> io::Result<()> {
        for event in events {
            let (Body::Reading(reading), Some(source)) = (&event.body, &event.source) else { continue };
            let field = &reading.field;
            match &mut self.output {
                Output::Jsonl(output) => writeln!(output, "{}", event.data())?,
                Output::Csv(output) => {
                    let row = [
                        clamped_rfc3339(event.time_ms),
                        source.id.as_deref().unwrap_or_default().to_owned(),
                        field.iri.as_deref().map_or_else(|| field.property.to_string(), str::to_owned),
                        reading.text.clone(),
                        field.unit.clone(),
                        field.trust_level.to_string(),
                        field.possible_duplicate.to_string(),
                        source.thing.to_string(),
                        reading.subject.to_string(),
                        event.id.block.to_string(),
                        event.unique_id(),
                        field.time_source.as_str().to_owned(),
                    ];
                    let mark = || field.correction.map(|id| id.to_string()).unwrap_or_default();
                    output.write_row(row.into_iter().chain(self.has_marks.then(mark)))?;
                }
            }
        }
        match &mut self.output {
            Output::Csv(output) => output.flush(),
            Output::Jsonl(output) => output.flush(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::tests::reading;
    use pervade_rpc_types::{ReadingKind, TimeSource};
    use std::sync::Arc;

    #[test]
    fn csv_marks_substitute_times() {
        let mut event = reading(ReadingKind::Number, "1");
        if let Body::Reading(reading) = &mut event.body {
            Arc::get_mut(&mut reading.field).unwrap().time_source = TimeSource::Fallback;
        }
        let mut file = Vec::new();
        ReadingWriter::new(&mut file, ExportFormat::Csv).unwrap().write(&[event]).unwrap();
        let file = String::from_utf8(file).unwrap();
        let last_column: Vec<_> = file.lines().filter_map(|line| line.rsplit(',').next()).collect();
        assert_eq!(last_column, ["time_source", "fallback"]);
    }

    #[test]
    fn csv_quotes_text_and_defuses_formulas_but_not_negative_numbers() {
        let events = [reading(ReadingKind::Number, "-18.50"), reading(ReadingKind::Text, "=1+\"a\",b;=2")];
        let mut file = Vec::new();
        ReadingWriter::new(&mut file, ExportFormat::Csv).unwrap().write(&events).unwrap();
        let file = String::from_utf8(file).unwrap();
        let lines: Vec<_> = file.lines().collect();
        assert!(
            lines[1].starts_with("2023-11-14T22:13:20.001Z,urn:example:cellar,urn:t,-18.50,Cel,none,false,0x01"),
            "{file}"
        );
        assert!(lines[1].ends_with("02,12,000000000012-000001-0000001-00002,payload"), "{file}");
        assert!(lines[2].contains(r#",urn:t,"'=1+""a"",b;'=2",Cel,"#), "{file}");
    }
}
