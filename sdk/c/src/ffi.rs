//! The C interface: exported functions, and the allocator and panic handler. This is the only module with `unsafe`.
//!
//! Every `SAFETY` comment relies on the caller's obligations in the header. A pointer is valid for the stated length or
//! array size, and the data does not change during a call.
use crate::{
    Status,
    signing::{self, Identity, Message, Secret, SigningKey, Transaction},
    verify::{self, AccountResponse, Validator, VerifiedHead},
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

/// An allocator that uses the firmware's heap. `malloc` aligns for every C type, which is enough for this library.
struct Heap;

#[global_allocator]
static HEAP: Heap = Heap;

// SAFETY: `malloc`, `realloc` and `free` satisfy the contract of `GlobalAlloc`.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: `malloc` accepts any size.
        unsafe { malloc(layout.size()).cast() }
    }

    unsafe fn realloc(&self, old: *mut u8, _: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: `old` was returned by this allocator.
        unsafe { realloc(old.cast(), bytes).cast() }
    }

    unsafe fn dealloc(&self, old: *mut u8, _: Layout) {
        // SAFETY: `old` was returned by this allocator.
        unsafe { free(old.cast()) }
    }
}

/// Aborts. Only a failed allocation panics, and no input can cause a panic.
#[panic_handler]
fn on_panic(_: &PanicInfo<'_>) -> ! {
    abort()
}

/// A stub for the symbol that the unwind tables of `core` reference on hosted targets. This library never unwinds.
#[cfg(not(target_os = "none"))]
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() {}

/// A slice that the C caller owns, such as `pervade_bytes`.
#[repr(C)]
pub struct Array<T> {
    data: *const T,
    length: usize,
}

impl<T> Array<T> {
    /// Borrows a slice for the duration of a callback.
    pub(crate) fn new(items: &[T]) -> Self {
        Self { data: items.as_ptr(), length: items.len() }
    }

    /// Returns the elements, or an empty slice if the pointer is null.
    pub(crate) fn get(&self) -> &[T] {
        if self.data.is_null() {
            return &[];
        }
        // SAFETY: `data` points to `length` elements.
        unsafe { slice::from_raw_parts(self.data, self.length) }
    }
}

/// An output buffer (`pervade_buffer`).
#[repr(C)]
pub struct OutputBuffer {
    data: *mut u8,
    size: usize,
    length: usize,
}

impl OutputBuffer {
    /// Copies the output into the buffer if it fits, and sets `length` even if it does not.
    fn write(&mut self, output: Result<impl AsRef<[u8]>, Status>) -> Status {
        let output = match &output {
            Ok(output) => output.as_ref(),
            Err(status) => return *status,
        };
        self.length = output.len();
        if self.data.is_null() || self.size < output.len() {
            return Status::BufferTooSmall;
        }
        // SAFETY: `data` points to `size` bytes, to which this call has exclusive access.
        let destination = unsafe { slice::from_raw_parts_mut(self.data, output.len()) };
        destination.copy_from_slice(output);
        Status::Ok
    }
}

/// Borrows a null-terminated UTF-8 string.
pub(crate) fn text<'a>(text: *const c_char) -> Result<&'a str, Status> {
    if text.is_null() {
        return Err(Status::Malformed);
    }
    // SAFETY: the string is null-terminated and outlives the call.
    unsafe { CStr::from_ptr(text) }.to_str().map_err(|_| Status::Malformed)
}

// The exported functions follow in the order of the header.

#[unsafe(no_mangle)]
extern "C" fn pervade_secret_key(secret: &mut Secret, key: &mut MaybeUninit<SigningKey>) -> Status {
    let length = match secret.derive_public_key() {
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
    Status::Ok
}

extern "C" fn sign_with_secret(element: *mut c_void, digest: &[u8; 32], signature: &mut [u8; 64]) -> i32 {
    // SAFETY: `pervade_secret_key` set `element` to the secret, which the caller must not move.
    let secret = unsafe { &*element.cast::<Secret>() };
    write_signature(secret.sign(digest), signature)
}

extern "C" fn sign_message_with_secret(element: *mut c_void, message: Array<u8>, signature: &mut [u8; 64]) -> i32 {
    // SAFETY: see `sign_with_secret`.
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
        Ok(derived) => {
            *address = derived;
            Status::Ok
        }
        Err(status) => status,
    }
}

#[unsafe(no_mangle)]
extern "C" fn pervade_registration(
    key: &SigningKey,
    device: &Identity<'_>,
    description: Array<u8>,
    calldata: &mut OutputBuffer,
) -> Status {
    calldata.write(signing::registration(key, device, description.get()))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_message_json(
    key: &SigningKey,
    device: &Identity<'_>,
    message: &Message,
    json: &mut OutputBuffer,
) -> Status {
    let signed = signing::message(key, device, message);
    json.write(signed.map(|signed| message_json(&signed)))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_message_calldata(
    key: &SigningKey,
    device: &Identity<'_>,
    message: &Message,
    calldata: &mut OutputBuffer,
) -> Status {
    let signed = signing::message(key, device, message);
    calldata.write(signed.map(signing::calldata))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_transaction(
    key: &SigningKey,
    chain_id: u64,
    transaction: &Transaction,
    raw: &mut OutputBuffer,
    hash: &mut [u8; 32],
) -> Status {
    let signed = signing::transaction(key, chain_id, transaction);
    raw.write(signed.map(|signed| {
        *hash = signed.hash.0;
        signed.raw
    }))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_new(
    chain_id: u64,
    genesis_hash: &[u8; 32],
    trusted: &[u8; 32],
    header: Array<u8>,
    validators: Array<Validator>,
) -> Option<Box<LightClient>> {
    verify::new_client(chain_id, genesis_hash, trusted, header.get(), validators.get())
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_save(light: &LightClient, saved: &mut OutputBuffer) -> Status {
    saved.write(Ok(light.save()))
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_restore(
    chain_id: u64,
    genesis_hash: &[u8; 32],
    saved: Array<u8>,
) -> Option<Box<LightClient>> {
    verify::restore(chain_id, genesis_hash, saved.get())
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
    verify::advance(light, header.get(), certificate.get(), next_validators.get()).unwrap_or_else(|status| status)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_head(light: &LightClient) -> VerifiedHead {
    VerifiedHead::new(light)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_light_account(light: &LightClient, address: &[u8; 20], response: &AccountResponse) -> Status {
    verify::account(light, address, response)
}

#[unsafe(no_mangle)]
extern "C" fn pervade_row_slots(database: &[u8; 32], table: &[u8; 32], key: &[u8; 32], slots: &mut [[u8; 32]; 2]) {
    *slots = verify::row_slots(database, table, key);
}

#[unsafe(no_mangle)]
extern "C" fn pervade_row_value(slots: &[[u8; 32]; 2], claimed: Array<u8>, value: &mut OutputBuffer) -> Status {
    value.write(verify::row_value(slots, claimed.get()))
}
