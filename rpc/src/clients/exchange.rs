//! Accounts for the memory that a request and its response use while they are transferred.
use super::{Budget, Client, Reservation, STALL_TIME_MAX, STALL_TIME_MAX_WHILE_BLOCKING};
use parking_lot::Mutex;
use std::{io, sync::Arc, time::Duration};

/// The memory charged for one request and its response or, on a WebSocket, for all of them.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// The request size that is always accepted, even if the client has exhausted its memory budget.
    small_bytes: usize,
    held: Mutex<ExchangeMemory>,
}

#[derive(Debug)]
struct ExchangeMemory {
    /// The request bytes that have not been handed to a call yet.
    request: Reservation,
    /// The response bytes that have not been written yet.
    responses: Reservation,
}

impl Exchange {
    pub(super) fn new(client: &Client, small_bytes: usize) -> Arc<Self> {
        let held = ExchangeMemory { request: client.hold(Budget::Requests), responses: client.hold(Budget::Responses) };
        Arc::new(Self { small_bytes, held: Mutex::new(held) })
    }

    /// Charges request bytes that were read or were produced by decoding.
    ///
    /// # Errors
    /// Returns an error if they belong to a large request and the client has exhausted its memory budget.
    pub(crate) fn received(&self, bytes: usize) -> io::Result<()> {
        let mut held = self.held.lock();
        let fits = held.request.grow(bytes);
        if fits || held.request.amount() <= self.small_bytes { Ok(()) } else { Err(io::ErrorKind::OutOfMemory.into()) }
    }

    /// Hands the reservation for the bytes that were read so far to their call.
    pub(super) fn take_request(&self) -> Reservation {
        let mut held = self.held.lock();
        let next = held.request.client().hold(Budget::Requests);
        std::mem::replace(&mut held.request, next)
    }

    /// Charges a client for response bytes that are about to be written.
    pub(super) fn charge_response(&self, client: &Client, bytes: usize) {
        let mut held = self.held.lock();
        if held.responses.client().id() != client.id() {
            held.responses = client.hold(Budget::Responses);
        }
        held.responses.grow(bytes);
    }

    /// Releases response bytes that were written, or that were saved by compression or re-encoding.
    pub(crate) fn release_response(&self, bytes: usize) {
        self.held.lock().responses.shrink(bytes);
    }

    /// Returns the time for which the peer may leave its responses unread.
    pub(super) fn stall_time_max(&self) -> Duration {
        if self.held.lock().responses.client().is_blocked_by_unread_responses() {
            STALL_TIME_MAX_WHILE_BLOCKING
        } else {
            STALL_TIME_MAX
        }
    }
}
