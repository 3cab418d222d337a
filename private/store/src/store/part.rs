//! A part: the record in a segment that holds what one import or promotion added to a batch.
//!
//! Parts of a batch never repeat a message, and each has all leaves of its devices. A batch has several parts only if
//! the reader's access was widened.
use super::{
    compression::{RECENT_PAGES, Reuse, deflate, inflate},
    files::{self, FRAME_HEADER_BYTES, Source},
    pages::Directory,
};
use crate::{
    BATCH_MESSAGES_MAX, Commitment, Error, Header, Invalid,
    batch::{DatedMessage, Evidence, Messages, SEED_BYTES, Seed},
    codec::{Put, Reader},
    error::At,
    message::MessageCodec,
};
use std::{io, ops::RangeInclusive, sync::Arc};

/// The bytes that start a part. They tell a torn tail from corruption in the middle of a segment.
pub const MAGIC: [u8; 4] = *b"PVP1";
/// The most devices of a read after which another one is likely to want their neighbors in the page.
const FEW_DEVICES: usize = 16;
/// The flags of a row. The second means that all of its messages have valid signatures.
const HAS_SEED: u8 = 1;
const IS_VERIFIED: u8 = 2;

/// How much of a batch is held once a part is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The devices for which the batch's parts have trie proofs.
    Scoped = 0,
    /// All messages that are not erased.
    Whole = 1,
    /// Nothing is left, because a tombstone for the whole stream covers the batch.
    Erased = 2,
    /// All devices, but not the messages outside the reader's access.
    Redacted = 3,
}

impl Kind {
    /// Returns whether the batch needs no more data, whatever the access.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Whole | Self::Erased)
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        let index = usize::from(reader.byte("the kind of a part")?);
        [Self::Scoped, Self::Whole, Self::Erased, Self::Redacted]
            .get(index)
            .copied()
            .ok_or(Invalid::Malformed("the kind of a part"))
    }
}

/// The messages of one device.
pub struct Row {
    pub device: u32,
    pub messages: Messages,
}

/// The description of a part.
#[derive(Debug, Clone, Copy)]
pub struct Label {
    pub kind: Kind,
    /// Whether no earlier part belongs to the same batch.
    pub is_first: bool,
    pub commitment: Commitment,
}

/// An encoded part, with what a segment needs to index it.
pub struct Encoded {
    pub label: Label,
    pub messages: u32,
    /// The sorted numbers of the devices that have rows.
    pub devices: Vec<u32>,
    pub bytes: Vec<u8>,
}

/// Encodes a part. A page ends once it has `page_bytes` bytes before compression.
pub fn encode(label: Label, mut rows: Vec<Row>, evidence: &Evidence, page_bytes: usize) -> io::Result<Encoded> {
    rows.sort_unstable_by_key(|row| row.device);
    let mut directory = Directory::default();
    let mut body = Vec::new();
    let mut rest = rows.iter().peekable();
    while let Some(first_device) = rest.peek().map(|row| row.device) {
        let mut seeds = Vec::new();
        let mut text = Vec::new();
        let mut codec = MessageCodec::default();
        let mut previous = 0;
        while let Some(row) = rest.next_if(|_| text.len() < page_bytes) {
            seeds.extend(row.messages.seed.into_iter().flatten());
            text.put_number((row.device - previous).into());
            let is_verified = row.messages.list.iter().all(|dated| dated.is_verified);
            text.push(u8::from(row.messages.seed.is_some()) | if is_verified { IS_VERIFIED } else { 0 });
            row.messages.put(&mut text, &mut codec);
            previous = row.device;
        }
        // Seeds are random, so they stay out of the compressed data.
        let mut page = Vec::new();
        page.put_length(seeds.len() / SEED_BYTES);
        page.extend(seeds);
        directory.push(&mut body, first_device, &deflate(page, &text)?);
    }
    if !evidence.is_empty() {
        let mut text = Vec::new();
        evidence.put(&mut text);
        files::put_frame(&mut body, &deflate(Vec::new(), &text)?);
    }

    let messages = rows.iter().map(|row| row.messages.list.len() as u32).sum();
    let Commitment { number, block_number, block_time, header } = label.commitment;
    let mut head = vec![label.kind as u8, label.is_first.into()];
    [number, block_number, block_time].into_iter().for_each(|value| head.put_number(value));
    header.put(&mut head);
    head.put_number(u64::from(messages));
    directory.put(&mut head);
    head.put_length(body.len());

    let mut bytes = MAGIC.to_vec();
    files::put_frame(&mut bytes, &head);
    bytes.extend(body);
    Ok(Encoded { label, messages, devices: rows.iter().map(|row| row.device).collect(), bytes })
}

/// A part in a file, of which only the head has been read.
pub struct Part<'a> {
    source: &'a Source,
    pub label: Label,
    pub messages: u32,
    directory: Directory,
    body_offset: u64,
    /// The offset after the part.
    pub end: u64,
}

impl<'a> Part<'a> {
    /// Reads the head of the part that must be at `offset`.
    pub fn open(source: &'a Source, offset: u64) -> Result<Self, Error> {
        Self::try_open(source, offset)?.ok_or_else(|| source.invalid_frame(offset))
    }

