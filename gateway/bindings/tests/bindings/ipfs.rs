//! Tests of IPFS retrieval from honest and malicious mock gateways, using a multi-block file created by Kubo.
use crate::fixtures::{MockResolver, OWNER, alias, allow, bindings, principal};
use pervade_attestation::{CarReader, Codec, ContentId, CountingMeter, DagPbNode, UnixFsKind, verify_file};
use pervade_bindings::{Bindings, FailureCode, limits};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

const ARCHIVE: &[u8] = include_bytes!("../data/ipfs/mixed-block-files.car");

type Blocks = BTreeMap<String, Vec<u8>>;

/// Returns the archive's blocks by CID, and the CID of its multi-block file.
fn archive() -> (Blocks, ContentId) {
    let mut meter = CountingMeter::default();
    let mut reader = CarReader::new(ARCHIVE, &mut meter).unwrap();
    let mut blocks = Blocks::new();
    let mut file = None;
    while let Some(block) = reader.next_block().unwrap() {
        let id = block.check(&mut meter).unwrap();
        blocks.insert(id.to_string(), block.bytes.to_vec());
        if id.codec() == Codec::DagPb {
            let node = DagPbNode::parse(block.bytes, &mut meter).unwrap();
            if node.kind == UnixFsKind::File && node.links.len() > 1 {
                file = Some(id);
            }
        }
    }
    (blocks, file.unwrap())
}

/// Starts a server that responds with `respond(cid, format)`, or 404 for `None`, and counts requests.
async fn server(respond: impl Fn(&str, &str) -> Option<Vec<u8>> + Send + Sync + 'static) -> (u16, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = requests.clone();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap());
            }
            counter.fetch_add(1, Ordering::Relaxed);
            let head = String::from_utf8(head).unwrap();
            let target = head.split(' ').nth(1).unwrap();
            let (path, query) = target.split_once('?').unwrap();
            let id = path.strip_prefix("/ipfs/").or_else(|| path.strip_prefix("/deep/ipfs/")).unwrap();
            let format = query.split('&').next().unwrap().strip_prefix("format=").unwrap();
            let (status, body) = match respond(id, format) {
                Some(body) => ("200 OK", body),
                None => ("404 Not Found", Vec::new()),
            };
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            // The client may close the connection early.
            let _ = socket.write_all(&[head.as_bytes(), &body].concat()).await;
        }
    });
    (port, requests)
}

/// Creates bindings that use the given IPFS gateways.
fn gateway(urls: &[String], ports: &[u16]) -> Bindings {
    let mut config: String = urls.iter().map(|url| format!("[[ipfs]]\nurl = '{url}'\n")).collect();
    config += &alias("127.0.0.1", "127.0.0.1");
    config.extend(ports.iter().map(|port| allow("http", "127.0.0.1", *port)));
    bindings(&config, MockResolver::none())
}

fn at(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

fn raw_only(blocks: Blocks) -> impl Fn(&str, &str) -> Option<Vec<u8>> + Send + Sync + 'static {
    move |id, format| if format == "raw" { blocks.get(id).cloned() } else { None }
}

/// Returns the bytes of a range that the chain would read from a proof.
fn proven(file: &ContentId, offset: u64, length: u64, proof: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let blocks: Vec<&[u8]> = proof.iter().map(|block| block.as_ref()).collect();
    verify_file(file, offset, length, &blocks, &mut CountingMeter::default()).unwrap()
}

#[tokio::test]
async fn fetches_file_and_proof_by_archive_or_single_blocks() {
    let (blocks, file) = archive();
    let (with_archives, request_count) = server(|_, format| (format == "car").then(|| ARCHIVE.to_vec())).await;
    let (with_blocks, block_request_count) = server(raw_only(blocks)).await;
    for (port, url) in
        [(with_archives, at(with_archives)), (with_blocks, at(with_blocks)), (with_blocks, at(with_blocks) + "/deep/")]
    {
        let gateway = gateway(&[url], &[port]);
        let whole = gateway.content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap();
        let data = proven(&file, 0, 0, &whole);
        assert_eq!((data.len(), whole.len()), (1_026, 6));
        assert!(data.starts_with(b"Lorem ipsum"), "{:?}", String::from_utf8_lossy(&data));
        // Use the CID in text form and a range that spans two blocks.
        let part = gateway.content(principal(OWNER), file.to_string().as_bytes(), 250, 20).await.unwrap();
        assert_eq!(proven(&file, 250, 20, &part), data[250..270]);
        assert_eq!(part.len(), 3, "the root and two of the five leaves");
        let past = gateway.content(principal(OWNER), &file.to_bytes(), 1_000, 27).await.unwrap_err();
        assert_eq!(past.code, FailureCode::Malformed, "{past}");
    }
    assert_eq!(request_count.load(Ordering::Relaxed), 3, "one archive per fetch is enough");
    assert!(block_request_count.load(Ordering::Relaxed) > 10);
}

