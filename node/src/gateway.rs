//! The gateway inside a node: the same service as the one that stands alone, with a way to the node that is not a socket.
use crate::{NodeError, answers::Answers, config::GatewaySettings, shutdown::Shutdown};
use alloy_signer_local::PrivateKeySigner;
use pervade_gateway::{
    Bindings, GatewayConfig, GatewayError, SystemResolver,
    service::{Gateway, NodeRpc, StatusBoard, result},
};
use pervade_rpc::{GatewayView, LocalCalls};
use pervade_storage::ExecutedBlock;
use serde_json::{Value, value::RawValue};
use std::{path::Path, sync::Arc};
use tokio::{
    sync::{
        Notify,
        broadcast::{self, error::RecvError},
        mpsc,
    },
    task::JoinHandle,
};

/// A gateway that is to run: what it may reach, and its account.
pub struct GatewayRole {
    /// Its ways to things.
    pub bindings: Bindings,
    /// Key of its account.
    pub key: PrivateKeySigner,
}

impl GatewayRole {
    /// Reads what the settings name; `None` if they name no gateway. `dev` is the account that a development network has for it.
    ///
    /// # Errors
    /// A file cannot be read, or there is no key.
    pub fn read(settings: &GatewaySettings, dev: Option<PrivateKeySigner>) -> Result<Option<Self>, NodeError> {
        if !settings.is_wanted() {
            return Ok(None);
        }
        let missing = || NodeError::Setting {
            setting: "gateway.key",
            reason: "is missing: a gateway signs what it reports with the key of its account".into(),
        };
        let key = match &settings.key {
            Some(key) => crate::keys::read_keystore(key, &crate::keys::read_password(settings.password.as_deref())?)?,
            None => dev.ok_or_else(missing)?,
        };
        Ok(Some(Self { bindings: bindings(settings.config.as_deref(), &settings.allow.0)?, key }))
    }
}

/// The bindings that a configuration file allows, and to these addresses.
///
/// # Errors
/// The file cannot be used, or an address is none.
pub fn bindings(file: Option<&Path>, allow: &[String]) -> Result<Bindings, NodeError> {
    let refused = |error| NodeError::Gateway(Box::new(error));
    let mut config = file.map(GatewayConfig::read).transpose().map_err(refused)?.unwrap_or_default();
    for url in allow {
        config.allow_url(url).map_err(refused)?;
    }
    Bindings::new(config, SystemResolver).map_err(refused)
}

/// What a node shows of its gateway.
pub struct Shown(pub StatusBoard);

impl GatewayView for Shown {
    fn status(&self) -> Value {
        serde_json::to_value(self.0.get()).unwrap_or_default()
    }
}

/// The node, seen from inside.
struct LocalNode {
    calls: LocalCalls,
    news: Arc<Notify>,
}

#[async_trait::async_trait]
impl NodeRpc for LocalNode {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let answer = self.calls.call(method, &params).await;
        let answer = answer.map_err(|error| GatewayError::Node { method, reason: error.to_string() })?;
        result(method, &answer)
    }

    async fn news(&self) {
        self.news.notified().await;
    }
}

/// A gateway that runs inside a node.
pub struct RunningGateway {
    /// Ends with the shutdown.
    pub task: JoinHandle<()>,
    /// Takes other ways to things. The gateway begins anew with them, and asks the chain what is open, as after a start.
    pub bindings: mpsc::Sender<Bindings>,
}

/// Starts the gateway; it ends with the shutdown.
pub fn start(
    role: GatewayRole,
    calls: LocalCalls,
    answers: &Answers,
    heads: &broadcast::Sender<ExecutedBlock>,
    status: StatusBoard,
    shutdown: Shutdown,
) -> RunningGateway {
    let news = answers.news.clone();
    let node = Arc::new(LocalNode { calls, news: news.clone() });
    tracing::info!(account = %role.key.address(), "gateway started");
    let mut heads = heads.subscribe();
    let (bindings, mut others) = mpsc::channel(1);
    let task = tokio::spawn(async move {
        let work = async {
            let mut bindings = role.bindings;
            loop {
                let gateway = Gateway::new(node.clone(), bindings, role.key.clone(), status.clone());
                tokio::select! {
                    () = Box::pin(gateway.run()) => return,
                    Some(other) = others.recv() => bindings = other,
                }
            }
        };
        let announce = async {
            // However many blocks were missed: there is news.
            while !matches!(heads.recv().await, Err(RecvError::Closed)) {
                news.notify_one();
            }
        };
        tokio::select! {
            () = shutdown.begun() => {}
            () = announce => {}
            () = work => {}
        }
    });
    RunningGateway { task, bindings }
}
