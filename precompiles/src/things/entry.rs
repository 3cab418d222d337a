//! [`Thing`]: an entry of the registry, slot by slot. It is a single thing, a fleet, or an instance of a fleet.
//!
//! ```text
//! Thing at keccak256(name . 0):
//!   +0  bits 0-159 owner (of a retired thing: the last one), 160-223 generation, 224-231 key type, 232 registered now,
//!       240-247 the least whose word counts, 248-249 kind, 250 offline, 251 a fleet on which a trigger was set
//!   +1  bytes key
//!   +2  string id
//!   +3  keccak256 of the description, which is in the content table
//!   +4  address[] gateways of its own
//!   +5  mapping(address => Grant): bits 0-63 expiry, 64-71 operations, 72-135 generation in which it was given
//!   +6  mapping(uint64 generation => mapping(uint256 word => uint256)) sequences that were published, a bit each
//!   +7  open requests: bits 0-63 how many
//!   +8  bits 0-31 length of the description
//!   +9  mapping(address => uint256) open requests of each requester
//!   +10 votes of gateways (vouching.rs, quorum.rs; of a fleet: fleets.rs)
//! A fleet besides:
//!   +11 its number, a new one in each generation
//!   +12 devices that gateways may still enroll, +13 string that their ids begin with
//! An instance takes two slots:
//!   +0  with its fleet's number in the place of the owner
//!   +3  keccak256 of its name and its values, a line each, which are in the content table
//! ```
use super::{
    FLEETS, IThings, Result, THINGS, Voucher, custom,
    signatures::{key_type, parse_key},
};
use crate::{
    Frame, PrecompileError, governance,
    slots::{Field, address_word, offset, stored_length, word},
};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_chainspec::params::{THING_ID_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::fleet;
use pervade_evidence::PublicKey;

const OWNER: Field = Field::new(0, 160);
const GENERATION: Field = Field::new(160, 64);
const KEY_TYPE: Field = Field::new(224, 8);
const REGISTERED: Field = Field::new(232, 8);
const VOUCHER: Field = Field::new(240, 8);
const KIND: Field = Field::new(248, 2);
const OFFLINE: Field = Field::new(250, 1);
const WATCHED: Field = Field::new(251, 1);
const EXPIRY: Field = Field::new(0, 64);
const OPERATIONS: Field = Field::new(64, 8);
const GRANT_GENERATION: Field = Field::new(72, 64);
pub(super) const KEY: u64 = 1;
const ID: u64 = 2;
const DESCRIPTION: u64 = 3;
pub(super) const GATEWAYS: u64 = 4;
const GRANTS: u64 = 5;
pub(super) const SEQUENCES: u64 = 6;
pub(super) const OPEN_REQUESTS: u64 = 7;
const DESCRIPTION_BYTES: u64 = 8;
/// Open requests of each requester.
pub(super) const REQUESTERS: u64 = 9;
/// What gateways say that the thing did not sign.
pub(super) const VOTES: u64 = 10;
pub(super) const FLEET_NUMBER: u64 = 11;
pub(super) const ADMISSION: u64 = 12;
pub(super) const PREFIX: u64 = 13;
/// Finding and filling in the placeholders of a word of a Thing Model.
const MODEL_WORD_GAS: u64 = 300;
/// Bit of a grant that lets its consumer watch.
pub(super) const WATCH_BIT: u8 = 3;

/// What an entry is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Single,
    Fleet,
    Instance,
}

/// An entry of the registry.
#[derive(Debug, Clone, Copy)]
pub(super) struct Thing {
    pub(super) slot: U256,
    head: U256,
    /// Name, slot and head of an instance's fleet, unless that is retired.
    fleet: Option<(B256, U256, U256)>,
}

impl Thing {
    /// The entry with a name, registered or not.
    pub(super) fn at(frame: &mut Frame<'_>, name: B256) -> Result<Self> {
        let slot = frame.mapping(THINGS, name)?;
        Self::at_slot(frame, slot)
    }

    fn at_slot(frame: &mut Frame<'_>, slot: U256) -> Result<Self> {
        let mut thing = Self { slot, head: frame.load(THINGS_ADDRESS, slot)?, fleet: None };
        if thing.kind() == Kind::Instance {
            let numbered = frame.mapping_of(FLEETS, OWNER.get(thing.head))?;
            let name = B256::from(frame.load(THINGS_ADDRESS, numbered)?);
            if !name.is_zero() {
                let slot = frame.mapping(THINGS, name)?;
                thing.fleet = Some((name, slot, frame.load(THINGS_ADDRESS, slot)?));
            }
        }
        Ok(thing)
    }

