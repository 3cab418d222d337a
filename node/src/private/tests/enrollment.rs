//! Tests which devices an owner's node lets into a fleet.
use super::network::{Network, OWNER};
use crate::private::admission::WAITING_MAX;
use pervade_contracts::IPrivateStreams::updateDefinitionCall;
use pervade_private_streams::Enrollment;
use pervade_rpc::PrivateStreams;

#[test]
fn admits_enrolled_devices_and_others_up_to_the_limit_and_lists_the_rest() {
    let mut network = Network::new();
    network
        .definition
        .set_enrollment(&Enrollment { devices: ["van".into()].into(), limit: 2, prefix: "t".into() })
        .unwrap();
    network.send(OWNER, &updateDefinitionCall { stream: network.stream, definitionHash: network.definition.hash() });
    let owner = network.with_definition(network.node(OWNER, 0));
    let refused = |ids: &[&str]| {
        let readings = Vec::from_iter(ids.iter().map(|id| (*id, 0)));
        owner.service.submit(&network.submission(&owner, &readings)).unwrap().not_enrolled
    };
    network.commit(&owner, &[("t1", 0), ("van", 0)]);
    assert_eq!(refused(&["x", "t1", "t3", "van", "t2", "t3"]), ["t2", "x"]);
    assert_eq!(owner.service.store.staged(network.stream), []);
    network.commit_unseen(&owner, &[("t3", 0)]);
    for admitted in [1, 2] {
        assert_eq!(refused(&["t2", "t3"]), ["t2"]);
        let status = owner.service.status().unwrap().streams.remove(0);
        assert_eq!((status.admitted, status.waiting.join(" ").as_str()), (admitted, "t2 x"));
        network.sync(&owner, &[]);
    }
    let flood = Vec::from_iter((1..WAITING_MAX).map(|number| format!("x{number}")));
    assert_eq!(refused(&Vec::from_iter(flood.iter().map(String::as_str))).len(), flood.len());
    assert_eq!(owner.service.status().unwrap().streams[0].waiting.len(), WAITING_MAX);
}
