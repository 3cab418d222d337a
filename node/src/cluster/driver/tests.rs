use super::*;

#[test]
fn bounded_insert_evicts_oldest_entry() {
    let mut map = BTreeMap::new();
    for id in 0..4 {
        bounded_insert(&mut map, 4, id, ());
    }
    assert_eq!(map.len(), 4);
    bounded_insert(&mut map, 4, 4, ());
    assert_eq!(map.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 4]);
}

#[test]
fn finds_earliest_certificate_among_peers_with_block() {
    let head = |number, earliest| PeerHead { number, earliest, ..PeerHead::default() };
    assert_eq!(earliest_certificate([head(5, 1)].iter(), 6), None, "no peer has the block");
    assert_eq!(
        earliest_certificate([head(5, 1), head(9, 8)].iter(), 6),
        Some(8),
        "the only peer with the block lacks its certificate"
    );
    assert_eq!(earliest_certificate([head(9, 8), head(7, 6)].iter(), 6), Some(6));
}

#[test]
fn peer_id_conversion_round_trips() {
    let peer: PeerId = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5".parse().unwrap();
    assert_eq!(to_network_id(&to_consensus_id(&peer)), Some(peer));
    assert_eq!(to_network_id(&ConsensusPeerId::new("invalid")), None);
}
