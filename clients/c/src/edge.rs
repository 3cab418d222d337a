//! What C calls, and what this library asks of C: the only place with `unsafe`.
//!
//! All that is asked of the caller stands in the header: a pointer leads to as many bytes as its length or its array says, and
//! they do not change during a call. Each `SAFETY` below rests on that.
use crate::{
    Status,
    answers::{self, AccountAnswer, Head, Validator},
    signing::{self, Message, Secret, SigningKey, Transaction},
};
use alloc::boxed::Box;
use core::{
    alloc::{GlobalAlloc, Layout},
    ffi::{CStr, c_char, c_void},
    mem::MaybeUninit,
    panic::PanicInfo,
    ptr, slice,
};
use pervade_client::{KeyError, LightClient, message_json};

unsafe extern "C" {
    fn malloc(bytes: usize) -> *mut c_void;
    fn realloc(old: *mut c_void, bytes: usize) -> *mut c_void;
    fn free(old: *mut c_void);
    safe fn abort() -> !;
}

/// The firmware's heap. `malloc` aligns for every type of C, and nothing here asks for more.
struct Heap;

#[global_allocator]
static HEAP: Heap = Heap;

// SAFETY: malloc, realloc and free keep what the trait asks for.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: any number of bytes may be asked for.
        unsafe { malloc(layout.size()).cast() }
    }

    unsafe fn realloc(&self, old: *mut u8, _: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: `old` is of `alloc`.
        unsafe { realloc(old.cast(), bytes).cast() }
    }

    unsafe fn dealloc(&self, old: *mut u8, _: Layout) {
        // SAFETY: `old` is of `alloc`.
        unsafe { free(old.cast()) }
    }
}

/// Memory that has run out leads here; nothing that comes in does.
#[panic_handler]
fn panicked(_: &PanicInfo<'_>) -> ! {
    abort()
}

/// `core` for operating systems names it in its tables for unwinding, which nothing here does.
#[cfg(not(target_os = "none"))]
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() {}

/// Some things in a row that C keeps: `pervade_bytes` and others.
#[repr(C)]
pub struct Array<T> {
    data: *const T,
    length: usize,
}

impl<T> Array<T> {
    /// Lends a slice to a callback, for the time of that call.
    pub(crate) fn of(items: &[T]) -> Self {
        Self { data: items.as_ptr(), length: items.len() }
    }

    /// The things; none where there is no pointer.
    pub(crate) fn get(&self) -> &[T] {
        if self.data.is_null() {
            return &[];
        }
        // SAFETY: `data` leads to `length` of them.
        unsafe { slice::from_raw_parts(self.data, self.length) }
    }
}

/// Where an answer goes: `pervade_room`.
#[repr(C)]
pub struct Room {
    data: *mut u8,
    size: usize,
    length: usize,
}

impl Room {
    /// Writes all of it or nothing, and in either case how long it is.
    fn take(&mut self, answer: Result<impl AsRef<[u8]>, Status>) -> Status {
        let answer = match &answer {
            Ok(answer) => answer.as_ref(),
            Err(status) => return *status,
        };
        self.length = answer.len();
        if self.data.is_null() || self.size < answer.len() {
            return Status::NoRoom;
        }
        // SAFETY: `data` has `size` bytes, which nobody else uses now.
        let room = unsafe { slice::from_raw_parts_mut(self.data, answer.len()) };
        room.copy_from_slice(answer);
        Status::Done
    }
}

/// Text that ends with a zero.
fn text<'a>(text: *const c_char) -> Result<&'a str, Status> {
    if text.is_null() {
        return Err(Status::Malformed);
    }
    // SAFETY: it ends with a zero, and lives as long as the call.
    unsafe { CStr::from_ptr(text) }.to_str().map_err(|_| Status::Malformed)
}

// The functions of the header, in its order.

#[unsafe(no_mangle)]
extern "C" fn pervade_secret_key(secret: &mut Secret, key: &mut MaybeUninit<SigningKey>) -> Status {
    let length = match secret.complete() {
        Ok(length) => length,
        Err(error) => return error.into(),
    };
    key.write(SigningKey {
        key_type: secret.key_type,
        public_key: Array { data: secret.public_key.as_ptr(), length },
        sign: Some(sign_with_secret),
        element: ptr::from_mut(secret).cast(),
        sign_message: Some(sign_message_with_secret),
    });
    Status::Done
}

