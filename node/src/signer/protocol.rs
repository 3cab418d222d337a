//! The remote signer protocol: sequential requests and responses on a persistent connection.
//!
//! A frame is a 4-byte big-endian length of at most 4,096, followed by RLP:
//!
//! ```text
//! request   [version, kind, last, content]    version 1
//!   kind 1 hello        last: zero; content: chain ID (8 bytes), genesis hash (32 bytes)
//!        2 sign         last: digest of the node's previous signed statement at this height, or zero
//!                       content: the bytes to sign, see `pervade_light::signing`
//!        3 join         last: zero; content: a new validator's unsigned `join` transaction
//! response  [code, content]
//!   code 0 success      content: for a hello, the public key (33 bytes) and the highest protocol version that the
//!                       signer supports (2 bytes); otherwise the signature (65 bytes)
//!        1 rejected     content: the reason in UTF-8; a retry will be rejected too
//!        2 unavailable  content: the reason in UTF-8; a retry may succeed
//! ```
use alloy_primitives::{B256, Bytes};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};
use pervade_chainspec::ProtocolVersion;
use pervade_consensus::{ChainIdentity, PublicKey};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The maximum frame size without the length prefix, in bytes. A `join` transaction needs about 200.
const FRAME_BYTES_MAX: usize = 4_096;
const VERSION: u8 = 1;

/// A connection over any transport.
pub(super) trait SignerStream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> SignerStream for S {}

/// A request from a node to its signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SignerRequest {
    /// Check that the signer is alive and on the same chain, and get its [`Greeting`].
    Hello(ChainIdentity),
    /// Sign a statement.
    Sign { message: Bytes, last: B256 },
    /// Sign a new validator's `join` transaction.
    Join { transaction: Bytes },
}

/// A response from the signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SignerResponse {
    Success(Bytes),
    Rejected(String),
    Unavailable(String),
}

/// The content of the response to a hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Greeting {
    pub(super) public_key: PublicKey,
    pub(super) supported_version: ProtocolVersion,
}

impl Greeting {
    pub(super) fn encoded(&self) -> Bytes {
        [self.public_key.as_slice(), &self.supported_version.get().to_be_bytes()].concat().into()
    }

    /// Decodes a greeting, and ignores the fields that later signers append.
    pub(super) fn decode(content: &[u8]) -> Option<Self> {
        let (public_key, rest) = content.split_first_chunk::<33>()?;
        let supported_version = ProtocolVersion::new(u16::from_be_bytes(*rest.first_chunk()?));
        Some(Self { public_key: PublicKey::from(*public_key), supported_version })
    }
}

#[derive(RlpEncodable, RlpDecodable)]
struct RequestFields {
    version: u8,
    kind: u8,
    last: B256,
    content: Bytes,
}

#[derive(RlpEncodable, RlpDecodable)]
struct ResponseFields {
    code: u8,
    content: Bytes,
}

impl SignerRequest {
    pub(super) fn encoded(&self) -> Vec<u8> {
        let (kind, last, content) = match self {
            Self::Hello(chain) => {
                let name = [&chain.chain_id.to_be_bytes()[..], chain.genesis_hash.as_slice()].concat();
                (1, B256::ZERO, Bytes::from(name))
            }
            Self::Sign { message, last } => (2, *last, message.clone()),
            Self::Join { transaction } => (3, B256::ZERO, transaction.clone()),
        };
        encode(&RequestFields { version: VERSION, kind, last, content })
    }

    /// Decodes a request frame.
    ///
    /// # Errors
    /// Returns a message to send back to the node if the frame is invalid.
    pub(super) fn decode(frame: &[u8]) -> Result<Self, String> {
        let RequestFields { version, kind, last, content } = decode(frame)?;
        if version != VERSION {
            return Err(format!(
                "the node uses signer protocol version {version}, but the signer uses version {VERSION}"
            ));
        }
        if kind != 2 && last != B256::ZERO {
            return Err("only a sign request may set the `last` field".to_owned());
        }
        match kind {
            1 => {
                let (chain_id, genesis) =
                    content.split_first_chunk().ok_or("malformed chain identity in hello request")?;
                let genesis_hash = B256::try_from(genesis).map_err(|_| "malformed chain identity in hello request")?;
                Ok(Self::Hello(ChainIdentity { chain_id: u64::from_be_bytes(*chain_id), genesis_hash }))
            }
            2 => Ok(Self::Sign { message: content, last }),
            3 => Ok(Self::Join { transaction: content }),
            _ => Err(format!("unknown request kind {kind}")),
        }
    }
}