#[tokio::test]
async fn detects_bit_flips_and_falls_back_to_next_gateway() {
    let (blocks, file) = archive();
    let honest = archive().0;
    let whole = {
        let (port, _) = server(raw_only(honest.clone())).await;
        gateway(&[at(port)], &[port]).content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap()
    };
    let (good, _) = server(raw_only(honest)).await;
    for block in &whole {
        for index in [0, block.len() / 2, block.len() - 1] {
            let mut forged = blocks.clone();
            let (name, _) = blocks.iter().find(|(_, bytes)| bytes[..] == block[..]).unwrap();
            forged.get_mut(name).unwrap()[index] ^= 1 << (index % 8);
            let (port, _) = server(raw_only(forged)).await;
            let failure =
                gateway(&[at(port)], &[port]).content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap_err();
            assert_eq!(failure.code, FailureCode::Malformed, "{name} {index}: {failure}");
            let content = gateway(&[at(port), at(good)], &[port, good])
                .content(principal(OWNER), &file.to_bytes(), 0, 0)
                .await
                .unwrap();
            assert_eq!(content, whole);
        }
    }
    // Flip bits throughout an archive, in CIDs, lengths and blocks.
    for index in (0..ARCHIVE.len()).step_by(37) {
        let mut forged = ARCHIVE.to_vec();
        forged[index] ^= 0x10;
        let (port, _) = server(move |_, format| (format == "car").then(|| forged.clone())).await;
        match gateway(&[at(port)], &[port]).content(principal(OWNER), &file.to_bytes(), 0, 0).await {
            // The flipped bit was in a block of another file.
            Ok(content) => assert_eq!(content, whole, "{index}"),
            Err(failure) => {
                let is_rejected = matches!(failure.code, FailureCode::Malformed | FailureCode::RejectedByThing);
                assert!(is_rejected, "{index}: {failure}");
            }
        }
    }
}

#[tokio::test]
async fn long_gateway_that_searches_forever_does_not_hide_the_next_one() {
    let (blocks, file) = archive();
    // The system accepts connections to this socket, and nothing answers them.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = listener.local_addr().unwrap().port();
    let (good, _) = server(raw_only(blocks)).await;
    let gateway = gateway(&[at(silent), at(good)], &[silent, good]);
    let content = gateway.content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap();
    assert_eq!(proven(&file, 0, 0, &content).len(), 1_026);
}

#[tokio::test]
async fn completes_truncated_archive_with_single_blocks() {
    let (blocks, file) = archive();
    for kept in [60, 500, 900, ARCHIVE.len() - 400] {
        let blocks = blocks.clone();
        let (port, _) = server(move |id, format| match format {
            "car" => Some(ARCHIVE[..kept].to_vec()),
            _ => blocks.get(id).cloned(),
        })
        .await;
        let content = gateway(&[at(port)], &[port]).content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap();
        assert_eq!(proven(&file, 0, 0, &content).len(), 1_026, "{kept}");
    }
}

#[tokio::test]
async fn enforces_proof_size_limit() {
    let bytes_max = pervade_attestation::Meter::limits(&CountingMeter::default()).block_bytes_max;
    assert!(bytes_max <= limits::CONTENT_BYTES_MAX);
    for bytes in [bytes_max, bytes_max + 1] {
        let block = vec![7; bytes];
        let id = ContentId::for_block(
            Codec::Raw,
            pervade_attestation::HashFunction::Blake3,
            &block,
            &mut CountingMeter::default(),
        )
        .unwrap();
        let (port, _) = server(move |_, format| (format == "raw").then(|| block.clone())).await;
        let result = gateway(&[at(port)], &[port]).content(principal(OWNER), &id.to_bytes(), 0, 0).await;
        match result {
            Ok(content) => assert_eq!((proven(&id, 0, 0, &content).len(), bytes), (bytes, bytes_max)),
            Err(failure) => {
                assert_eq!((failure.code, bytes), (FailureCode::TooLarge, bytes_max + 1));
                assert!(failure.reason.contains("within one chunk"), "{failure:?}");
            }
        }
    }
}

#[tokio::test]
async fn ipfs_gateways_are_subject_to_allow_list() {
    let (_, file) = archive();
    let (port, request_count) = server(|_, _| None).await;
    let code = |gateway: Bindings| async move {
        gateway.content(principal(OWNER), &file.to_bytes(), 0, 0).await.unwrap_err().code
    };
    assert_eq!(code(gateway(&[], &[port])).await, FailureCode::NotAllowed);
    assert_eq!(code(gateway(&[at(port)], &[])).await, FailureCode::NotAllowed);
    assert_eq!(request_count.load(Ordering::Relaxed), 0);
    assert_eq!(code(gateway(&[at(port)], &[port])).await, FailureCode::RejectedByThing);
    let invalid =
        gateway(&[at(port)], &[port]).content(principal(OWNER), b"not an identifier", 0, 0).await.unwrap_err();
    assert_eq!(invalid.code, FailureCode::Malformed);
}