    /// What looks like a registered entry around a slot that names a long value. Other slots name such values, too.
    pub(super) fn with_description_at(frame: &mut Frame<'_>, description: U256) -> Result<Option<Self>> {
        let thing = Self::at_slot(frame, description.wrapping_sub(U256::from(DESCRIPTION)))?;
        let is_entry = thing.is_registered()
            && stored_length(frame.load(THINGS_ADDRESS, offset(thing.slot, ID))?) <= THING_ID_BYTES_MAX;
        Ok(is_entry.then_some(thing))
    }

    /// The thing, if it is registered now. A fleet is none.
    pub(super) fn find(frame: &mut Frame<'_>, id: B256) -> Result<Option<Self>> {
        let thing = Self::at(frame, id)?;
        Ok((thing.is_registered() && thing.kind() != Kind::Fleet).then_some(thing))
    }

    /// A registered thing.
    pub(super) fn load(frame: &mut Frame<'_>, id: B256) -> Result<Self> {
        let thing = Self::load_any(frame, id)?;
        if thing.kind() == Kind::Fleet {
            return Err(PrecompileError::reason("this is a fleet: name one of its instances"));
        }
        Ok(thing)
    }

    /// A registered thing or fleet.
    pub(super) fn load_any(frame: &mut Frame<'_>, id: B256) -> Result<Self> {
        let thing = Self::at(frame, id)?;
        if thing.is_registered() { Ok(thing) } else { Err(custom(&IThings::UnknownThing { thing: id })) }
    }

    pub(super) fn is_registered(&self) -> bool {
        !REGISTERED.get(self.head).is_zero() && (self.kind() != Kind::Instance || self.fleet.is_some())
    }

    /// Whether nobody else has had the entry.
    pub(super) fn is_free_for(&self, account: Address) -> bool {
        self.generation() == 0 || self.owner() == account
    }

    pub(super) fn kind(&self) -> Kind {
        match KIND.get_u64(self.head) {
            0 => Kind::Single,
            1 => Kind::Fleet,
            _ => Kind::Instance,
        }
    }

    /// The fleet that it is an instance of, or was retired from.
    pub(super) fn fleet(&self) -> Option<B256> {
        self.fleet.map(|(name, ..)| name)
    }

    /// Name and generation of its fleet, if a trigger was ever set on that.
    pub(super) fn watched_fleet(&self) -> Option<(B256, u64)> {
        let (name, _, head) = self.fleet?;
        (!WATCHED.get(head).is_zero()).then(|| (name, GENERATION.get_u64(head)))
    }

    /// The entry with its owner, gateways and voucher: its fleet's, or its own.
    pub(super) fn settings(&self) -> Self {
        self.fleet.map_or(*self, |(_, slot, head)| Self { slot, head, fleet: None })
    }

    pub(super) fn check_owner(&self, frame: &Frame<'_>) -> Result<()> {
        let caller = frame.call().caller;
        if self.owner() == caller { Ok(()) } else { Err(custom(&IThings::NotAuthorized { caller })) }
    }

    pub(super) fn owner(&self) -> Address {
        OWNER.get_address(self.settings().head)
    }

    pub(super) fn is_offline(&self) -> bool {
        !OFFLINE.get(self.head).is_zero()
    }

    pub(super) fn generation(&self) -> u64 {
        GENERATION.get_u64(self.head)
    }

    pub(super) fn key_type(&self) -> IThings::KeyType {
        IThings::KeyType::try_from(KEY_TYPE.get(self.head).byte(0)).unwrap_or(IThings::KeyType::__Invalid)
    }

    /// The least whose word counts as the thing's.
    pub(super) fn voucher(&self) -> Voucher {
        Voucher::try_from(VOUCHER.get(self.settings().head).byte(0)).unwrap_or(Voucher::None)
    }

    /// Its key, parsed; `None` if it has none.
    pub(super) fn key(&self, frame: &mut Frame<'_>) -> Result<Option<PublicKey>> {
        if self.key_type() == IThings::KeyType::None {
            return Ok(None);
        }
        let bytes = frame.load_bytes(THINGS_ADDRESS, offset(self.slot, KEY))?;
        let kind = key_type(self.key_type())?;
        parse_key(frame, kind, &bytes)
    }

    /// The id of a single thing or a fleet.
    pub(super) fn id(&self, frame: &mut Frame<'_>) -> Result<String> {
        Ok(String::from_utf8(frame.load_bytes(THINGS_ADDRESS, offset(self.slot, ID))?).unwrap_or_default())
    }

