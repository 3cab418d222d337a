//! The steps between the body of a message and the payload that a mapping reads.
use crate::{
    Failure, InboundMessage,
    compression::decompress,
    device_field::DeviceField,
    limits,
    telegram::{Decryptor, TelegramCounter},
};
use std::fmt;

/// The steps that a form asks for. The default has none.
#[derive(Default)]
pub struct Unpacker {
    pub(crate) decompresses: bool,
    pub(crate) decryptor: Option<Decryptor>,
    pub(crate) device_field: Option<DeviceField>,
}

impl Unpacker {
    /// Returns an unpacker that only decompresses, for tests.
    #[doc(hidden)]
    pub fn decompressing() -> Self {
        Self { decompresses: true, ..Self::default() }
    }

    /// Decompresses and decrypts a message, and finds its device if the body names it. A failure leaves the body as it is.
    /// Returns the counter of a telegram that has one.
    ///
    /// # Errors
    /// Returns a [`Failure`] if the message has a fault or is too large, or if a step fails.
    pub fn unpack(&self, message: &mut InboundMessage) -> Result<Option<TelegramCounter>, Failure> {
        if message.presence.is_some() {
            return Ok(None);
        }
        if let Some(fault) = &message.fault {
            return Err(Failure::clone(fault));
        }
        if message.body.len() > limits::BACKLOG_BYTES_MAX {
            return Err(Failure::too_large_for(limits::BACKLOG_BYTES_MAX));
        }
        let mut body = message.body.clone();
        if self.decompresses
            && let Some(plain) = decompress(&body, limits::BACKLOG_BYTES_MAX)?
        {
            body = plain.into();
        }
        let mut counter = None;
        if let Some(decryptor) = &self.decryptor {
            (body, counter) = decryptor.decrypt(&body)?;
            message.content_type = None;
        }
        if let Some(field) = &self.device_field {
            // A dead letter can have the variable already.
            let variable = Some(field.read(&body)?).filter(|found| !message.variables.contains(found));
            message.variables.extend(variable);
        }
        message.body = body;
        Ok(counter)
    }
}

impl fmt::Debug for Unpacker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unpacker").finish_non_exhaustive()
    }
}
