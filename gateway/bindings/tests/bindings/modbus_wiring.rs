//! Tests of the adapters and wiring faults that the users of other Modbus stacks have reported.
use crate::{
    fixtures::{MockResolver, alias, allow, bindings, read, write},
    plant::{assert_fails, body, thing_with},
};
use alloy_primitives::hex;
use futures_util::future::join_all;
use pervade_bindings::{Bindings, FailureCode, Thing, limits::MODBUS_RECEIVED_BYTES_MAX};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

const RTU: &str = "modbus+rtu+tcp";
const TCP: &str = "modbus+tcp";

/// Returns a gateway and holding register 0 of unit 1, behind an adapter that answers each request with `script`. In
/// its hexadecimal digits, `ECHO` stands for the request and `VALUE` for a response with the value 77.
async fn adapter(scheme: &str, script: &str) -> (Bindings, Thing) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let script = script.replace("VALUE", "010302004d7871").replace(' ', "");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0_u8; 256];
            while let Ok(length @ 1..) = stream.read(&mut request).await {
                let reply = hex::decode(script.replace("ECHO", &hex::encode(&request[..length]))).unwrap();
                stream.write_all(&reply).await.unwrap();
            }
        }
    });
    let form = json!({"href": format!("{scheme}://bus:{port}/1/1"), "modv:timeout": 1_000, "pervade:readBack": false});
    let gateway = bindings(&(allow(scheme, "bus", port) + &alias("bus", "127.0.0.1")), MockResolver::none());
    (gateway, thing_with(form, &json!({"scheme": "nosec"})))
}

/// Returns a script of the given number of bytes that ends with the response.
fn padded(bytes: usize) -> String {
    "ff".repeat(bytes - 7) + "VALUE"
}

#[tokio::test]
async fn finds_the_response_among_other_bytes() {
    for script in [
        // https://github.com/stephane/libmodbus/issues/380
        "ECHO VALUE",
        // A line without bias resistors: https://github.com/stephane/libmodbus/pull/139
        "00 VALUE 00",
        "00 ECHO 00 VALUE 00",
        // An adapter that sends its MAC address: https://github.com/pymodbus-dev/pymodbus/issues/554
        "0030f9021a2b VALUE",
        // The late response of unit 2: https://github.com/stephane/libmodbus/issues/258
        "0203020063bc6d VALUE",
        padded(MODBUS_RECEIVED_BYTES_MAX).as_str(),
    ] {
        let (gateway, register) = adapter(RTU, script).await;
        assert_eq!(body(read(&gateway, &register).await)["value"], 77, "{script}");
    }
}

#[tokio::test]
async fn long_names_the_cause_of_a_missing_response() {
    let flood = padded(MODBUS_RECEIVED_BYTES_MAX + 1);
    let cases = [
        // The wrong framing: https://github.com/pymodbus-dev/pymodbus/issues/2152
        (TCP, "", "modbus+tcp or modbus+rtu+tcp"),
        (TCP, "ECHO", "use modbus+rtu+tcp"),
        // https://github.com/pymodbus-dev/pymodbus/issues/1542
        (RTU, "01030002004d243f", "byte count in two bytes"),
        (RTU, "ECHO", "only the adapter's echo"),
        (RTU, "0203020063bc6d", "unit 2 responded instead"),
        (RTU, "0103000900015408 VALUE", "another master"),
        (RTU, "010302004c7871", "wrong checksum"),
        (RTU, "ECHO 01030200", "cut off"),
        (RTU, flood.as_str(), "cut off"),
    ];
    let mut lines = Vec::new();
    for (scheme, script, _) in cases {
        lines.push(adapter(scheme, script).await);
    }
    let results = join_all(lines.iter().map(|(gateway, register)| read(gateway, register))).await;
    for (result, (_, script, cause)) in results.into_iter().zip(cases) {
        let failure = result.unwrap_err();
        assert!(failure.transient && failure.reason.contains(cause), "{script}: {failure}");
    }
}

#[tokio::test]
async fn long_response_that_an_adapter_has_held_back_is_not_the_next_value() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        // The first read's value, 77, arrives only with the second read's value, 99.
        let mut replies = ["", "010302004d78710103020063f86d"].into_iter();
        while let Ok((mut stream, _)) = listener.accept().await {
            while stream.read_exact(&mut [0_u8; 8]).await.is_ok() {
                stream.write_all(&hex::decode(replies.next().unwrap_or("0103020063f86d")).unwrap()).await.unwrap();
            }
        }
    });
    let gateway = bindings(&(allow(RTU, "bus", port) + &alias("bus", "127.0.0.1")), MockResolver::none());
    let register = |number: u16| {
        let form = json!({"href": format!("{RTU}://bus:{port}/1/{number}"), "modv:timeout": 1_000});
        thing_with(form, &json!({"scheme": "nosec"}))
    };

    assert_eq!(read(&gateway, &register(1)).await.unwrap_err().code, FailureCode::Timeout);
    assert_eq!(body(read(&gateway, &register(2)).await)["value"], 99);
}

#[tokio::test]
async fn long_echo_never_confirms_a_write() {
    let lines = [adapter(RTU, "ECHO").await, adapter(TCP, "ECHO").await];
    for result in join_all(lines.iter().map(|(gateway, register)| write(gateway, register, "7"))).await {
        assert_fails(result, FailureCode::Timeout, "echo");
    }
}

#[tokio::test]
async fn long_a_declared_echo_spares_a_write_only_unit_the_read() {
    for (echoes, copies, is_confirmed) in [(false, 1, true), (true, 2, true), (true, 1, false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let unit = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0_u8; 8];
            stream.read_exact(&mut request).await.unwrap();
            assert_eq!(request[1], 6, "the first request must be the write");
            stream.write_all(&request.repeat(copies)).await.unwrap();
            stream
        };
        let form =
            json!({"href": format!("{RTU}://bus:{port}/1/1"), "pervade:readBack": false, "pervade:echo": echoes});
        let gateway = bindings(&(allow(RTU, "bus", port) + &alias("bus", "127.0.0.1")), MockResolver::none());
        let register = thing_with(form, &json!({"scheme": "nosec"}));
        let (result, _stream) = tokio::join!(write(&gateway, &register, "7"), unit);
        assert_eq!(result.is_ok(), is_confirmed, "{result:?}");
    }
}