impl SignerResponse {
    pub(super) fn encoded(&self) -> Vec<u8> {
        let (code, content) = match self {
            Self::Success(content) => (0, content.clone()),
            Self::Rejected(reason) => (1, Bytes::copy_from_slice(reason.as_bytes())),
            Self::Unavailable(reason) => (2, Bytes::copy_from_slice(reason.as_bytes())),
        };
        encode(&ResponseFields { code, content })
    }

    /// Decodes a response frame.
    ///
    /// # Errors
    /// Returns a description of the problem if the frame is invalid.
    pub(super) fn decode(frame: &[u8]) -> Result<Self, String> {
        let ResponseFields { code, content } = decode(frame)?;
        let reason = || String::from_utf8_lossy(&content).into_owned();
        match code {
            0 => Ok(Self::Success(content)),
            1 => Ok(Self::Rejected(reason())),
            2 => Ok(Self::Unavailable(reason())),
            _ => Err(format!("unknown response code {code}")),
        }
    }
}

fn encode(fields: &impl Encodable) -> Vec<u8> {
    let mut bytes = Vec::new();
    fields.encode(&mut bytes);
    bytes
}

fn decode<T: Decodable>(mut frame: &[u8]) -> Result<T, String> {
    let fields = T::decode(&mut frame).map_err(|error| format!("invalid RLP: {error}"))?;
    if frame.is_empty() { Ok(fields) } else { Err("trailing bytes in frame".to_owned()) }
}

/// Sends a frame.
pub(super) async fn send(stream: &mut (impl SignerStream + ?Sized), frame: &[u8]) -> io::Result<()> {
    let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], frame].concat()).await?;
    stream.flush().await
}

/// Receives a frame.
pub(super) async fn receive(stream: &mut (impl SignerStream + ?Sized)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await? as usize;
    if length > FRAME_BYTES_MAX {
        let reason = format!("frame of {length} bytes exceeds the limit of {FRAME_BYTES_MAX}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;
    use proptest::prelude::*;

    const CHAIN: ChainIdentity = ChainIdentity { chain_id: 1337, genesis_hash: B256::repeat_byte(0x11) };

    #[test]
    fn frame_encoding_matches_specification() {
        let hello =
            "f84c".to_owned() + "01" + "01" + "a0" + &"00".repeat(32) + "a8" + "0000000000000539" + &"11".repeat(32);
        assert_eq!(hex::encode(SignerRequest::Hello(CHAIN).encoded()), hello);
        let sign = SignerRequest::Sign { message: vec![0xaa, 0xbb].into(), last: B256::repeat_byte(0x22) };
        assert_eq!(hex::encode(sign.encoded()), "e6".to_owned() + "01" + "02" + "a0" + &"22".repeat(32) + "82aabb");
        assert_eq!(hex::encode(SignerResponse::Rejected("no".into()).encoded()), "c401826e6f");
        let greeting = Greeting { public_key: PublicKey::repeat_byte(2), supported_version: ProtocolVersion::new(3) };
        assert_eq!(hex::encode(greeting.encoded()), "02".repeat(33) + "0003");
        assert_eq!(Greeting::decode(&[&greeting.encoded()[..], b"later"].concat()), Some(greeting));
        assert_eq!(Greeting::decode(&greeting.encoded()[..34]), None);
    }

    #[test]
    fn reports_protocol_version_mismatch() {
        let mut frame = SignerRequest::Hello(CHAIN).encoded();
        frame[2] = 2;
        assert!(SignerRequest::decode(&frame).unwrap_err().contains("version 2"));
    }

    #[tokio::test]
    async fn enforces_frame_size_limit() {
        let (mut near, mut far) = tokio::io::duplex(2 * FRAME_BYTES_MAX);
        send(&mut near, &[7; FRAME_BYTES_MAX]).await.unwrap();
        assert_eq!(receive(&mut far).await.unwrap().len(), FRAME_BYTES_MAX);
        send(&mut near, &[7; FRAME_BYTES_MAX + 1]).await.unwrap();
        assert_eq!(receive(&mut far).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    proptest! {
        #[test]
        fn frames_round_trip(frame: Vec<u8>, content: Vec<u8>, last: [u8; 32]) {
            if let Ok(request) = SignerRequest::decode(&frame) {
                prop_assert_eq!(request.encoded(), frame.clone());
            }
            if let Ok(response) = SignerResponse::decode(&frame) {
                prop_assert_eq!(response.encoded(), frame);
            }
            let request = SignerRequest::Sign { message: content.clone().into(), last: last.into() };
            prop_assert_eq!(SignerRequest::decode(&request.encoded()).unwrap(), request);
            let response = SignerResponse::Success(content.into());
            prop_assert_eq!(SignerResponse::decode(&response.encoded()).unwrap(), response);
        }
    }
}
