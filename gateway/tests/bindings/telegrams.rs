//! Enciphered telegrams through mosquitto.
use crate::{
    mosquitto::{Broker, device},
    world::{Names, alias, allow, bindings_in, follow, message, patiently, read, write},
};
use alloy_primitives::{Address, hex};
use pervade_gateway::{CIPHER_TERM, FailureCode, Origin, Thing};
use rumqttc::v5::mqttbytes::QoS;
use serde_json::json;
use std::time::Duration;

/// A Kamstrup Multical 21 of wmbusmeters' tests.
const TELEGRAM: &str = "2A442D2C998734761B168D2091D37CAC21E1D68CDAFFCD3DC452BD802913FF7B1706CA9E355D6C2701CC24";
const PLAIN: &[u8] = &hex!("21442d2c998734761b167802ff207100041308190000441308190000615b7f616713");

#[tokio::test]
async fn telegrams_are_opened_and_refused_ones_do_not_end_the_connection() {
    let (broker, folder) = (Broker::new("allow_anonymous true"), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("keys"), "76348799 28F64A24988064A079AA2C807D6102AE").unwrap();
    let source = format!("mqtt://b.example:{}/meter", broker.port);
    let keys = format!(
        "[[keys]]\ncipher = 'wmbus'\nfile = 'keys'\nsource = '{source}'\nregistered_by = ['{}']",
        Address::ZERO
    );
    let config = alias("b.example", "127.0.0.1") + &allow("mqtt", "b.example", broker.port) + &keys;
    let gateway = bindings_in(folder.path(), &config, Names::none());
    let affordance =
        json!({CIPHER_TERM: "wmbus", "forms": [{"href": source, "contentType": "text/plain", "mqv:retain": true}]});
    let description = json!({"properties": {"p": affordance}, "events": {"e": affordance}});
    let stranger = Thing::parse(description.to_string().as_bytes()).unwrap();
    let meter = stranger.clone().with_origin(Origin::Operator);

    patiently(|| async { write(&gateway, &meter, &format!("{TELEGRAM:?}")).await }).await.unwrap();
    assert_eq!(read(&gateway, &meter).await.unwrap().body, PLAIN);
    assert_eq!(read(&gateway, &stranger).await.unwrap_err().code, FailureCode::NotAllowed);

    let mut events = follow(&gateway, &meter).await;
    message(&mut events).await.receipt.accept();
    let receiver = device(broker.port).await;
    let mut send = async |body: Vec<u8>| {
        receiver.publish("meter", QoS::AtLeastOnce, false, body).await.unwrap();
        tokio::time::timeout(Duration::from_secs(60), events.next()).await.unwrap().unwrap()
    };
    // A message that was given back would end the connection, and the stream would tell of that next.
    let neighbours = TELEGRAM.replace("9987", "0087").into_bytes();
    for (body, reason) in [(PLAIN.to_vec(), "not enciphered"), (neighbours, "KAM76348700 has no key")] {
        let failure = send(body).await.unwrap_err();
        assert!(failure.is_unopened() && failure.reason.contains(reason), "{failure}");
    }
    assert_eq!(send(hex::decode(TELEGRAM).unwrap()).await.unwrap().body, PLAIN);
}
