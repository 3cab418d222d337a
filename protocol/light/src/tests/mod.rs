//! Tests for validator sets and proposer selection. Certificates and light client steps are tested in
//! `pervade-consensus`, which can sign them.
mod proposers;

use crate::{ValidatorConfig, ValidatorSet};
use alloy_primitives::{Address, Bytes, keccak256};
use k256::{SecretKey, elliptic_curve::sec1::ToEncodedPoint};
use std::vec::Vec;

fn members(powers: &[u64]) -> Vec<ValidatorConfig> {
    let member = |(index, power): (u64, &u64)| {
        let key = SecretKey::from_slice(keccak256(index.to_be_bytes()).as_slice()).unwrap().public_key();
        ValidatorConfig {
            account: Address::repeat_byte(index as u8 + 1),
            public_key: Bytes::copy_from_slice(key.to_encoded_point(true).as_bytes()),
            power: *power,
        }
    };
    (0..).zip(powers).map(member).collect()
}

fn set(powers: &[u64]) -> ValidatorSet {
    ValidatorSet::new(&members(powers)).unwrap()
}
