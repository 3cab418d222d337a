//! Tests that an answer names a damaged file of the private store, and does not go without it.
use super::{Fixture, OTHER_KEY, OWNER};
use serde_json::json;
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn damaged_definition_is_named_instead_of_counting_as_absent() {
    let mut fixture = Fixture::start(OWNER).await;
    let explain = json!([{"thing": fixture.stream}]);
    let settings = json!([fixture.stream]);
    let name = format!("{:x}", fixture.definition.hash());

    // The fixture's service refuses every definition, as a node does for the streams of other members.
    fixture.node.call("pervade_explain", explain.clone()).await;
    let (_, refusal) = fixture.node.error("pervade_getThingSettings", settings.clone()).await;
    assert!(refusal.contains("not a reader"), "{refusal}");

    let file = fixture.directory.path().join("owner/definitions").join(&name);
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).unwrap();
    for (method, params) in [("pervade_explain", explain.clone()), ("pervade_getThingSettings", settings)] {
        let (_, message) = fixture.node.error(method, params).await;
        assert!(message.contains(&name), "{method}: {message}");
    }

    // A client without the role never needs the file.
    fixture.use_key(OTHER_KEY);
    fixture.node.call("pervade_explain", explain).await;
}