    pub(super) fn id_and_description(&self, frame: &mut Frame<'_>) -> Result<(String, Bytes)> {
        if self.kind() != Kind::Instance {
            return Ok((self.id(frame)?, self.document(frame)?));
        }
        let (fleet_id, model, values) =
            (self.settings().id(frame)?, self.settings().model(frame)?, self.values(frame)?);
        let named: Vec<_> =
            fleet::variables(&fleet_id, &model).into_iter().zip(values.iter().map(String::as_str)).collect();
        let id = fleet::instance_id(&fleet_id, &named).map_err(PrecompileError::reason)?;
        let description = fleet::describe(&model, (&fleet_id, &id), &named).map_err(PrecompileError::reason)?;
        Ok((id, description.into_bytes().into()))
    }

    pub(super) fn description(&self, frame: &mut Frame<'_>) -> Result<Bytes> {
        match self.kind() {
            Kind::Instance => Ok(self.id_and_description(frame)?.1),
            _ => self.document(frame),
        }
    }

    /// The Thing Model of a fleet.
    pub(super) fn model(&self, frame: &mut Frame<'_>) -> Result<String> {
        let model = self.document(frame)?;
        frame.charge_words(model.len(), MODEL_WORD_GAS)?;
        Ok(String::from_utf8_lossy(&model).into_owned())
    }

    /// The values of an instance.
    pub(super) fn values(&self, frame: &mut Frame<'_>) -> Result<Vec<String>> {
        let record = self.instance_record(frame)?;
        let lines = String::from_utf8_lossy(record.get(B256::len_bytes()..).unwrap_or_default());
        Ok(lines.lines().map(str::to_owned).collect())
    }

    pub(super) fn instance_name(&self, frame: &mut Frame<'_>) -> Result<B256> {
        Ok(self.instance_record(frame)?.first_chunk::<32>().map(B256::from).unwrap_or_default())
    }

    fn instance_record(&self, frame: &mut Frame<'_>) -> Result<Bytes> {
        let hash = frame.load(THINGS_ADDRESS, offset(self.slot, DESCRIPTION))?;
        frame.content(hash.into())
    }

    fn document(&self, frame: &mut Frame<'_>) -> Result<Bytes> {
        let hash = B256::from(frame.load(THINGS_ADDRESS, offset(self.slot, DESCRIPTION))?);
        let length: usize = frame.load(THINGS_ADDRESS, offset(self.slot, DESCRIPTION_BYTES))?.saturating_to();
        if length == 0 { Ok(Bytes::new()) } else { frame.content(hash) }
    }

    /// Gateways that may serve it now: its own, or else the chain's.
    pub(super) fn gateways(&self, frame: &mut Frame<'_>) -> Result<Vec<Address>> {
        let slot = offset(self.settings().slot, GATEWAYS);
        let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
        if count == 0 {
            return governance::gateways_at(frame, frame.call().block_number);
        }
        read_accounts(frame, slot)
    }

    /// Whether an account may do something: the owner may do all.
    pub(super) fn allows(&self, frame: &mut Frame<'_>, consumer: Address, bit: u8) -> Result<bool> {
        if consumer == self.owner() {
            return Ok(true);
        }
        let (operations, expiry) = self.grant(frame, consumer)?;
        let has = operations & 1u8.checked_shl(u32::from(bit)).unwrap_or_default() != 0;
        Ok(has && frame.call().block_timestamp <= expiry)
    }

    /// Operations and expiry of an account's grant. An instance without one of its own has its fleet's.
    pub(super) fn grant(&self, frame: &mut Frame<'_>, consumer: Address) -> Result<(u8, u64)> {
        let slot = frame.mapping_of_account(offset(self.slot, GRANTS), consumer)?;
        let grant = frame.load(THINGS_ADDRESS, slot)?;
        if GRANT_GENERATION.get_u64(grant) != self.generation() {
            return if self.fleet.is_some() { self.settings().grant(frame, consumer) } else { Ok((0, 0)) };
        }
        Ok((OPERATIONS.get(grant).byte(0), EXPIRY.get_u64(grant)))
    }

    pub(super) fn set_grant(
        &self,
        frame: &mut Frame<'_>,
        consumer: Address,
        (operations, expiry): (u8, u64),
    ) -> Result<()> {
        let slot = frame.mapping_of_account(offset(self.slot, GRANTS), consumer)?;
        let word = OPERATIONS.set_u64(EXPIRY.set_u64(U256::ZERO, expiry), operations.into());
        frame.store(THINGS_ADDRESS, slot, GRANT_GENERATION.set_u64(word, self.generation()))
    }

    /// Begins the next generation of a single thing or a fleet.
    pub(super) fn begin(
        &mut self,
        frame: &mut Frame<'_>,
        what: (Kind, IThings::KeyType),
        owner: Address,
        id: &str,
    ) -> Result<()> {
        self.set_head(frame, OWNER.set_address(self.next_generation(what), owner))?;
        frame.store_bytes(THINGS_ADDRESS, offset(self.slot, ID), id.as_bytes())
    }

