//! Tests of the AMQP 0-9-1 binding against RabbitMQ. The broker starts slowly, so each test covers many cases.
use crate::{
    fixtures::{
        MockResolver, QUICK, SERVES, TcpProxy, alias, allow, bindings, bindings_in, invoke, message, message_with_body,
        read, subscribe, thing, with_retries, write,
    },
    servers::{free_port, start, tls, trusting},
};
use futures_util::StreamExt;
use lapin::{
    BasicProperties, Channel, Connection, ConnectionProperties, ExchangeKind,
    options::{BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, ExchangeDeclareOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use pervade_bindings::{
    Bindings, FailureCode, InboundMessage, MessageId, Operation, Resumption, StreamPosition, Subscription, Thing,
    limits::{KEPT_BYTES_MAX, UNSETTLED_BYTES_MAX, UPLINK_BYTES_MAX},
};
use pervade_testkit::Process;
use std::{fs, process::Command, time::Duration};
use tempfile::TempDir;
use tokio::time::timeout;

const HOST: &str = "broker.example";

/// A RabbitMQ broker with persistent queues and its own Erlang port mapper (epmd).
pub struct Broker {
    directory: TempDir,
    pub port: u16,
    tls_port: u16,
    epmd_port: u16,
    server: Option<Process>,
}

impl Broker {
    fn start() -> Self {
        Self::with("", "")
    }

    pub fn with(plugin: &str, settings: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let port = free_port();
        let tls_port = free_port();
        let epmd_port = free_port();
        let config = format!(
            "listeners.tcp.1 = 127.0.0.1:{port}\nlisteners.ssl.1 = 127.0.0.1:{tls_port}\nloopback_users = none\n\
             default_user = pervade\ndefault_pass = s3cret\nssl_options.cacertfile = {}\nssl_options.certfile = {}\n\
             ssl_options.keyfile = {}\nssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true\n",
            tls("ca.pem").display(),
            tls("server.pem").display(),
            tls("server.key").display()
        );
        fs::write(directory.path().join("rabbitmq.conf"), config + settings).unwrap();
        fs::write(directory.path().join("enabled_plugins"), format!("[{plugin}].")).unwrap();
        let mut broker = Self { directory, port, tls_port, epmd_port, server: None };
        broker.launch();
        broker
    }

    fn launch(&mut self) {
        let directory = self.directory.path().display().to_string();
        let environment = [
            ("HOME", directory.clone()),
            ("RABBITMQ_NODENAME", format!("pervade-{}@localhost", self.port)),
            ("RABBITMQ_DIST_PORT", free_port().to_string()),
            ("ERL_EPMD_PORT", self.epmd_port.to_string()),
            ("ERL_EPMD_ADDRESS", "127.0.0.1".to_owned()),
            ("RABBITMQ_CONFIG_FILE", format!("{directory}/rabbitmq.conf")),
            ("RABBITMQ_CONF_ENV_FILE", "/dev/null".to_owned()),
            ("RABBITMQ_ENABLED_PLUGINS_FILE", format!("{directory}/enabled_plugins")),
            ("RABBITMQ_MNESIA_BASE", format!("{directory}/data")),
            ("RABBITMQ_LOG_BASE", format!("{directory}/log")),
            // This makes the script exec the broker, so there is only one process to stop.
            ("RUNNING_UNDER_SYSTEMD", "true".to_owned()),
        ];
        // A start takes about 10 s of processor time, and over a minute on a busy machine.
        self.server
            .insert(start("/usr/lib/rabbitmq/bin/rabbitmq-server", &[], &environment))
            .wait_for_port(self.port)
            .unwrap();
    }

    /// Kills the broker to simulate a power loss.
    fn kill(&mut self) {
        self.server.take().unwrap().kill().unwrap();
    }

    pub async fn device(&self) -> Channel {
        let uri = format!("amqp://pervade:s3cret@127.0.0.1:{}/%2f", self.port);
        let connection = Connection::connect(&uri, ConnectionProperties::default()).await.unwrap();
        let channel = connection.create_channel().await.unwrap();
        // Keep the device's connection open until the test ends.
        std::mem::drop(tokio::spawn(async move {
            let _connection = connection;
            std::future::pending::<()>().await;
        }));
        channel
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.server = None;
        // epmd outlives the broker and must be stopped separately.
        let _ = Command::new("epmd").args(["-port", &self.epmd_port.to_string(), "-kill"]).output();
    }
}

pub fn gateway(port: u16, more: &str, password: &str) -> Bindings {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("password"), password).unwrap();
    let config = more.to_owned()
        + &alias(HOST, "127.0.0.1")
        + &allow("amqp", HOST, port)
        + &format!(
            "[[credential]]\n{SERVES}host = '{HOST}'\nport = {port}\nkind = 'basic'\nuser = 'pervade'\nsecret = 'password'\n"
        );
    bindings_in(directory.path(), &config, MockResolver::none())
}

pub fn queue(port: u16, name: &str, members: &str) -> Thing {
    thing(&format!("amqp://{HOST}:{port}/"), &format!(r#", "security": "basic", "amqv:queue": "{name}"{members}"#))
}

fn exchange(port: u16, name: &str, key: &str) -> Thing {
    let members = format!(r#", "security": "basic", "amqv:exchange": "{name}", "amqv:routingKey": "{key}""#);
    thing(&format!("amqp://{HOST}:{port}/"), &members)
}

const REPLY: &str = r#", "amqv:reply": true"#;

/// Starts a device that replies to each message in its queue with `bytes` bytes.
async fn spawn_responder(channel: Channel, queue: &str, bytes: usize) {
    let options = QueueDeclareOptions::durable();
    channel.queue_declare(queue.into(), options, FieldTable::default()).await.unwrap();
    let options = BasicConsumeOptions::default();
    let mut requests = channel.basic_consume(queue.into(), "".into(), options, FieldTable::default()).await.unwrap();
    tokio::spawn(async move {
        while let Some(Ok(request)) = requests.next().await {
            let received = &request.properties;
            assert_eq!(received.message_id(), received.correlation_id());
            assert_eq!(received.message_id().as_ref().unwrap().as_str(), "ab".repeat(32));
            let reply_to = received.reply_to().clone().unwrap();
            let kind = received.kind().clone().unwrap();
            let mine = received.correlation_id().clone().unwrap();
            for (correlation, body) in [("other".into(), vec![b'o'; 3]), (mine, vec![b'a'; bytes])] {
                let properties =
                    BasicProperties::default().with_correlation_id(correlation).with_content_type(kind.clone());
                let options = BasicPublishOptions::default();
                channel.basic_publish("".into(), reply_to.clone(), options, &body, properties).await.unwrap();
            }
            request.acker.ack(BasicAckOptions::default()).await.unwrap();
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_handles_commands_replies_and_authentication() {
    let broker = Broker::start();
    let port = broker.port;
    let gateway_of = |more, password| gateway(port, more, password);
    let gateway = gateway_of("", "s3cret");
    // A command for an offline device creates its queue, which keeps the message.
    let door = queue(port, "door", "");
    with_retries(|| async { invoke(&gateway, &door, r#"{"data": {"open": true}}"#).await }).await.unwrap();
    let device = broker.device().await;
    let options = BasicConsumeOptions::default();
    let mut commands = device.basic_consume("door".into(), "".into(), options, FieldTable::default()).await.unwrap();
    let command = commands.next().await.unwrap().unwrap();
    assert_eq!(command.data, br#"{"open":true}"#);
    assert_eq!(command.properties.message_id().as_ref().unwrap().as_str(), "ab".repeat(32));
    assert_eq!(command.properties.kind().as_ref().unwrap().as_str(), "invokeaction");
    assert_eq!(*command.properties.delivery_mode(), Some(2));
    command.acker.ack(BasicAckOptions::default()).await.unwrap();

    // Test replies at the size limit, one byte past it and far past it.
    spawn_responder(broker.device().await, "pump", 256 * 1024).await;
    let response = read(&gateway, &queue(port, "pump", "")).await.unwrap();
    assert_eq!((response.body.len(), response.content_type.as_deref()), (256 * 1024, Some("readproperty")));
    let response = invoke(&gateway, &queue(port, "pump", REPLY), "{}").await.unwrap();
    assert_eq!(response.content_type.as_deref(), Some("invokeaction"));
    for (name, bytes) in [("one-past", 256 * 1024 + 1), ("far-past", 8 << 20)] {
        spawn_responder(broker.device().await, name, bytes).await;
        let failure = read(&gateway, &queue(port, name, "")).await.unwrap_err();
        assert_eq!(failure.code, FailureCode::TooLarge, "{name}: {failure}");
    }

    // Test a missing reply, an unroutable message, and a missing exchange and virtual host.
    let quick = gateway_of(QUICK, "s3cret");
    let failure = loop {
        // A slow machine may fail to connect within the short timeout.
        match read(&quick, &queue(port, "silent", "")).await.unwrap_err() {
            failure if failure.code == FailureCode::Unreachable => {}
            failure => break failure,
        }
    };
    assert_eq!(failure.code, FailureCode::Timeout, "{failure}");
    let options = ExchangeDeclareOptions { durable: true, ..Default::default() };
    device.exchange_declare("events".into(), ExchangeKind::Topic, options, FieldTable::default()).await.unwrap();
    let failure = invoke(&gateway, &exchange(port, "events", "unused"), "{}").await.unwrap_err();
    assert_eq!((failure.code, failure.transient), (FailureCode::Unreachable, true), "{failure}");
    let failure = invoke(&gateway, &exchange(port, "missing", "k"), "{}").await.unwrap_err();
    assert_eq!(failure.code, FailureCode::RejectedByThing, "{failure}");
    let vhost = thing(&format!("amqp://{HOST}:{port}/elsewhere/door"), r#", "security": "basic""#);
    let failure = read(&gateway, &vhost).await.unwrap_err();
    assert_eq!(failure.code, FailureCode::RejectedByThing, "{failure}");

    // Test wrong and missing credentials.
    let failure = read(&gateway_of("", "guess"), &door).await.unwrap_err();
    assert_eq!((failure.code, failure.transient), (FailureCode::RejectedByThing, false), "{failure}");
    assert!(!failure.reason.contains("guess"));
    let bearer = thing(&format!("amqp://{HOST}:{port}/"), r#", "security": "bearer", "amqv:queue": "door""#);
    assert_eq!(read(&gateway, &bearer).await.unwrap_err().code, FailureCode::NotAllowed);
    let none = thing(&format!("amqp://{HOST}:{port}/"), r#", "amqv:queue": "door""#);
    assert_eq!(
        read(&gateway, &none).await.unwrap_err().code,
        FailureCode::RejectedByThing,
        "the guest user does not exist"
    );

    // Test mutual TLS. The password is still required.
    let over_tls = |host: &str, config: String| {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("password"), "s3cret").unwrap();
        let config = config
            + &alias(host, "127.0.0.1")
            + &allow("amqps", host, broker.tls_port)
            + &format!("[[credential]]\n{SERVES}host = '{host}'\nport = {}\nkind = 'basic'\n", broker.tls_port)
            + "user = 'pervade'\nsecret = 'password'\n";
        let thing = thing(
            &format!("amqps://{host}:{}/", broker.tls_port),
            r#", "security": "basic", "amqv:queue": "pump", "amqv:reply": true"#,
        );
        let gateway = bindings_in(directory.path(), &config, MockResolver::none());
        async move { invoke(&gateway, &thing, "{}").await.map_err(|failure| failure.code) }
    };
    assert_eq!(over_tls(HOST, trusting(HOST, broker.tls_port, Some("client"))).await.unwrap().body.len(), 256 * 1024);
    for (host, config) in [
        (HOST, trusting(HOST, broker.tls_port, None)),
        (HOST, trusting(HOST, broker.tls_port, Some("untrusted"))),
        (HOST, String::new()),
        ("other.example", trusting("other.example", broker.tls_port, Some("client"))),
    ] {
        assert_eq!(over_tls(host, config).await.unwrap_err(), FailureCode::Unreachable, "{host}");
    }
    let listed = bindings(&(alias(HOST, "127.0.0.1") + &allow("amqps", HOST, port)), MockResolver::none());
    assert_eq!(read(&listed, &door).await.unwrap_err().code, FailureCode::NotAllowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_redelivers_messages_until_accepted() {
    let mut broker = Broker::start();
    let device = gateway(broker.port, "", "s3cret");
    let door = queue(broker.port, "opened", "");
    with_retries(|| async { invoke(&device, &door, r#"{"data": 1}"#).await }).await.unwrap();
    let proxy = TcpProxy::to(broker.port).await;
    let remote = gateway(proxy.port, "", "s3cret");
    let via_proxy = queue(proxy.port, "opened", "");
    let send = async |data: &str| {
        let input = format!(r#"{{"data": {data}}}"#);
        with_retries(|| async { invoke(&device, &door, &input).await }).await.unwrap();
    };
    let mut events = subscribe(&remote, &via_proxy).await;
    let first = message(&mut events).await;
    assert_eq!((&first.body[..], first.content_type.as_deref()), (&b"1"[..], Some("application/json")));
    first.ack_handle.accept();

    // If the connection is cut before the acknowledgment, the message is redelivered.
    send("2").await;
    let second = message(&mut events).await;
    proxy.cut();
    let again = message(&mut events).await;
    assert_eq!((&second.body[..], &again.body[..]), (&b"2"[..], &b"2"[..]));
    again.ack_handle.accept();
    second.ack_handle.accept();

    // Messages survive while the gateway is offline and the broker crashes.
    send("3").await;
    let third = message(&mut events).await;
    assert_eq!(third.body[..], *b"3");
    drop(events);
    drop(third);
    send("4").await;
    broker.kill();
    broker.launch();
    let mut events = subscribe(&remote, &via_proxy).await;
    for expected in ["3", "4"] {
        message_with_body(&mut events, expected).await.ack_handle.accept();
    }

    // A released message is redelivered.
    send("5").await;
    drop(message(&mut events).await);
    let fifth = message(&mut events).await;
    assert_eq!(fifth.body[..], *b"5");
    fifth.ack_handle.accept();

    // An oversized message is reported and dead-lettered, if the queue has a dead-letter exchange.
    send(&format!("\"{}\"", "a".repeat(8_000))).await;
    message(&mut events).await.ack_handle.accept();
    let channel = broker.device().await;
    let options = BasicPublishOptions::default();
    let large = vec![b'a'; 1024 * 1024 + 1];
    channel.basic_publish("".into(), "opened".into(), options, &large, BasicProperties::default()).await.unwrap();
    let failure = events.next().await.unwrap().unwrap_err();
    assert_eq!((failure.code, failure.transient), (FailureCode::TooLarge, true), "{failure}");
    send("6").await;
    message(&mut events).await.ack_handle.accept();

    // Exceed the limit on unsettled bytes. Delivery pauses and resumes as messages are settled.
    let largest = vec![b'a'; UPLINK_BYTES_MAX];
    let publish = async |bytes: &[u8]| {
        let properties = BasicProperties::default();
        channel.basic_publish("".into(), "opened".into(), options, bytes, properties).await.unwrap();
    };
    let total = 2 * UNSETTLED_BYTES_MAX / UPLINK_BYTES_MAX;
    for _ in 0..total {
        publish(&largest).await;
    }
    let mut unsettled = Vec::new();
    // A timeout is the only sign that delivery has paused.
    while let Ok(message) = timeout(Duration::from_secs(2), message(&mut events)).await {
        unsettled.push(message);
    }
    let bytes = unsettled.len() * UPLINK_BYTES_MAX;
    assert!((UNSETTLED_BYTES_MAX / 2..=UNSETTLED_BYTES_MAX).contains(&bytes), "{bytes} bytes are unsettled");
    let mut taken = unsettled.len();
    unsettled.into_iter().for_each(|message| message.ack_handle.accept());
    while taken < total {
        message(&mut events).await.ack_handle.accept();
        taken += 1;
    }

    // A message that is too large to keep is reported once, and does not hold up the next one.
    for bytes in [KEPT_BYTES_MAX, KEPT_BYTES_MAX + 1, KEPT_BYTES_MAX * 3 / 2] {
        publish(&vec![b'a'; bytes]).await;
        publish(b"7".as_slice()).await;
        let failure = events.next().await.unwrap().unwrap_err();
        assert_eq!((failure.code, failure.transient), (FailureCode::TooLarge, true), "{failure}");
        assert_eq!(failure.reason.contains(&KEPT_BYTES_MAX.to_string()), bytes > KEPT_BYTES_MAX, "{failure}");
        let next = events.next().await.unwrap().unwrap();
        assert_eq!(next.body[..], *b"7");
        next.ack_handle.accept();
    }

    // A subscription to an exchange uses the gateway's own queue, which keeps messages while the gateway is offline.
    let options = ExchangeDeclareOptions { durable: true, ..Default::default() };
    channel.exchange_declare("plant".into(), ExchangeKind::Topic, options, FieldTable::default()).await.unwrap();
    let plant = exchange(broker.port, "plant", "door.7");
    let mut seven = subscribe(&device, &plant).await;
    with_retries(|| async { invoke(&device, &plant, r#"{"data": "a"}"#).await }).await.unwrap();
    message(&mut seven).await.ack_handle.accept();
    drop(seven);
    invoke(&device, &plant, r#"{"data": "b"}"#).await.unwrap();
    let mut seven = subscribe(&device, &plant).await;
    message_with_body(&mut seven, r#""b""#).await.ack_handle.accept();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_numbers_redeliveries_until_the_broker_restarts() {
    let mut broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let up = queue(broker.port, "up", "");
    let heartbeat = exchange(broker.port, "amq.topic", "heartbeat");
    with_retries(|| invoke(&gateway, &up, "{}")).await.unwrap();
    let position = |message: &InboundMessage| match message.identity.id {
        MessageId::Queued { position, .. } => position,
        other => panic!("{other:?}"),
    };
    let mut events = subscribe(&gateway, &heartbeat).await;
    let mut held = Vec::new();
    for _ in 0..3 {
        with_retries(|| invoke(&gateway, &heartbeat, "{}")).await.unwrap();
        held.push(message(&mut events).await);
    }
    let positions: Vec<_> = held.iter().map(|message| position(message).unwrap()).collect();
    assert!(positions.iter().map(|position| position.number).eq(1..=3));
    held.remove(0).ack_handle.accept();
    drop(held);
    let again = [message(&mut events).await, message(&mut events).await];
    assert!(again.iter().map(|message| position(message).unwrap()).eq(positions[1..].iter().copied()));

    // A restart can undo acknowledgments, so the count must not survive it.
    drop(events);
    broker.kill();
    broker.launch();
    let mut events = subscribe(&gateway, &heartbeat).await;
    assert_eq!(position(&message(&mut events).await), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_is_drained_while_it_blocks_publishers() {
    let mut broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let heartbeat = exchange(broker.port, "amq.topic", "heartbeat");
    let events = subscribe(&gateway, &heartbeat).await;
    with_retries(|| invoke(&gateway, &heartbeat, r#"{"data": 1}"#)).await.unwrap();
    drop(events);
    broker.kill();
    let settings = broker.directory.path().join("rabbitmq.conf");
    fs::write(&settings, fs::read_to_string(&settings).unwrap() + "vm_memory_high_watermark.absolute = 1MB\n").unwrap();
    broker.launch();
    message_with_body(&mut subscribe(&gateway, &heartbeat).await, "1").await;
}

#[tokio::test]
async fn slow_rabbitmq_mqtt_supports_topics_with_dots() {
    let port = free_port();
    let settings = format!("mqtt.listeners.tcp.1 = 127.0.0.1:{port}\n");
    let _broker = Broker::with("rabbitmq_mqtt", &settings);
    let gateway = gateway(port, &allow("mqtt", HOST, port), "s3cret");
    let line = thing(&format!("mqtt://{HOST}:{port}/plant/10.1/temp"), r#", "security": "basic", "mqv:retain": true"#);
    with_retries(|| write(&gateway, &line, "1")).await.unwrap();
    assert_eq!(with_retries(|| read(&gateway, &line)).await.unwrap().body[..], *b"1");
    let mut messages = subscribe(&gateway, &line).await;
    message_with_body(&mut messages, "1").await.ack_handle.accept();
    write(&gateway, &line, "2").await.unwrap();
    message_with_body(&mut messages, "2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_redelivers_in_order_and_resumes_streams() {
    let broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let up = queue(broker.port, "up", "");
    with_retries(|| invoke(&gateway, &up, "{}")).await.unwrap();
    let device = broker.device().await;
    for kind in ["classic", "quorum", "stream"] {
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString(kind.into()));
        device.queue_declare(kind.into(), QueueDeclareOptions::durable(), arguments).await.unwrap();
        let door = queue(broker.port, kind, "");
        let resume = async |position| {
            let resumption = Resumption { position, ..Resumption::default() };
            gateway.resume(&door, Operation::SubscribeEvent, "e", "g", resumption).await.unwrap()
        };
        let send = async |data: u64| invoke(&gateway, &door, &format!(r#"{{"data": {data}}}"#)).await.unwrap();
        // A stream starts with the messages that follow the subscription.
        let mut events = resume(None).await;
        let first = loop {
            send(0).await;
            if let Ok(message) = timeout(Duration::from_secs(1), message(&mut events)).await {
                break message;
            }
        };
        let endpoint = first.identity.connection.endpoint;
        let mut last = first.identity.id;
        first.ack_handle.accept();
        let mut held = Vec::new();
        for data in 1..=3 {
            send(data).await;
            held.push(message_with_body(&mut events, &data.to_string()).await);
        }
        if let MessageId::Offset(offset) = held[0].identity.id {
            last = MessageId::Offset(offset - 1);
        }
        drop(events);
        // Wait until the broker has noticed that the consumer is gone.
        let passive = QueueDeclareOptions { passive: true, ..Default::default() };
        while device.queue_declare(kind.into(), passive, FieldTable::default()).await.unwrap().consumer_count() > 0 {}
        send(4).await;
        assert_eq!(matches!(last, MessageId::Offset(_)), kind == "stream");
        // A queue must ignore the position of a stream that it has replaced.
        let offset = if let MessageId::Offset(offset) = last { offset } else { 1_000 };
        let mut events = resume(Some(StreamPosition::After { endpoint, offset })).await;
        let mut again = vec![message_with_body(&mut events, "1").await];
        for _ in 2..=4 {
            again.push(message(&mut events).await);
        }
        assert!(again.iter().map(|message| &message.body[..]).eq([b"1", b"2", b"3", b"4"]), "{kind}: {again:?}");
        assert!(held.iter().zip(&again).all(|(first, again)| first.identity.id == again.identity.id), "{kind}");
        let flags = again.iter().map(|message| message.identity.is_redelivered);
        assert!(flags.eq((1..=4).map(|data| data < 4 && kind != "stream")), "{kind}: {again:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_rabbitmq_unbinds_the_previous_routing_key() {
    let broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    for key in ["old", "old", "new"] {
        let sensor = exchange(broker.port, "amq.topic", key);
        let mut events = subscribe(&gateway, &sensor).await;
        let input = format!(r#"{{"data": "{key}"}}"#);
        with_retries(|| invoke(&gateway, &sensor, &input)).await.unwrap();
        crate::fixtures::message_with_body(&mut events, &format!("{key:?}")).await.ack_handle.accept();
    }
    let failure = invoke(&gateway, &exchange(broker.port, "amq.topic", "old"), "{}").await.unwrap_err();
    assert!(failure.reason.contains("unroutable"), "{failure}");
}

/// Starts a subscription that takes only the backlog of the one that [`subscribe`] has started.
async fn start_drain(gateway: &Bindings, thing: &Thing) -> Subscription {
    let resumption = Resumption { is_final: true, ..Resumption::default() };
    let account = "0x0000000000000000000000000000000000000001";
    gateway.resume(thing, Operation::SubscribeEvent, "e", account, resumption).await.unwrap()
}

/// Accepts the messages of a drain until it ends, and returns their bodies.
async fn finish_drain(mut drain: Subscription) -> Vec<String> {
    let mut bodies = Vec::new();
    while let Some(next) = timeout(Duration::from_secs(60), drain.next()).await.unwrap() {
        match next {
            Ok(message) => {
                bodies.push(String::from_utf8_lossy(&message.body).into_owned());
                message.ack_handle.accept();
            }
            Err(failure) => assert!(failure.transient, "{failure}"),
        }
    }
    bodies
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_rabbitmq_drain_takes_the_backlog_and_deletes_only_the_own_queue() {
    let broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let send = async |to: &Thing, data: u8| {
        let input = format!(r#"{{"data": {data}}}"#);
        with_retries(|| invoke(&gateway, to, &input)).await.unwrap();
    };

    // The control: the own queue of a subscription that has only stopped keeps filling.
    let sensor = exchange(broker.port, "amq.topic", "sensor");
    let mut events = subscribe(&gateway, &sensor).await;
    send(&sensor, 1).await;
    let unstored = message(&mut events).await;
    drop((events, unstored));
    send(&sensor, 2).await;

    // A drain that is interrupted deletes nothing, and one that ends leaves nothing to come back to.
    let mut interrupted = start_drain(&gateway, &sensor).await;
    let unstored = message(&mut interrupted).await;
    drop((interrupted, unstored));
    assert_eq!(finish_drain(start_drain(&gateway, &sensor).await).await, ["1", "2"]);
    let failure = invoke(&gateway, &sensor, r#"{"data": 3}"#).await.unwrap_err();
    assert!(failure.reason.contains("unroutable"), "{failure}");
    assert!(finish_drain(start_drain(&gateway, &sensor).await).await.is_empty());
    let mut events = subscribe(&gateway, &sensor).await;
    send(&sensor, 4).await;
    let first = message(&mut events).await;
    assert_eq!(first.body[..], *b"4");
    assert!(!first.identity.connection.is_resumed, "the drained queue was not deleted");

    // A second port leads to the same queues. The control is a port that the gateway may not use.
    let proxy = TcpProxy::to(broker.port).await;
    let credential = format!(
        "[[credential]]\n{SERVES}host = '{HOST}'\nport = {}\nkind = 'basic'\nuser = 'pervade'\nsecret = 'password'\n",
        proxy.port
    );
    let with_alias = self::gateway(broker.port, &(allow("amqp", HOST, proxy.port) + &credential), "s3cret");
    let earlier = exchange(proxy.port, "amq.topic", "sensor");
    for (bindings, expected) in [(&with_alias, Some(true)), (&gateway, None)] {
        let found = bindings.has_same_broker(&sensor, &earlier, Operation::SubscribeEvent, "e").await;
        assert_eq!(found.unwrap(), expected);
    }

    // A queue that the form names stays, with what has arrived since the start of the drain.
    let door = queue(broker.port, "door", "");
    send(&door, 5).await;
    send(&door, 6).await;
    let mut drain = start_drain(&gateway, &door).await;
    let first = message(&mut drain).await;
    assert_eq!(first.body[..], *b"5");
    send(&door, 7).await;
    first.ack_handle.accept();
    assert_eq!(finish_drain(drain).await, ["6"]);
    assert_eq!(message(&mut subscribe(&gateway, &door).await).await.body[..], *b"7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_rabbitmq_stale_queue_is_emptied_only_if_it_can_have_copies() {
    let broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let send = async |to: &Thing, data: u8| {
        let input = format!(r#"{{"data": {data}}}"#);
        with_retries(|| invoke(&gateway, to, &input)).await.unwrap();
    };

    let connected = async |events: &Subscription| {
        while !events.is_connected() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    send(&queue(broker.port, "up", ""), 0).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    broker.device().await.queue_declare("log".into(), QueueDeclareOptions::durable(), arguments).await.unwrap();

    // The controls are a queue that is not stale, and a named one since whose last message nothing has come from elsewhere.
    for (thing, is_stale, has_read_elsewhere, is_emptied) in [
        (exchange(broker.port, "amq.topic", "sensor"), true, false, true),
        (queue(broker.port, "window", ""), false, true, false),
        (queue(broker.port, "door", ""), true, true, true),
        (queue(broker.port, "gate", ""), true, false, false),
        (queue(broker.port, "log", ""), true, true, true),
    ] {
        let mut events = subscribe(&gateway, &thing).await;
        connected(&events).await;
        send(&thing, 1).await;
        let waiting = crate::fixtures::message_with_body(&mut events, "1").await;
        let endpoint = waiting.identity.connection.endpoint;
        drop((events, waiting));

        let last_endpoint = Some(endpoint ^ u64::from(has_read_elsewhere));
        let resumption = Resumption { is_stale, last_endpoint, ..Resumption::default() };
        let account = "0x0000000000000000000000000000000000000001";
        let mut events = gateway.resume(&thing, Operation::SubscribeEvent, "e", account, resumption).await.unwrap();
        connected(&events).await;
        send(&thing, 2).await;
        let first = message(&mut events).await;
        assert_eq!((first.body[..] == *b"2", events.is_renewed()), (is_emptied, is_stale), "{first:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_rabbitmq_stream_is_drained_and_skipped_if_stale() {
    let broker = Broker::start();
    let gateway = gateway(broker.port, "", "s3cret");
    let log = queue(broker.port, "log", "");
    let send = async |to: &Thing, data: u32| {
        let input = format!(r#"{{"data": {data}}}"#);
        with_retries(|| invoke(&gateway, to, &input)).await.unwrap();
    };
    let resume = async |resumption: Resumption| {
        let account = "0x0000000000000000000000000000000000000001";
        gateway.resume(&log, Operation::SubscribeEvent, "e", account, resumption).await.unwrap()
    };
    let connected = async |events: &Subscription| {
        while !events.is_connected() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    send(&queue(broker.port, "up", ""), 0).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    broker.device().await.queue_declare("log".into(), QueueDeclareOptions::durable(), arguments).await.unwrap();

    let mut events = resume(Resumption::default()).await;
    connected(&events).await;
    send(&log, 1).await;
    let identity = message(&mut events).await.identity;
    drop(events);
    let MessageId::Offset(offset) = identity.id else { panic!("{identity:?}") };
    let endpoint = identity.connection.endpoint;
    let position = Some(StreamPosition::After { endpoint, offset });
    send(&log, 2).await;
    send(&log, 3).await;

    // The control is the position in another stream.
    for (position, expected) in [
        (position, &["2", "3"][..]),
        (Some(StreamPosition::Inherited(offset)), &["2", "3"]),
        (Some(StreamPosition::Since(0)), &["1", "2", "3"]),
        (Some(StreamPosition::After { endpoint: endpoint ^ 1, offset }), &[]),
    ] {
        let drain = resume(Resumption { position, is_final: true, ..Resumption::default() }).await;
        assert_eq!(finish_drain(drain).await, expected, "{position:?}");
    }

    // The drain also ends if the stream is never silent.
    let drain = resume(Resumption { position, is_final: true, ..Resumption::default() }).await;
    let sending = async {
        loop {
            send(&log, 4).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let bodies = tokio::select! {
        bodies = timeout(Duration::from_secs(60), finish_drain(drain)) => bodies.unwrap(),
        () = sending => unreachable!(),
    };
    assert_eq!(bodies[..2], ["2", "3"]);

    // A stale subscription skips what it has missed, and the control does not.
    for is_stale in [true, false] {
        let mut events =
            resume(Resumption { position, is_stale, last_endpoint: Some(endpoint), ..Resumption::default() }).await;
        connected(&events).await;
        send(&log, 5).await;
        let first = message(&mut events).await;
        assert_eq!((first.body[..] != *b"2", events.has_left_position()), (is_stale, is_stale), "{first:?}");
    }

    // A drain leaves the binding of a queue that its successor reads under another name of the broker.
    let sensor = exchange(broker.port, "amq.topic", "sensor");
    let mut events = subscribe(&gateway, &sensor).await;
    connected(&events).await;
    let failure = start_drain(&gateway, &sensor).await.next().await.unwrap().unwrap_err();
    assert!(failure.reason.contains("another consumer"), "{failure}");
    send(&sensor, 6).await;
    assert_eq!(message(&mut events).await.body[..], *b"6");
}
