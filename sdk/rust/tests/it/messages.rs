//! Checks signed messages against `sdk/vectors/messages.jsonl`. All SDKs use that file, so they all sign identically.
use alloy_primitives::{Address, B256};
use pervade_client::{
    Device, DeviceRequest, Ed25519Key, Key, MessageNumber, P256Key, Secp256k1Key, SignatureFormat, SigningDomain,
    contracts::IThings::Operation, message_json,
};
use std::{env, fs, path::Path};

const SECRET: B256 = B256::repeat_byte(7);
const ID: &str = "urn:example:device:7";
const CHAIN_ID: u64 = 1337;
const GENESIS_HASH: B256 = B256::repeat_byte(0x11);
const DOMAIN: SigningDomain = SigningDomain { chain_id: CHAIN_ID, genesis_hash: GENESIS_HASH };
const OWNER: Address = Address::repeat_byte(0x22);
const CHALLENGE: B256 = B256::repeat_byte(0x33);
const OBSERVED_AT_MS: u64 = 1_700_000_000_000;

fn line(name: &str, key: &dyn Key) -> String {
    let [message, cose] = [SignatureFormat::Raw, SignatureFormat::Cose].map(|format| {
        let device = Device::new(OWNER, ID, key, DOMAIN).with_format(format);
        message_json(
            &device.message(MessageNumber { generation: 1, sequence: 5 }, OBSERVED_AT_MS, B256::ZERO, b"21.5").unwrap(),
        )
    });
    let request = DeviceRequest {
        operation: Operation::InvokeAction,
        affordance: "open",
        input: br#"{"data":5}"#,
        challenge: CHALLENGE,
    };
    let signature = Device::new(OWNER, ID, key, DOMAIN).sign_response(request, 0, b"ok", OBSERVED_AT_MS).unwrap();
    let response = format!(
        r#""request":{{"operation":"invoke","affordance":"open","input":"{{\"data\":5}}","challenge":"{CHALLENGE}"}},"response":{{"result":"0x6f6b","observedAtMs":{OBSERVED_AT_MS},"signature":"{signature}"}}"#
    );
    let public_key = key.public_key();
    format!(
        r#"{{"keyType":"{name}","key":"{SECRET}","publicKey":"{public_key}","owner":"{OWNER}","id":"{ID}","chainId":{CHAIN_ID},"genesisHash":"{GENESIS_HASH}","generation":1,"message":{message},"cose":{cose},{response}}}"#
    ) + "\n"
}

#[test]
fn signed_messages_match_shared_vectors() {
    let expected = [
        line("secp256k1", &Secp256k1Key::new(&SECRET).unwrap()),
        line("p256", &P256Key::new(&SECRET).unwrap()),
        line("ed25519", &Ed25519Key::new(&SECRET)),
    ];
    let expected = expected.concat();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../vectors/messages.jsonl");
    if env::var_os("PERVADE_WRITE_VECTORS").is_some() {
        fs::write(&path, &expected).unwrap();
    }
    let found = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(found, expected, "{} is out of date; regenerate it with PERVADE_WRITE_VECTORS=1", path.display());
}
