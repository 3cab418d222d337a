//! [`Mailbox`]: the calls that all triggers of one contract owe it, in the order in which they arose.
//!
//! The entries are packed into *pages*, which are blobs. A burst of firings therefore costs about a twentieth of the gas
//! that a slot for each would, and a page that is delivered in its own block is never written to disk.
//!
//! ```text
//! Mailbox at keccak256(contract . 70):
//!   +0  bits 0-39 the oldest page, 40-55 the offset of its next entry, 56-95 the next free page, 96 has discarded entries
//!   +1  mapping(uint64 page => the hash of its blob)
//! ```
use super::{
    mail::{self, Mail},
    pack,
};
use crate::{
    Frame,
    prices::words,
    slots::{Field, offset, word},
    things::{MAILBOXES, Result},
};
use alloy_primitives::{Address, B256, U256};
use alloy_rlp::Encodable;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::Rules;

const HEAD_PAGE: Field = Field::new(0, 40);
const HEAD_OFFSET: Field = Field::new(40, 16);
const TAIL_PAGE: Field = Field::new(56, 40);
const HAS_DISCARDED: Field = Field::new(96, 1);

/// The position of an entry in a mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::things) struct Cursor {
    page: u64,
    offset: usize,
}

/// The head of a contract's mailbox.
pub(super) struct Mailbox {
    slot: U256,
    /// The oldest entry.
    pub(super) head: Cursor,
    tail_page: u64,
    /// Whether it may have entries of a trigger that its contract has deleted.
    pub(super) has_discarded: bool,
}

impl Mailbox {
    pub(super) fn load(frame: &mut Frame<'_>, contract: Address) -> Result<Self> {
        let slot = frame.mapping_of_account(MAILBOXES, contract)?;
        let stored = frame.load(THINGS_ADDRESS, slot)?;
        Ok(Self {
            slot,
            head: Cursor { page: HEAD_PAGE.get_u64(stored), offset: HEAD_OFFSET.get(stored).saturating_to() },
            tail_page: TAIL_PAGE.get_u64(stored),
            has_discarded: HAS_DISCARDED.is_set(stored),
        })
    }

    pub(super) fn save(&self, frame: &mut Frame<'_>) -> Result<()> {
        let word = pack([
            (HEAD_PAGE, self.head.page),
            (HEAD_OFFSET, self.head.offset as u64),
            (TAIL_PAGE, self.tail_page),
            (HAS_DISCARDED, self.has_discarded.into()),
        ]);
        frame.store(THINGS_ADDRESS, self.slot, word)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.head.page == self.tail_page
    }

    fn page_slot(&self, frame: &mut Frame<'_>, page: u64) -> Result<U256> {
        frame.mapping_of(offset(self.slot, 1), U256::from(page))
    }

    /// Appends entries to a contract's mailbox, in new pages.
    pub(super) fn post(frame: &mut Frame<'_>, contract: Address, entries: Vec<Mail>) -> Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        let mut mailbox = Self::load(frame, contract)?;
        let mut page = Vec::new();
        for entry in entries {
            if page.len().saturating_add(entry.length()) > frame.rules().limits.mailbox_page_bytes_max {
                mailbox.add_page(frame, std::mem::take(&mut page))?;
            }
            entry.encode(&mut page);
        }
        mailbox.add_page(frame, page)?;
        mailbox.save(frame)
    }

    fn add_page(&mut self, frame: &mut Frame<'_>, page: Vec<u8>) -> Result<()> {
        let slot = self.page_slot(frame, self.tail_page)?;
        let hash = frame.keep_content(page)?;
        self.tail_page = self.tail_page.saturating_add(1);
        frame.store(THINGS_ADDRESS, slot, word(hash))
    }

    /// Returns an upper bound on the gas for posting entries with this many bytes.
    pub(super) fn posting_gas(rules: &Rules, bytes: usize) -> u64 {
        let gas = &rules.gas;
        // An entry is far smaller than a page, so every page but the last is more than half full.
        let pages = bytes.saturating_mul(2).div_ceil(rules.limits.mailbox_page_bytes_max) as u64;
        let word_gas = gas.content_write_word.saturating_add(gas.keccak_word);
        // The slack of a word covers the hashes of a slot and a page, and the padding of the page.
        let slot_gas = gas.cold_slot.saturating_add(gas.slot_set).saturating_add(word_gas.saturating_mul(2));
        words(bytes).saturating_mul(word_gas).saturating_add(pages.saturating_add(1).saturating_mul(slot_gas))
    }

    /// Returns the entry at a position and the position after it, or `None` at the end of the mailbox.
    pub(super) fn read(&self, frame: &mut Frame<'_>, at: Cursor) -> Result<Option<(Mail, Cursor)>> {
        if at.page == self.tail_page {
            return Ok(None);
        }
        let slot = self.page_slot(frame, at.page)?;
        let hash = B256::from(frame.load(THINGS_ADDRESS, slot)?);
        let page = frame.content(hash)?;

        let mut rest = page.get(at.offset..).unwrap_or_default();
        let entry = mail::decode(&mut rest)?;
        let next = match rest.len() {
            0 => Cursor { page: at.page.saturating_add(1), offset: 0 },
            left => Cursor { offset: page.len().saturating_sub(left), ..at },
        };
        Ok(Some((entry, next)))
    }

    /// Removes the oldest entry. `next` is the position after it.
    pub(super) fn remove_oldest(&mut self, frame: &mut Frame<'_>, next: Cursor) -> Result<()> {
        if next.page != self.head.page {
            let slot = self.page_slot(frame, self.head.page)?;
            frame.store(THINGS_ADDRESS, slot, U256::ZERO)?;
        }
        self.head = next;
        self.has_discarded &= !self.is_empty();
        self.save(frame)
    }
}
