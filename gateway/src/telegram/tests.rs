//! Published telegrams, and some that dlms-cosem 25.1.0 made.
use super::*;
use crate::{GatewayConfig, Origin, limits::KEY_FILE_BYTES_MAX};
use alloy_primitives::{Address, keccak256};
use alloy_sol_types::SolValue;
use serde_json::json;
use std::fs;

/// OMS volume 2, annex N: a gas meter in security profiles A and B.
const MODE_5: &str = "2E4493157856341233037A2A0020255923C95AAA26D1B2E7493B013EC4A6F6D3529B520EDFF0EA6DEFC99D6D69EBF3";
const MODE_5_CRC: &str = "2E44931578563412330333637A2A0020255923C95AAA26D1B2E7493BC2AD013EC4A6F6D3529B520EDFF0EA6DEFC955B2\
    9D6D69EBF3EC8A";
const MODE_5_KEY: &str = "12345678 0102030405060708090A0B0C0D0E0F11";
const MODE_7: &str = "434493157856341233038C2075900F002C25B30A000021924D4F2FB66E017A75002007109058475F4BC91DF878B80A1B\
    0F98B629024AAC727942BFC549233C0140829B93";
const MODE_7_ADAPTER: &str = "53082448443322110337D0468E80753A63665544330A31900F002C25E00AB30A0000AF5D74DF73A600D972785634C027\
    129315330375002007109058475F4BC955CF1DF878B80A1B0F98B629024AAC7279429398BFC549233C0140829B93BAA1";
const MODE_7_WIRED: &str = "683131680803900F002C25B30A0000A08518CCB022C5FD7278563412931533037500100710D371C801D409B0D928D565\
    9759C2EC935B16";
const MODE_7_KEY: &str = "els12345678;000102030405060708090a0b0c0d0e0f # gas";
const GAS: &str = "2f2f0c1427048502046d32371f1502fd1700002f2f2f2f2f2f2f2f2f2f2f2f2f";
/// A Kamstrup Multical 21 of wmbusmeters' tests.
const ELL: &str = "2A442D2C998734761B168D2091D37CAC21E1D68CDAFFCD3DC452BD802913FF7B1706CA9E355D6C2701CC24";
const ELL_KEY: &str = "76348799 28F64A24988064A079AA2C807D6102AE";
/// The example of the DLMS Green Book, behind the header of general-glo-ciphering.
const GREEN: &str = "DB084D4D4D0000BC614E1E3001234567411312FF935A47566827C467BC7D825C3BE4A77C3FCC056B6B";
const GREEN_KEY: &str = "4D4D4D0000BC614E 000102030405060708090A0B0C0D0E0F";
const GREEN_KEYS: &str = "4D4D4D0000BC614E 000102030405060708090A0B0C0D0E0F D0D1D2D3D4D5D6D7D8D9DADBDCDDDEDF";
/// EVN's sample of a Kaifa meter: no tag, two frames of wired M-Bus.
const KAIFA: &str = "68FAFA6853FF000167DB084B464D675000000981F8200000002388D5AB4F97515AAFC6B88D2F85DAA7A0E3C0C40D0045\
    35C397C9D037AB7DBDA329107615444894A1A0DD7E85F02D496CECD3FF46AF5FB3C9229CFE8F3EE4606AB2E1F409F36A\
    AD2E50900A4396FC6C2E083F373233A69616950758BFC7D63A9E9B6E99E21B2CBC2B934772CA51FD4D69830711CAB1F8\
    CFF25F0A329337CBA51904F0CAED88D61968743C8454BA922EB00038182C22FE316D16F2A9F544D6F75D51A4E92A1C4E\
    F8AB19A2B7FEAA32D0726C0ED80229AE6C0F7621A4209251ACE2B2BC66FF0327A653BB686C756BE033C7A281F1D2A7E1\
    FA31C3983E15F8FD16CC5787E6F517166814146853FF110167419A3CFDA44BE438C96F0E38BF83D98316";