    /// Begins the next generation of an instance.
    pub(super) fn join(&mut self, frame: &mut Frame<'_>, fleet: &Self) -> Result<()> {
        if self.generation() > 0 {
            frame.store_bytes(THINGS_ADDRESS, offset(self.slot, KEY), &[])?;
        }
        let number = frame.load(THINGS_ADDRESS, offset(fleet.slot, FLEET_NUMBER))?;
        self.set_head(frame, OWNER.set(self.next_generation((Kind::Instance, IThings::KeyType::None)), number))
    }

    fn next_generation(&self, (kind, key_type): (Kind, IThings::KeyType)) -> U256 {
        let head = GENERATION.set_u64(U256::ZERO, self.generation().saturating_add(1));
        KIND.set_u64(REGISTERED.set_u64(KEY_TYPE.set_u64(head, u64::from(key_type as u8)), 1), kind as u64)
    }

    pub(super) fn retire(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        write_accounts(frame, offset(self.slot, GATEWAYS), &[])?;
        if self.kind() == Kind::Fleet {
            let number = frame.load(THINGS_ADDRESS, offset(self.slot, FLEET_NUMBER))?;
            let numbered = frame.mapping_of(FLEETS, number)?;
            frame.store(THINGS_ADDRESS, numbered, U256::ZERO)?;
            frame.store(THINGS_ADDRESS, offset(self.slot, ADMISSION), U256::ZERO)?;
        }
        self.set_head(frame, REGISTERED.set_u64(self.head, 0))
    }

    pub(super) fn set_owner(&mut self, frame: &mut Frame<'_>, owner: Address) -> Result<()> {
        self.set_head(frame, OWNER.set_address(self.head, owner))
    }

    pub(super) fn set_key_type(&mut self, frame: &mut Frame<'_>, key_type: IThings::KeyType) -> Result<()> {
        self.set_head(frame, KEY_TYPE.set_u64(self.head, u64::from(key_type as u8)))
    }

    pub(super) fn set_voucher(&mut self, frame: &mut Frame<'_>, least: Voucher) -> Result<()> {
        self.set_head(frame, VOUCHER.set_u64(self.head, u64::from(least as u8)))
    }

    pub(super) fn set_offline(&mut self, frame: &mut Frame<'_>, is_offline: bool) -> Result<()> {
        self.set_head(frame, OFFLINE.set_u64(self.head, is_offline.into()))
    }

    pub(super) fn set_watched(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.set_head(frame, WATCHED.set_u64(self.head, 1))
    }

    pub(super) fn set_values(&self, frame: &mut Frame<'_>, name: B256, values: &[String]) -> Result<()> {
        let hash = frame.keep_content([name.as_slice(), values.join("\n").as_bytes()].concat())?;
        frame.store(THINGS_ADDRESS, offset(self.slot, DESCRIPTION), word(hash))
    }

    fn set_head(&mut self, frame: &mut Frame<'_>, head: U256) -> Result<()> {
        self.head = head;
        frame.store(THINGS_ADDRESS, self.slot, head)
    }

    pub(super) fn set_description(&self, frame: &mut Frame<'_>, description: &Bytes) -> Result<B256> {
        let hash = frame.keep_content(description.clone())?;
        frame.store(THINGS_ADDRESS, offset(self.slot, DESCRIPTION), word(hash))?;
        let length = u64::try_from(description.len()).unwrap_or(u64::MAX);
        frame.store(THINGS_ADDRESS, offset(self.slot, DESCRIPTION_BYTES), U256::from(length))?;
        Ok(hash)
    }
}

/// Reads an `address[]`.
pub(super) fn read_accounts(frame: &mut Frame<'_>, slot: U256) -> Result<Vec<Address>> {
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    let mut accounts = Vec::new();
    for place in 0..count {
        accounts.push(Address::from_word(B256::from(frame.load(THINGS_ADDRESS, offset(first, place))?)));
    }
    Ok(accounts)
}

/// Writes an `address[]`.
pub(super) fn write_accounts(frame: &mut Frame<'_>, slot: U256, accounts: &[Address]) -> Result<()> {
    let before: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let after = u64::try_from(accounts.len()).unwrap_or(u64::MAX);
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, slot, U256::from(after))?;
    for (place, account) in (0u64..).zip(accounts) {
        frame.store(THINGS_ADDRESS, offset(first, place), address_word(*account))?;
    }
    for place in after..before {
        frame.store(THINGS_ADDRESS, offset(first, place), U256::ZERO)?;
    }
    Ok(())
}
