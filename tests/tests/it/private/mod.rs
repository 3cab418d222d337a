//! Runs private streams end to end: two competing carriers, a retailer and an auditor, with one validator each.
//!
//! Everything goes through the `pervade` binary and a real broker. Starting the network takes long, so all checks share
//! one run. A step that fails is reported at the end, and the other steps still run.
pub mod devices;
mod founded;
mod leaks;
mod lost_quorum;
pub mod network;
mod readers;
mod restore;
pub mod search;
mod shipment;
pub mod spy;
mod triggers;

use alloy_primitives::{Address, B256};
use devices::{Device, Reading, Registered, Source};
use eyre::{ensure, eyre};
use futures_util::FutureExt;
use network::{Member, now};
use parking_lot::Mutex;
use pervade_tests::{
    cluster::LocalCluster,
    gateway::{GatewayProcess, Mosquitto, gateway_key, write_gateway},
};
use shipment::WITHHOLDING_GATEWAY;
use spy::Spy;
use std::{
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    time::Instant,
};

/// The gateways' settings for private streams. The defaults are longer.
const GATEWAY_SETTINGS: &str = "[batch]\ndelay_ms = 500\n[private]\nheartbeat_seconds = 3\n";
/// The index of the account of north's separate gateway.
const SEPARATE_GATEWAY: u32 = 2;

/// The members, their streams and their devices.
struct Scene {
    root: PathBuf,
    broker: Mosquitto,
    north: Member,
    south: Member,
    retailer: Member,
    auditor: Member,
    north_source: Source,
    south_source: Source,
    stopped_source: Source,
    withheld_source: Source,
    public_source: Source,
    north_fleet: Registered,
    south_fleet: Registered,
    north_thing: Registered,
    south_thing: Registered,
    /// The retailer's contract for triggers other than those of the shipments.
    watcher: Address,
    /// Devices of north's fleet: that of the honest shipment, which is audited and erased, and two others.
    honest: Device,
    other: Device,
    quiet: Device,
    /// The device of south's fleet.
    denied: Device,
    /// North's single thing, whose gateway stops.
    stopped: Device,
    /// A public thing, whose markers every search must find.
    public: Device,
    /// The number of the honest device's messages that are in the audited period.
    audited: Mutex<usize>,
}

impl Scene {
    /// Returns the tag of a device in a fleet.
    async fn tag(&self, member: &Member, fleet: Registered, device: &Device) -> eyre::Result<B256> {
        let output = member.read(&format!("private tag {} {}", fleet.stream, device.id)).await?;
        Ok(output.lines().next().unwrap_or_default().parse()?)
    }

    /// Waits until a member's node shows all messages that a device has sent.
    async fn wait_for_history(&self, member: &Member, device: &Device) -> eyre::Result<()> {
        member.wait_for_output(&format!("thing history {}", device.id), |text| device.is_all_in(text)).await.map(drop)
    }
}

/// The outcomes of the steps.
pub struct Steps {
    started: Instant,
    failures: Mutex<Vec<String>>,
}

impl Steps {
    /// Runs a scenario in a new directory, which is kept if a step fails.
    pub async fn in_directory(run: impl AsyncFnOnce(&Path, &Self) -> eyre::Result<()>) -> eyre::Result<()> {
        let dir = tempfile::tempdir()?;
        let steps = Self { started: Instant::now(), failures: Mutex::default() };
        if let Err(error) = Box::pin(run(dir.path(), &steps)).await {
            steps.record::<()>("setup", Err(error));
        }
        let failures = steps.failures.into_inner();
        ensure!(failures.is_empty(), "{}\n\nThe files and logs are in {}", failures.join("\n\n"), dir.keep().display());
        Ok(())
    }

    fn record<T>(&self, name: &str, result: eyre::Result<T>) -> Option<T> {
        println!(
            "{:>4} s  {:<6}  {name}",
            self.started.elapsed().as_secs(),
            if result.is_ok() { "ok" } else { "FAILED" }
        );
        result
            .inspect_err(|error| println!("{error:#}"))
            .map_err(|error| self.failures.lock().push(format!("{name}: {error:#}")))
            .ok()
    }