const KAIFA_KEY: &str = "4B464D6750000009 36C66639E48A8CA4D6BC8B282A793BBB";
/// By dlms-cosem: a push in two HDLC frames, and a P1 text.
const HDLC: &str = "7EA828210223102E53E6E700DB084D4D4D0000BC614E2E30000000073C2FD07802082B03D57AF656F27E7EA028210223\
    1264514B8CEF8CA4887F27B5A81C419B7B2680A01006254CE9565A91484AEEE559610D7E";
const P1: &str = "DB084D4D4D0000BC614E3830000000071C6E923B3605200FDD48D27DB7DEA39BA6B00985982812AB4A07B4833DFCD0A7\
    EA3916F258BD12B02E1B99992800B6DE2C3E2E";

const ACCOUNT: Address = Address::repeat_byte(7);

fn settings(cipher: &str) -> String {
    format!(
        "[[keys]]\ncipher = '{cipher}'\nfile = 'k'\nsource = 'mqtt://b.example/meters/*'\nregistered_by = ['{ACCOUNT}']\n"
    )
}

fn config(settings: &str, keys: &str) -> Result<GatewayConfig, String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("k"), keys).unwrap();
    fs::write(folder.path().join("gateway.toml"), settings).unwrap();
    GatewayConfig::read(&folder.path().join("gateway.toml")).map_err(|error| error.to_string())
}

fn opener(settings: &str, keys: &str) -> Opener {
    let cipher = if settings.contains("dlms") { Cipher::Dlms } else { Cipher::Wmbus };
    Opener { cipher, files: config(settings, keys).unwrap().keys }
}

fn open(cipher: &str, keys: &str, telegram: &str) -> Result<String, Unopened> {
    let opener = opener(&settings(cipher), keys);
    let raw = opener.plain(&hex::decode(telegram).unwrap());
    assert_eq!(raw, opener.plain(format!("0x{telegram}\r\n").as_bytes()));
    raw.map(hex::encode)
}

#[test]
fn mode_5_is_opened_alike_from_every_frame_and_without_what_was_appended() {
    let format_b = MODE_5.replacen("2E", "30", 1);
    let format_b = format!("{format_b}{:04X}", frame::MBUS_CRC.checksum(&hex::decode(&format_b).unwrap()));
    let appended = MODE_5.replacen("2E", "31", 1) + "011307";
    for telegram in [MODE_5, MODE_5_CRC, &format_b, &appended] {
        assert_eq!(open("wmbus", MODE_5_KEY, telegram).unwrap(), format!("2e4493157856341233037a2a000000{GAS}"));
    }
    assert!(matches!(open("wmbus", MODE_5_KEY, &MODE_5_CRC.replace("EBF3", "EBF4")), Err(Unopened::Form(_))));
    let format_b = hex!("1444AE0C7856341201078C2027780B134365877AC5");
    assert_eq!(frame::format_b(&format_b).unwrap(), format_b[..19]);
}

#[test]
fn mode_7_is_opened_from_the_meter_from_an_adapter_and_from_a_wire() {
    for telegram in [MODE_7, MODE_7_ADAPTER] {
        assert_eq!(open("wmbus", MODE_7_KEY, telegram).unwrap(), format!("2e4493157856341233037a75000000{GAS}"));
    }
    assert!(open("wmbus", MODE_7_KEY, MODE_7_WIRED).unwrap().contains("2f2f0c1427048502"));
}

#[test]
fn an_extended_link_layer_is_opened_also_behind_a_repeater() {
    let plain = "21442d2c998734761b167802ff207100041308190000441308190000615b7f616713";
    for telegram in [ELL, &ELL.replace("8D20", "8D30")] {
        assert_eq!(open("wmbus", ELL_KEY, telegram).unwrap(), plain);
    }
    // Of jMBus' tests.
    let telegram = "24442D2C692845631B168D3050209CD621B006B1140AEF4953AE5B86FAFC0B00E70705B846";
    open("wmbus", "63452869 4E5508544202058100DFEFA06B0934A5", telegram).unwrap();
}