    /// Reads the head of the part at `offset`, if it passes its checksum.
    pub fn try_open(source: &'a Source, offset: u64) -> Result<Option<Self>, Error> {
        let head_offset = offset + MAGIC.len() as u64;
        let Some(head) = source.try_frame(head_offset)? else { return Ok(None) };
        let body_offset = head_offset + (FRAME_HEADER_BYTES + head.len()) as u64;
        let parse = |mut reader: Reader<'_>| -> Result<Self, Invalid> {
            let kind = Kind::read(&mut reader)?;
            let is_first = reader.flag("the flags of a part")?;
            let commitment = Commitment {
                number: reader.number("a batch number")?,
                block_number: reader.number("a block number")?,
                block_time: reader.number("a block time")?,
                header: Header::read(&mut reader)?,
            };
            let messages = reader.number("a count")?;
            let directory = Directory::read(&mut reader)?;
            let end = body_offset + u64::from(reader.number::<u32>("a length")?);
            Ok(Self { source, label: Label { kind, is_first, commitment }, messages, directory, body_offset, end })
        };
        parse(Reader(&head)).map(Some).at(&source.path)
    }

    /// Returns the messages of one device.
    pub fn messages_of(&self, device: u32) -> Result<Vec<DatedMessage>, Error> {
        let mut messages = Vec::new();
        for page in self.pages_with(&[device])? {
            page.visit_messages_of(&[device], |_, dated| messages.push(dated)).at(&self.source.path)?;
        }
        Ok(messages)
    }

    /// Returns the pages that can have any of some devices, whose numbers ascend.
    pub fn pages_with(&self, devices: &[u32]) -> Result<Vec<InflatedPage>, Error> {
        let reuse = if devices.len() <= FEW_DEVICES { Reuse::Likely } else { Reuse::Unlikely };
        let pages = self.directory.iter().filter(|(_, range)| has_any(range, devices));
        pages.map(|(offset, range)| self.page(offset, range, reuse)).collect()
    }

    pub fn rows(&self) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        for (offset, range) in self.directory.iter() {
            rows.extend(self.page(offset, range, Reuse::Unlikely)?.rows().at(&self.source.path)?);
        }
        Ok(rows)
    }

    pub fn evidence(&self) -> Result<Evidence, Error> {
        let offset = self.body_offset + self.directory.bytes;
        if offset == self.end {
            return Ok(Evidence::default());
        }
        inflate(&self.source.frame(offset)?).and_then(|text| Evidence::read(&mut Reader(&text))).at(&self.source.path)
    }

    fn page(&self, offset: u64, devices: RangeInclusive<u32>, reuse: Reuse) -> Result<InflatedPage, Error> {
        InflatedPage::new(&self.source.frame(self.body_offset + offset)?, devices, reuse).at(&self.source.path)
    }
}

/// Returns whether a range has any of some ascending numbers.
fn has_any(range: &RangeInclusive<u32>, devices: &[u32]) -> bool {
    devices.get(devices.partition_point(|it| it < range.start())).is_some_and(|it| range.contains(it))
}

/// A page whose rows are still encoded.
pub struct InflatedPage {
    /// The devices that the page can contain.
    devices: RangeInclusive<u32>,
    seeds: Vec<Seed>,
    text: Arc<[u8]>,
}

impl InflatedPage {
    fn new(page: &[u8], devices: RangeInclusive<u32>, reuse: Reuse) -> Result<Self, Invalid> {
        let mut reader = Reader(page);
        let seeds = reader.list("the number of seeds", BATCH_MESSAGES_MAX, |reader| reader.array("a seed"))?;
        Ok(Self { devices, seeds, text: RECENT_PAGES.inflate(reader.0, reuse)? })
    }

    /// Returns the memory that the page takes.
    pub fn bytes(&self) -> usize {
        self.seeds.len() * SEED_BYTES + self.text.len()
    }

    /// Passes the messages of some devices, whose numbers ascend, to `visit`, each with the index of its device.
    pub fn visit_messages_of(
        &self,
        devices: &[u32],
        mut visit: impl FnMut(usize, DatedMessage),
    ) -> Result<(), Invalid> {
        if !has_any(&self.devices, devices) {
            return Ok(());
        }
        let mut reader = Reader(&self.text);
        let mut codec = MessageCodec::default();
        let mut device = 0u32;
        let mut place = devices.partition_point(|it| it < self.devices.start());
        while !reader.0.is_empty() {
            let flags = read_row_head(&mut reader, &mut device)?;
            place += devices[place..].iter().take_while(|it| **it < device).count();
            let Some(wanted) = devices.get(place) else { break };
            let keep = |dated| visit(place, DatedMessage { is_verified: flags & IS_VERIFIED != 0, ..dated });
            Messages::read_each(&mut reader, &mut codec, flags & HAS_SEED != 0, (*wanted == device).then_some(keep))?;
        }
        Ok(())
    }

    fn rows(self) -> Result<Vec<Row>, Invalid> {
        let mut reader = Reader(&self.text);
        let mut codec = MessageCodec::default();
        let mut device = 0u32;
        let mut seeds = self.seeds.into_iter();
        let mut rows = Vec::new();
        while !reader.0.is_empty() {
            let flags = read_row_head(&mut reader, &mut device)?;
            let seed = (flags & HAS_SEED != 0).then(|| seeds.next().ok_or(Invalid::Malformed("a seed"))).transpose()?;
            let mut messages = Messages::read(&mut reader, &mut codec, seed)?;
            messages.list.iter_mut().for_each(|dated| dated.is_verified = flags & IS_VERIFIED != 0);
            rows.push(Row { device, messages });
        }
        Ok(rows)
    }
}

/// Advances `device` to that of the next row, and returns the row's flags.
fn read_row_head(reader: &mut Reader<'_>, device: &mut u32) -> Result<u8, Invalid> {
    *device = device.wrapping_add(reader.number("a device number")?);
    reader.byte("the flags of a row")
}