    pub async fn run<T>(&self, name: &str, step: impl Future<Output = eyre::Result<T>>) -> Option<T> {
        let result = AssertUnwindSafe(step).catch_unwind().await;
        self.record(name, result.unwrap_or_else(|_| Err(eyre!("it panicked"))))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_competitors_share_a_network_and_contracts_enforce_private_terms() -> eyre::Result<()> {
    Steps::in_directory(run).await
}

async fn run(root: &Path, steps: &Steps) -> eyre::Result<()> {
    let (scene, mut cluster, mut gateway, spy) = Box::pin(set_up(root, steps)).await?;
    let scene = &scene;
    let (honest, _, _) = tokio::join!(
        steps.run("a carrier reports a shipment", shipment::start_honest(scene)),
        steps.run("other devices report", shipment::report_others(scene, &mut gateway)),
        steps.run("withheld data is challenged", shipment::withhold(scene)),
    );
    tokio::join!(
        steps.run("a threshold fires", triggers::threshold(scene)),
        steps.run("a geofence fires", triggers::geofence(scene)),
        steps.run("a silence fires twice", triggers::silence(scene)),
    );
    tokio::join!(
        steps.run("an auditor verifies one device and period", readers::audit(scene)),
        steps.run("a reader uses the usual commands", readers::commands(scene)),
    );
    steps.run("an erasure waits for an open agreement", readers::order_erasure(scene)).await;
    steps.record("the auditor has nothing else", leaks::auditor(scene));
    steps.run("peers get only what they may read", leaks::requests(scene, &cluster, &spy)).await;
    steps.run("RPC responses have no markers", leaks::responses(scene, &cluster)).await;

    steps.run("blocks continue without a reader, which catches up", readers::outage(scene, &mut cluster)).await;
    steps.run("the erasure reaches an offline reader", readers::complete_erasure(scene, &mut cluster, honest)).await;
    steps.run("other proofs stay valid", readers::proofs_after_erasure(scene)).await;

    spy.leave().await;
    for index in cluster.running() {
        steps.run(&format!("validator {index} stops"), cluster.stop(index)).await;
    }
    steps.record("gossip has no markers", leaks::gossip(scene, &spy));
    steps.run("a snapshot has no markers", leaks::snapshot(scene)).await;
    steps.record("south has none of north's markers", leaks::competitor(scene, &scene.south));
    steps.record("north has none of south's markers", leaks::competitor(scene, &scene.north));
    steps.record("a reader has the readings only in its private store", leaks::reader(scene));
    steps.record("no holder has the erased markers", leaks::erased(scene));
    Ok(())
}

/// Starts the network and registers the streams.
async fn set_up(root: &Path, steps: &Steps) -> eyre::Result<(Scene, LocalCluster, GatewayProcess, Spy)> {
    std::fs::create_dir(root.join("broker"))?;
    let broker = Mosquitto::start(&root.join("broker"))?;
    devices::write_mapping(root)?;
    let [north_source, south_source] = ["north's fleet", "south's fleet"].map(Source::fleet);
    let [stopped_source, withheld_source, public_source] = ["stopped", "withheld", "public"].map(Source::thing);
    let config = |sources: &[&Source]| {
        sources.iter().fold(GATEWAY_SETTINGS.to_owned(), |config, source| config + &source.gateway_rule(&broker))
    };
    let configs = [config(&[&north_source]), config(&[&south_source])];
    let (cluster, members) = network::start(root, configs.each_ref().map(String::as_str), &[]).await?;
    let spy = Spy::join(root, &cluster, &members[1]).await?;

    let [north, south, retailer, auditor] = members;
    let separate = config(&[&stopped_source, &public_source]);
    let gateway = GatewayProcess::start(&root.join("gateway"), SEPARATE_GATEWAY, north.rpc.url(), &separate).await?;
    let at = |index| format!("--gateway {} --no-check", gateway_key(index).address());
    let private = "--private --reader retailer";
    let of_north = async {
        let fleet = north_source.register(&north, &broker, &format!("{private} --allowance 1ether")).await?;
        eyre::Ok((
            fleet,
            stopped_source.register(&north, &broker, &format!("{private} {}", at(SEPARATE_GATEWAY))).await?,
        ))
    };
    let of_south = async {
        let fleet = south_source.register(&south, &broker, private).await?;
        eyre::Ok((
            fleet,
            withheld_source.register(&south, &broker, &format!("{private} {}", at(WITHHOLDING_GATEWAY))).await?,
        ))
    };
    let flags = at(SEPARATE_GATEWAY);
    let ((north_fleet, north_thing), (south_fleet, south_thing), _) =
        tokio::try_join!(of_north, of_south, public_source.register(&retailer, &broker, &flags))?;
    pervade_tests::gateway::wait_until("the separate gateway to subscribe", async || {
        let status = gateway.status().await?;
        Ok(status["subscriptions"] == 2 && status["lookups"] == 0)
    })
    .await?;
    steps.record("the streams are registered", Ok(()));

    let scene = Scene {
        root: root.to_owned(),
        watcher: retailer.deploy(include_str!("../../../contracts/PrivateWatcher.hex"), Vec::new()).await?,
        honest: north_source.device("honest"),
        other: north_source.device("other"),
        quiet: north_source.device("quiet"),
        denied: south_source.device("denied"),
        stopped: stopped_source.device("stopped"),
        public: public_source.device("public"),
        audited: Mutex::default(),
        broker,
        north,
        south,
        retailer,
        auditor,
        north_source,
        south_source,
        stopped_source,
        withheld_source,
        public_source,
        north_fleet,
        south_fleet,
        north_thing,
        south_thing,
    };
    scene.public.publish(&scene.broker, [Reading::cold(now())]).await?;
    scene.wait_for_history(&scene.south, &scene.public).await?;
    steps.run("adding again updates the stream, and mistakes leak nothing", add_again(&scene)).await;
    Ok((scene, cluster, gateway, spy))
}

/// Repeats the command that has added north's fleet, with a change and with each mistake.
async fn add_again(scene: &Scene) -> eyre::Result<()> {
    let Scene { north, north_source: fleet, broker, .. } = scene;
    let again = fleet.register(north, broker, "--private --reader retailer --property readings").await?;
    ensure!(again.stream == scene.north_fleet.stream, "the command has registered a second stream");
    // The first four gateways belong to the carriers.
    write_gateway(&scene.root.join("outsider"), 4, "")?;
    let mistakes = [
        (String::new(), "this ID belongs to a private stream"),
        (format!("--rpc {}", scene.south.rpc.url()), "cannot show that it has another ID"),
        (format!("--private --rpc {}", scene.south.rpc.url()), "this node belongs to south"),
        (format!("--private --rpc {}", north.anonymous.url()), "--rpc.keys"),
        (format!("--private --rpc {}", north.rpc.url().replace("127.0.0.1", "0.0.0.0")), "plain HTTP"),
        (
            "--private --key outsider/gateway.json --password outsider/gateway.password".to_owned(),
            "must act for a member",
        ),
        ("--private --reader east".to_owned(), "expected one of north, south"),
    ];
    for (flags, error) in mistakes {
        north.fails(&fleet.add(broker, &flags), error).await?;
    }
    Ok(())
}