#[test]
fn dlms_is_opened_with_and_without_a_tag_from_every_frame() {
    let tag_only = "DB084D4D4D0000BC614E1E1001234567C0010000080000010000FF020006725D910F9221D263877516";
    for telegram in [GREEN, tag_only, &format!("0001000100100029{GREEN}")] {
        assert_eq!(open("dlms", GREEN_KEYS, telegram).unwrap(), "c0010000080000010000ff0200");
    }
    assert_eq!(open("dlms", GREEN_KEY, tag_only), Err(Unopened::Plain));
    for keys in [GREEN_KEYS, GREEN_KEY] {
        assert_eq!(open("dlms", keys, HDLC).unwrap(), "0f00000001000101020309060100010700ff060000046202020f00161b");
        assert_eq!(open("dlms", keys, P1).unwrap(), hex::encode("/ABC5\r\n\r\n1-0:1.8.0(000123.456*kWh)\r\n!\r\n"));
    }
    let example = include_str!("../../../contracts/models/energy-meter/dlms-push.payload.hex");
    assert_eq!(open("dlms", KAIFA_KEY, KAIFA).unwrap(), example);
}

#[test]
fn wrong_keys_missing_keys_and_cut_telegrams_are_refused() {
    for (cipher, keys, telegram, meter) in [
        ("wmbus", MODE_5_KEY, MODE_5, "ELS12345678"),
        ("wmbus", MODE_7_KEY, MODE_7, "ELS12345678"),
        ("wmbus", ELL_KEY, ELL, "KAM76348799"),
        ("dlms", GREEN_KEYS, GREEN, "4D4D4D0000BC614E"),
        ("dlms", KAIFA_KEY, KAIFA, "4B464D6750000009"),
    ] {
        let wrong = format!("{}77{}", &keys[..20], &keys[22..]);
        assert_eq!(open(cipher, &wrong, telegram), Err(Unopened::WrongKey(meter.into())));
        assert_eq!(open(cipher, "", telegram), Err(Unopened::NoKey(meter.into())));
        let (opener, mut bytes) = (opener(&settings(cipher), keys), hex::decode(telegram).unwrap());
        while bytes.pop().is_some() {
            if let ("wmbus", [length, ..]) = (cipher, &mut bytes[..]) {
                *length -= 1;
            }
            assert!(opener.plain(&bytes).is_err(), "{}", hex::encode(&bytes));
        }
    }
}

#[test]
fn no_changed_bit_changes_the_values_of_an_authenticated_telegram() {
    // The MAC of mode 7 does not cover the link layer.
    for (cipher, keys, telegram, header) in
        [("wmbus", MODE_7_KEY, MODE_7, 10), ("dlms", GREEN_KEYS, GREEN, 0), ("dlms", GREEN_KEYS, HDLC, 0)]
    {
        let (opener, bytes) = (opener(&settings(cipher), keys), hex::decode(telegram).unwrap());
        let right = opener.plain(&bytes).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(
                opener.plain(&changed).ok().is_none_or(|plain| plain[header..] == right[header..]),
                "{cipher} {bit}"
            );
        }
    }
}

#[test]
fn plain_telegrams_and_weaker_modes_are_refused() {
    for configuration in ["0000", "0005"] {
        let plain = format!("2e4493157856341233037a2a00{configuration}{GAS}");
        assert_eq!(open("wmbus", MODE_5_KEY, &plain), Err(Unopened::Plain));
    }
    assert!(open("wmbus", MODE_5_KEY, &format!("2e4493157856341233037a2a002025{GAS}")).is_err());
    assert_eq!(open("wmbus", MODE_5_KEY, "0d44931578563412330378011307"), Err(Unopened::Plain));
    assert_eq!(open("dlms", GREEN_KEY, "0f000000010002011107"), Err(Unopened::Plain));
    let without_tag = "DB084D4D4D0000BC614E122001234567411312FF935A47566827C467BC";
    assert_eq!(open("dlms", GREEN_KEYS, without_tag), Err(Unopened::Unauthenticated));
    let without_mac = MODE_7.replacen("43", "32", 1).replace("900F002C25B30A000021924D4F2FB66E01", "");
    assert_eq!(open("wmbus", MODE_7_KEY, &without_mac), Err(Unopened::Unauthenticated));
    let strict =
        |keys, telegram: &str| opener(&(settings("wmbus") + "authenticated = true"), keys).plain(telegram.as_bytes());
    assert_eq!(strict(MODE_5_KEY, MODE_5), Err(Unopened::Unauthenticated));
    assert_eq!(strict(ELL_KEY, ELL), Err(Unopened::Unauthenticated));
    strict(MODE_7_KEY, MODE_7).unwrap();
}

