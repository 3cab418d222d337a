//! The encoding in which nodes exchange batches. It is not compressed, so its size bounds the work of decoding it.
use super::{Contents, DeviceMessages, Evidence};
use crate::{
    Device, Invalid,
    codec::{Put, Reader},
    limits::*,
    message::MessageCodec,
};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::private::{PROOF_NODE_BYTES_MAX, PROOF_NODES_MAX};

const VERSION: u8 = 1;

/// A bound on the bytes that a message with an entry of its own adds to those that [`BATCH_BYTES_MAX`] counts.
const MESSAGE_OVERHEAD_MAX: usize = ENTRY_OVERHEAD_MAX + 1 + 10 + 32 + 3 + 2;
const ENTRY_OVERHEAD_MAX: usize = 1 + 20 + 32 + 2 + super::SEED_BYTES + 2;
const PROOF_BYTES_MAX: usize = 32 + 1 + PROOF_NODES_MAX * (2 + PROOF_NODE_BYTES_MAX);
const _: () = assert!(16 + BATCH_BYTES_MAX + BATCH_MESSAGES_MAX * MESSAGE_OVERHEAD_MAX <= ENCODED_BYTES_MAX);
const _: () = assert!(
    16 + BATCH_BYTES_MAX
        + SCOPE_DEVICES_MAX
            * (PROOF_BYTES_MAX
                + ENTRY_OVERHEAD_MAX
                + DEVICE_MESSAGES_MAX * (MESSAGE_OVERHEAD_MAX - ENTRY_OVERHEAD_MAX))
        <= ENCODED_BYTES_MAX
);

impl Contents {
    pub fn encode(&self) -> Vec<u8> {
        let (mut out, mut codec) = (vec![VERSION], MessageCodec::default());
        out.put_length(self.entries.len());
        for entry in &self.entries {
            entry.device.put(&mut out);
            out.extend(entry.seed);
            codec.put_list(&mut out, &entry.messages);
        }
        self.evidence.put(&mut out);
        out
    }

    pub fn decode(stream: B256, bytes: &[u8]) -> Result<Self, Invalid> {
        Invalid::check("the size of the encoded batch", bytes.len(), ENCODED_BYTES_MAX)?;
        let (mut reader, mut codec, mut count) = (Reader(bytes), MessageCodec::default(), 0);
        reader.version(VERSION)?;
        let entries = reader.list("the number of devices", BATCH_MESSAGES_MAX, |reader| {
            let (device, seed) = (Device::read(stream, reader)?, reader.array("a seed")?);
            let messages = codec.read_list(reader)?;
            // An empty message has three bytes here but far more in memory, so this check cannot wait.
            count += messages.len();
            Invalid::check("the number of messages", count, BATCH_MESSAGES_MAX)?;
            Ok(DeviceMessages { device, seed, messages })
        })?;
        let evidence = Evidence::read(&mut reader)?;
        reader.finish()?;
        Ok(Self { entries, evidence })
    }
}

impl Evidence {
    pub fn put(&self, out: &mut Vec<u8>) {
        out.put_length(self.erased.len());
        for (tag, value) in &self.erased {
            out.extend(*tag);
            out.extend(*value);
        }
        out.put_length(self.proofs.len());
        for (tag, nodes) in &self.proofs {
            out.extend(*tag);
            out.put_length(nodes.len());
            nodes.iter().for_each(|node| out.put_bytes(node));
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        let erased = reader.list("the number of erased devices", BATCH_MESSAGES_MAX, |reader| {
            Ok((B256::new(reader.array("a tag")?), B256::new(reader.array("a trie value")?)))
        })?;
        let proofs = reader.list("the number of proofs", SCOPE_DEVICES_MAX, |reader| {
            let tag = B256::new(reader.array("a tag")?);
            let nodes = reader.list("the number of nodes in a proof", PROOF_NODES_MAX, |reader| {
                reader.bytes("the size of a trie node", PROOF_NODE_BYTES_MAX).map(Bytes::copy_from_slice)
            })?;
            Ok((tag, nodes))
        })?;
        Ok(Self { erased: erased.into_iter().collect(), proofs: proofs.into_iter().collect() })
    }
}
