use super::*;
use std::{net::IpAddr, pin::Pin};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[test]
fn a_trouble_is_told_once_until_it_is_another_or_lasts() {
    let (mut trouble, start) = (Trouble::default(), Instant::now());
    assert!(trouble.is_new("refused", start));
    assert!(!trouble.is_new("refused", start + SAME_TROUBLE_AGAIN - Duration::from_millis(1)));
    assert!(trouble.is_new("refused", start + SAME_TROUBLE_AGAIN));
    assert!(trouble.is_new("unreachable", start));
    assert!(trouble.is_new("refused", start));
}

/// A node that never answers.
struct Silent;

#[async_trait::async_trait]
impl crate::service::NodeRpc for Silent {
    async fn call(
        &self,
        method: &'static str,
        _: serde_json::Value,
    ) -> Result<Box<serde_json::value::RawValue>, GatewayError> {
        match method {
            "eth_chainId" => Ok(serde_json::value::to_raw_value("0x1").unwrap()),
            _ => std::future::pending().await,
        }
    }

    async fn news(&self) {}
}

fn followers() -> (Followers, FollowerEvents) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("gateway.toml");
    std::fs::write(&file, "").unwrap();
    let bindings = Bindings::new(crate::GatewayConfig::read(&file).unwrap(), crate::SystemResolver).unwrap();
    Followers::new(Address::repeat_byte(1), Arc::new(bindings), StatusBoard::default())
}

#[tokio::test]
async fn a_new_search_ends_the_one_before() {
    let chain = Chain::open(Arc::new(Silent)).await.unwrap();
    let (mut followers, _events) = followers();
    followers.look_for_all(chain.clone());
    let first = followers.search.clone().unwrap();
    tokio::task::yield_now().await;
    assert!(!first.is_finished());
    followers.look_for_all(chain);
    while !first.is_finished() {
        tokio::task::yield_now().await;
    }
    assert!(!followers.search.unwrap().is_finished());
}

#[tokio::test]
async fn what_there_was_no_room_for_is_followed_when_there_is() {
    let (mut followers, _events) = followers();
    let registered = |events: usize| {
        let form = r#"{"forms": [{"href": "mqtt://broker.test/door"}]}"#;
        let events: Vec<String> = (0..events).map(|number| format!(r#""e{number}": {form}"#)).collect();
        let description = format!(
            r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "events": {{{}}}}}"#,
            events.join(", ")
        );
        Some(RegisteredThing { description, gateways: vec![Address::repeat_byte(1)], ..Default::default() })
    };
    let [second, third] = [1, 2].map(B256::repeat_byte);
    let first = |number: usize| B256::left_padding_from(&number.to_be_bytes());
    (1..FOLLOWED_MAX).for_each(|number| followers.set(first(number), registered(1)));
    followers.set(second, registered(2));
    followers.set(third, registered(1));
    let tasks = |followers: &Followers, id: B256| followers.things[&id].tasks.len();
    assert_eq!((tasks(&followers, second), tasks(&followers, third)), (1, 0));
    followers.set(second, registered(2));
    assert_eq!(followers.len(), FOLLOWED_MAX);
    followers.set(first(1), None);
    assert_eq!((tasks(&followers, second), tasks(&followers, third)), (2, 0));
    followers.set(first(2), None);
    assert_eq!((tasks(&followers, second), tasks(&followers, third)), (2, 1));
    followers.set(second, registered(2));
    assert_eq!(followers.len(), FOLLOWED_MAX, "nothing is followed twice");
}

#[tokio::test]
async fn a_question_that_fails_in_passing_is_asked_again() {
    let asked = std::cell::Cell::new(0);
    let answered_at = |number: usize| {
        asked.set(asked.get() + 1);
        let busy = || GatewayError::Node { method: "pervade_getThing", reason: "busy".to_owned() };
        std::future::ready(if asked.get() >= number { Ok(()) } else { Err(busy()) })
    };
    let pauses = [Duration::from_millis(1); 2];
    assert!(patiently(&pauses, || answered_at(3)).await.is_ok());
    asked.set(0);
    assert!(patiently(&pauses, || answered_at(4)).await.is_err());
    assert_eq!(asked.get(), 3, "others wait");
}

#[tokio::test]
async fn what_a_broker_does_is_tried_again_and_what_the_operator_forbids_is_not() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let board = StatusBoard::default();
    let (asked, mut looked) = mpsc::unbounded_channel();
    let thing = |host: &str| {
        format!(
            r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": "urn:t", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}},
                "events": {{"e": {{"forms": [{{"href": "mqtt://{host}:{port}/door"}}]}}}}}}"#
        )
    };
    let way = |rule: &str| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("gateway.toml");
        std::fs::write(&file, format!("{rule}[[alias]]\nhost = 'broker.test'\naddress = '127.0.0.1'\n")).unwrap();
        let config = crate::GatewayConfig::read(&file).unwrap();
        Way {
            feed: Arc::new(Feed { affordance: "e".into(), ..Feed::default() }),
            mapping: B256::ZERO,
            thing: Thing::parse(thing("broker.test").as_bytes()).unwrap(),
            operation: Operation::SubscribeEvent,
            gateway: "g".to_owned(),
            bindings: Arc::new(Bindings::new(config, Elsewhere(asked.clone())).unwrap()),
            arrivals: mpsc::channel(1).0,
            pause: Duration::from_millis(1),
            status: board.clone(),
        }
    };
    // Nothing is allowed: it ends.
    way("").follow().await;
    assert!(board.get().unheard[0].reason.contains("allow list"));
    let allowed = format!("[[allow]]\nscheme = 'mqtt'\nhost = 'broker.test'\nport = {port}\npath = '/**'\n");
    let following = tokio::spawn(way(&allowed).follow());
    // Of MQTT 5: "not authorized", then a welcome and a packet that is none; each twice, and once more to see it tried again.
    const REFUSAL: &[u8] = &[0x20, 3, 0, 0x87, 0];
    const NONSENSE: &[u8] = &[0x20, 3, 0, 0, 0, 0x00, 0];
    for answer in [REFUSAL, REFUSAL, NONSENSE, NONSENSE, REFUSAL] {
        let (mut broker, _) = listener.accept().await.unwrap();
        let _ = broker.read(&mut [0; 256]).await.unwrap();
        broker.write_all(answer).await.unwrap();
    }
    following.abort();
    // An address that is forbidden now may be another tomorrow.
    let mut elsewhere = way(&allowed.replace("broker.test", "elsewhere.test"));
    elsewhere.thing = Thing::parse(thing("elsewhere.test").as_bytes()).unwrap();
    let following = tokio::spawn(elsewhere.follow());
    for _ in 0..2 {
        looked.recv().await.unwrap();
    }
    following.abort();
}

/// Names lead to a network at home, and who looks is told.
struct Elsewhere(mpsc::UnboundedSender<String>);

impl crate::Resolve for Elsewhere {
    fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>> {
        self.0.send(name).unwrap();
        Box::pin(async { Ok(vec![IpAddr::from([192, 168, 1, 1])]) })
    }
}