#[test]
fn keys_serve_only_the_operators_things_at_the_operators_source() {
    let config = config(&settings("wmbus"), MODE_5_KEY).unwrap();
    let by = |account: Address| Some(Origin::Chain(keccak256((account, "urn:m".to_owned()).abi_encode_params())));
    let ask = |origin, cipher: &str, forms: &serde_json::Value| {
        let description = json!({"id": "urn:m", "events": {"e": {CIPHER_TERM: cipher, "forms": forms}}});
        let mut thing = Thing::parse(description.to_string().as_bytes()).unwrap();
        thing.origin = origin;
        let opener = Opener::of(&config.keys, &thing, Operation::SubscribeEvent, "e", &Input::default());
        opener.map(|opener| opener.is_some()).map_err(|failure| failure.code)
    };
    let (own, refused) = (json!([{"href": "mqtt://b.example/meters/1"}]), Err(FailureCode::NotAllowed));
    assert_eq!(ask(by(ACCOUNT), "wmbus", &own), Ok(true));
    assert_eq!(ask(Some(Origin::Operator), "wmbus", &own), Ok(true));
    assert_eq!(ask(by(Address::ZERO), "wmbus", &own), refused);
    assert_eq!(ask(None, "wmbus", &own), refused);
    assert_eq!(ask(by(ACCOUNT), "dlms", &own), refused);
    assert_eq!(ask(by(ACCOUNT), "aes", &own), Err(FailureCode::Malformed));
    for forms in [
        json!([{"href": "mqtt://c.example/meters/1"}]),
        json!([{"href": "mqtt://b.example:1884/meters/1"}]),
        json!([{"href": "mqtt://b.example/meters/1", "mqv:topic": "public"}]),
        json!([own[0], {"href": "mqtt://b.example/public"}]),
    ] {
        assert_eq!(ask(by(ACCOUNT), "wmbus", &forms), refused, "{forms}");
    }
}

#[test]
fn mistakes_name_their_place_and_no_key() {
    let (key, wmbus) = (&MODE_5_KEY[9..], settings("wmbus"));
    for line in [format!("{key} {key}"), format!("{key} 12345678"), format!("{ELL_KEY} {key}"), MODE_5_KEY.into()] {
        let error = config(&wmbus, &format!("{MODE_5_KEY}\n\n{line}")).unwrap_err();
        assert!(error.starts_with("keys[0].file: k, line 3: ") && !error.contains(key), "{error}");
    }
    for (from, to, field) in [
        ("/*", "/+", "source"),
        ("/*", "/**/a", "source"),
        ("'k'", "'x'", "file"),
        (&format!("'{ACCOUNT}'"), "", "registered_by"),
    ] {
        assert!(config(&wmbus.replace(from, to), "").unwrap_err().starts_with(&format!("keys[0].{field}")), "{to}");
    }
    assert!(config(&(settings("dlms") + "authenticated = true"), GREEN_KEY).is_err());
}

#[test]
fn a_key_file_is_taken_at_its_limit_and_refused_one_past_it() {
    let mut keys: String = (0..10_000).map(|meter| format!("{meter:08} {meter:032}\n")).collect();
    keys += &"#".repeat(KEY_FILE_BYTES_MAX as usize - keys.len());
    let shown = format!("{:?}", config(&settings("wmbus"), &keys).unwrap().keys);
    assert_eq!(shown, "[KeyFile(10000 meters at mqtt://b.example:1883/meters/*)]");
    assert!(config(&settings("wmbus"), &(keys + "#")).unwrap_err().contains("16 MiB"));
}