extern "C" fn sign_with_secret(element: *mut c_void, digest: &[u8; 32], signature: &mut [u8; 64]) -> i32 {
    // SAFETY: `pervade_secret_key` has put it there, and the secret must stay where it is.
    let secret = unsafe { &*element.cast::<Secret>() };
    write_signature(secret.sign(digest), signature)
}

extern "C" fn sign_message_with_secret(element: *mut c_void, message: Array<u8>, signature: &mut [u8; 64]) -> i32 {
    // SAFETY: as in `sign_with_secret`.
    let secret = unsafe { &*element.cast::<Secret>() };
    write_signature(secret.sign_message(message.get()), signature)
}

fn write_signature(signed: Result<[u8; 64], KeyError>, signature: &mut [u8; 64]) -> i32 {
    match signed {
        Ok(signed) => {
            *signature = signed;
            0
        }
        Err(_) => 1,
    }
}

#[unsafe(no_mangle)]
extern "C" fn pervade_address(key: &SigningKey, address: &mut [u8; 20]) -> Status {
    match signing::address(key) {
        Ok(found) => {
            *address = found;
            Status::Done
        }
        Err(status) => status,
    }
}

#[unsafe(no_mangle)]
extern "C" fn pervade_registration(
    key: &SigningKey,
    chain_id: u64,
    thing_id: *const c_char,
    owner: &[u8; 20],
    description: Array<u8>,
    calldata: &mut Room,
) -> Status {
    calldata.take(text(thing_id).and_then(|id| signing::registration(key, chain_id, id, owner, description.get())))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_message_json(
    key: &SigningKey,
    chain_id: u64,
    thing_id: *const c_char,
    message: &Message,
    json: &mut Room,
) -> Status {
    let signed = text(thing_id).and_then(|id| signing::message(key, chain_id, id, message));
    json.take(signed.map(|signed| message_json(&signed)))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_message_calldata(
    key: &SigningKey,
    chain_id: u64,
    thing_id: *const c_char,
    message: &Message,
    calldata: &mut Room,
) -> Status {
    let signed = text(thing_id).and_then(|id| signing::message(key, chain_id, id, message));
    calldata.take(signed.map(signing::calldata))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_transaction(
    key: &SigningKey,
    chain_id: u64,
    transaction: &Transaction,
    raw: &mut Room,
    hash: &mut [u8; 32],
) -> Status {
    let signed = signing::transaction(key, chain_id, transaction);
    raw.take(signed.map(|signed| {
        *hash = signed.hash.0;
        signed.raw
    }))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_begin(
    chain_id: u64,
    genesis_hash: &[u8; 32],
    trusted: &[u8; 32],
    header: Array<u8>,
    validators: Array<Validator>,
) -> Option<Box<LightClient>> {
    answers::begin((chain_id, genesis_hash), trusted, header.get(), validators.get())
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_save(light: &LightClient, saved: &mut Room) -> Status {
    saved.take(Ok(light.save()))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_restore(
    chain_id: u64,
    genesis_hash: &[u8; 32],
    saved: Array<u8>,
) -> Option<Box<LightClient>> {
    answers::restore(chain_id, genesis_hash, saved.get())
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_free(light: Option<Box<LightClient>>) {
    drop(light);
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_advance(
    light: &mut LightClient,
    header: Array<u8>,
    certificate: Array<u8>,
    next_validators: Array<Validator>,
) -> Status {
    answers::advance(light, [header.get(), certificate.get()], next_validators.get()).unwrap_or_else(|status| status)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_head(light: &LightClient) -> Head {
    Head::of(light)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_account(light: &LightClient, address: &[u8; 20], answer: &AccountAnswer) -> Status {
    answers::account(light, address, answer)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_row_slots(database: &[u8; 32], table: &[u8; 32], key: &[u8; 32], slots: &mut [[u8; 32]; 2]) {
    *slots = answers::row_slots(database, table, key);
}

#[unsafe(no_mangle)]
extern "C" fn pervade_row_value(slots: &[[u8; 32]; 2], said: Array<u8>, value: &mut Room) -> Status {
    value.take(answers::row_value(slots, said.get()))
}
