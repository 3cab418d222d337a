//! Validators whose keys are in processes of their own: over a socket file, over mutual TLS, in a security module.
use alloy_primitives::hex;
use base64::prelude::{BASE64_STANDARD, Engine};
use eyre::eyre;
use pervade_tests::{
    cluster::{Load, LocalCluster, twins},
    harness::{
        Change, RunningNode, SIGNER_NEW_KEY, SIGNER_SOCKET, SIGNER_WITH_KEYSTORE, Signer, free_ports, take_key,
        write_secret,
    },
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

const WAIT: Duration = Duration::from_secs(60);

async fn until(node: &RunningNode, what: &str, holds: impl Fn(&Value) -> bool) {
    let begun = Instant::now();
    loop {
        let status = node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap();
        if holds(&status) {
            return;
        }
        assert!(begun.elapsed() < WAIT, "not {what}: {status:#}\n{}", node.log_tail());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Blocks that come from now on.
async fn goes_on(node: &RunningNode, blocks: u64) {
    let status = node.rpc.call("pervade_nodeStatus", json!([])).await.unwrap();
    let height: u64 = status["cluster"]["height"].as_u64().unwrap();
    node.wait_for_height(height + blocks, WAIT).await.unwrap();
}

/// All validators of the set have signed more than one of the last blocks.
fn all_sign(status: &Value) -> bool {
    let members = status["members"].as_array().unwrap();
    members.iter().all(|member| member["signedBlocks"].as_u64() > Some(1))
}

#[tokio::test(flavor = "multi_thread")]
async fn validators_with_signers_decide_and_a_second_node_takes_over() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 4, 200).unwrap();
    let (near, far) = (cluster.folder(1), cluster.folder(2));
    take_key(&near, &format!("signer = {SIGNER_SOCKET:?}")).unwrap();
    let [port] = free_ports().unwrap();
    let address = format!("tls://localhost:{port}");
    take_key(&far, &format!("signer = {address:?}\nsigner-cert = \"node.pem\"\nsigner-ca = \"signer.crt\"")).unwrap();
    for name in ["node", "signer"] {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        write_secret(&far.join(format!("{name}.pem")), made.cert.pem() + &made.key_pair.serialize_pem()).unwrap();
        fs::write(far.join(format!("{name}.crt")), made.cert.pem()).unwrap();
    }
    let signer = Signer::start(&near, &[&SIGNER_WITH_KEYSTORE[..], &SIGNER_NEW_KEY].concat(), &[]).unwrap();
    let tls = [
        "--listen",
        &address,
        "--key",
        "validator.json",
        "--cert",
        "signer.pem",
        "--ca",
        "node.crt",
        SIGNER_NEW_KEY[0],
        SIGNER_NEW_KEY[1],
    ];
    let _far = Signer::start(&far, &tls, &[]).unwrap();
    cluster.start_all().await.unwrap();
    // Blocks without transactions are seconds apart.
    let url = cluster.node(0).rpc.url().to_owned();
    let load = Load::start(vec![url.clone()], url, 10);
    until(cluster.node(0), "signed by all", all_sign).await;

    // Without its signer a validator follows.
    drop(signer);
    let signer_is = |state: &'static str| move |status: &Value| status["cluster"]["signer"] == state;
    until(cluster.node(1), "away", signer_is("away")).await;
    goes_on(cluster.node(1), 3).await;
    let _near = Signer::start(&near, &SIGNER_WITH_KEYSTORE, &[]).unwrap();
    until(cluster.node(1), "connected", signer_is("connected")).await;

    // A second node with the same signer; then the first one is gone, and another validator, without which nothing is decided
    // but by the votes of the second.
    let second = cluster.prepare_validator().unwrap();
    take_key(
        &cluster.folder(second),
        &format!("signer = {:?}", format!("unix:{}", near.join("signer.sock").display())),
    )
    .unwrap();
    cluster.start(&[second]).await.unwrap();
    goes_on(cluster.node(second), 5).await;
    cluster.kill(1).unwrap();
    cluster.kill(3).unwrap();
    goes_on(cluster.node(second), 5).await;
    drop(load.finish(Duration::ZERO).await);
    for index in [0, 2, second] {
        let evidence = cluster.node(index).rpc.call("pervade_getEvidence", json!([])).await.unwrap();
        assert_eq!(evidence, json!([]), "node {index}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_that_was_voted_out_is_voted_in_again_with_the_key_of_its_signer() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 4, 200).unwrap();
    let keys: Vec<_> = (0..4).map(|index| cluster.signer(index).unwrap()).collect();
    let own = cluster.folder(3);
    take_key(&own, &format!("signer = {SIGNER_SOCKET:?}")).unwrap();
    let _signer = Signer::start(&own, &[&SIGNER_WITH_KEYSTORE[..], &SIGNER_NEW_KEY].concat(), &[]).unwrap();
    cluster.start_all().await.unwrap();
    let url = cluster.node(0).rpc.url().to_owned();
    let load = Load::start(vec![url.clone()], url, 10);
    until(cluster.node(0), "signed by all", all_sign).await;
    let voters = [&keys[0], &keys[1], &keys[2]];
    for (power, role) in [(0, "follower"), (1, "validator")] {
        Change::power(&keys[3], power).pass(&cluster.node(0).rpc, &voters, WAIT).await.unwrap();
        until(cluster.node(3), role, |status| status["cluster"]["role"] == role).await;
    }
    // Without another one nothing is decided but by its votes.
    cluster.kill(2).unwrap();
    goes_on(cluster.node(0), 5).await;
    drop(load.finish(Duration::ZERO).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_twins_behind_one_signer_never_get_two_signatures_at_a_step() {
    let folder = tempfile::tempdir().unwrap();
    println!("{}", twins(folder.path(), 100, 50).await.unwrap());
}

/// Where Debian and Fedora have the library.
const SOFTHSM: [&str; 3] =
    ["/usr/lib/softhsm/libsofthsm2.so", "/usr/lib64/pkcs11/libsofthsm2.so", "/usr/lib64/libsofthsm2.so"];
/// Of a private key of secp256k1 in PKCS #8: what comes before its 32 bytes.
const PKCS8_HEAD: [u8; 32] = hex!("303e020100301006072a8648ce3d020106052b8104000a042730250201010420");

/// A token with a key, and the configuration file that names it.
fn make_token(folder: &Path, secret: &[u8], pin: &str) -> eyre::Result<PathBuf> {
    let configuration = folder.join("softhsm2.conf");
    fs::create_dir(folder.join("tokens"))?;
    fs::write(&configuration, format!("directories.tokendir = {}\n", folder.join("tokens").display()))?;
    let pem = folder.join("key.pem");
    let encoded = BASE64_STANDARD.encode([&PKCS8_HEAD, secret].concat());
    write_secret(&pem, format!("-----BEGIN PRIVATE KEY-----\n{encoded}\n-----END PRIVATE KEY-----\n"))?;
    let pem = pem.display().to_string();
    for arguments in [
        &["--init-token", "--free", "--label", "pervade", "--so-pin", "12345678"][..],
        &["--import", &pem, "--token", "pervade", "--label", "validator", "--id", "01"],
    ] {
        let mut command = Command::new("softhsm2-util");
        let ended = command.args(arguments).args(["--pin", pin]).env("SOFTHSM2_CONF", &configuration).output();
        let ended = ended.map_err(|error| eyre!("SoftHSM: {error}: `scripts/install-deps.sh --tests` installs it"))?;
        eyre::ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    }
    Ok(configuration)
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_validator_signs_with_a_key_that_a_security_module_keeps() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(folder.path(), 1, 200).unwrap();
    let (own, secret) = (cluster.folder(0), cluster.signer(0).unwrap().to_bytes());
    let configuration = make_token(&own, secret.as_slice(), "5678").unwrap();
    fs::remove_file(own.join("validator.json")).unwrap();
    write_secret(&own.join("password.txt"), "5678\n").unwrap();
    take_key(&own, &format!("signer = {SIGNER_SOCKET:?}")).unwrap();
    let module = SOFTHSM.into_iter().find(|module| Path::new(module).exists()).unwrap();
    let arguments = ["--listen", SIGNER_SOCKET, "--pkcs11", module, SIGNER_NEW_KEY[0], SIGNER_NEW_KEY[1]];
    let _signer = Signer::start(&own, &arguments, &[("SOFTHSM2_CONF", &configuration)]).unwrap();
    cluster.start_all().await.unwrap();
    goes_on(cluster.node(0), 10).await;
}
