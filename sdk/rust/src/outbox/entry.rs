//! The on-disk encoding of a queued entry.
//!
//! ```text
//! 0   1   1: a call       RLP: [to, value, input, gas limit]
//!         2: a message    ABI: IThings.Message
//!         3: a message that was rejected temporarily
//!                         1 byte: number of rejections; ABI: IThings.Message
//! ```
use super::OutboxError;
use crate::{Call, contracts::IThings};
use alloc::vec::Vec;
use alloy_rlp::{Decodable, Encodable};
use alloy_sol_types::SolValue;

const CALL: u8 = 1;
const MESSAGE: u8 = 2;
const REJECTED_MESSAGE: u8 = 3;

/// A queued call or message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum OutboxEntry {
    Call(Call),
    Message {
        message: IThings::Message,
        /// The number of times that the chain has rejected the message.
        rejections: u8,
    },
}

impl OutboxEntry {
    pub(super) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Call(call) => {
                let mut bytes = alloc::vec![CALL];
                call.encode(&mut bytes);
                bytes
            }
            Self::Message { message, rejections: 0 } => [&[MESSAGE][..], &message.abi_encode()].concat(),
            Self::Message { message, rejections } => {
                [&[REJECTED_MESSAGE, *rejections][..], &message.abi_encode()].concat()
            }
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, OutboxError> {
        let message = |bytes: &[u8], rejections| {
            IThings::Message::abi_decode(bytes).ok().map(|message| Self::Message { message, rejections })
        };
        let found = match bytes {
            [CALL, rest @ ..] => Call::decode(&mut &rest[..]).ok().map(Self::Call),
            [MESSAGE, rest @ ..] => message(rest, 0),
            [REJECTED_MESSAGE, rejections, rest @ ..] => message(rest, *rejections),
            _ => None,
        };
        found.ok_or(OutboxError::Corrupt { what: "an entry" })
    }
}
