//! The gateway's TOML configuration: the settings of the service, next to those of the bindings ([`BindingsConfig`]).
//!
//! ```toml
//! ca = ["consortium-ca.pem"]        # additional trusted certificate authorities
//! attempt_ms = 10000                # timeout of one attempt, at most 10,000
//! never_rolled_back = false         # if true, open commands are still sent after a reboot
//!
//! [fees]                            # optional; in wei per gas
//! max_per_gas = 1000000000          # nothing is sent while the base fee and the tip exceed this
//!
//! [batch]                           # optional
//! delay_ms = 100                    # the time between two batches that are not full
//!
//! [private]                         # optional; for private streams
//! heartbeat_seconds = 60            # the time without a commitment after which an empty one is sent
//!
//! [[allow]]                         # everything else is denied
//! scheme = "https"
//! host = "*.carrier.example"        # a host name, an IP address or a subdomain wildcard
//! port = 8443                       # defaults to the scheme's port
//! path = "/v1/quotes/*"             # * matches within a segment, a trailing ** matches any suffix
//! tenants = ["0xf39F…2266"]         # the owners whose things may use the rule, or "*" for anyone
//! operations = ["read"]             # read, write, invoke or subscribe
//!
//! [[alias]]                         # required to reach a non-public address
//! host = "plc-7.plant.example"
//! address = "10.20.0.7"
//!
//! [[credential]]
//! host = "api.carrier.example"
//! port = 8443
//! kind = "bearer"                   # basic, bearer, apikey or certificate
//! secret = "carrier.token"          # a file whose first line is the secret
//! tenants = ["0xf39F…2266"]
//! operations = ["read"]
//!
//! [[tenant]]                        # optional; overrides a tenant's budget and shares
//! account = "0xf39F…2266"
//! gas = 20000000
//!
//! [[ipfs]]
//! url = "http://127.0.0.1:8080"     # an IPFS gateway or local node; needs an allow rule and possibly an alias
//! ```
//!
//! Each binding may have a section of its own, such as `[[broker]]` for MQTT. File paths are relative to the
//! directory of the configuration file.
mod batch;
mod private;
mod tenants;
#[cfg(test)]
mod tests;

pub(crate) use private::PrivateSettings;
pub(crate) use tenants::TenantLimits;

use crate::{GatewayError, limits::BATCH_DELAY_MS};
use batch::BatchSettings;
use pervade_bindings::{Bindings, BindingsConfig, ConfigError, Resolve, Tenant};
use serde::Deserialize;
use std::{collections::BTreeMap, net::SocketAddr, path::Path, sync::Arc};
use tenants::{RawTenant, divide_capacity};

/// The top-level fields that belong to no single binding.
const FIELDS: &[&str] = &[
    "ca",
    "attempt_ms",
    "never_rolled_back",
    "fees",
    "batch",
    "private",
    "allow",
    "alias",
    "credential",
    "ipfs",
    "keys",
    "tenant",
];

/// A validated gateway configuration. The default configuration allows nothing.
#[derive(Debug, Clone)]
pub struct GatewayConfig {
    pub(crate) bindings: BindingsConfig,
    service: ServiceFields,
    /// Whether a tenant without its own gas budget gets the default one. Otherwise its gas is unlimited.
    has_default_budget: bool,
}

/// The fields of the configuration file that the bindings do not read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ServiceFields {
    never_rolled_back: bool,
    fees: FeeSettings,
    batch: BatchSettings,
    private: PrivateSettings,
    tenant: Vec<RawTenant>,
}

/// The highest price that the gateway offers, in wei per gas.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct FeeSettings {
    pub(crate) max_per_gas: Option<u64>,
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self { bindings: BindingsConfig::default(), service: ServiceFields::default(), has_default_budget: true }
    }
}

impl GatewayConfig {
    /// Reads and validates a configuration file and the files that it refers to.
    ///
    /// # Errors
    /// Returns a [`GatewayError::Config`] that names the invalid field.
    pub fn read(file: &Path) -> Result<Self, GatewayError> {
        let (bindings, service) = BindingsConfig::read_with::<ServiceFields>(file, FIELDS)?;
        Ok(Self { bindings, service: service.check()?, has_default_budget: true })
    }

    /// Reads an optional file, and adds URLs and an address for webhooks that `tenants` may use.
    ///
    /// # Errors
    /// Returns an error if the file or a URL is invalid, or if there are URLs but no tenants.
    pub fn from_flags(
        file: Option<&Path>,
        allow: &[String],
        tenants: &[Tenant],
        webhooks: Option<SocketAddr>,
    ) -> Result<Self, GatewayError> {
        let mut config = file.map(Self::read).transpose()?.unwrap_or_default();
        for url in allow {
            config.bindings.allow_url(url, tenants)?;
        }
        if let Some(address) = webhooks {
            config.bindings.listen_for_webhooks(address, tenants)?;
        }
        Ok(config)
    }

    /// Removes the gas limit of the tenants that have no budget of their own, as suits a development network.
    pub fn remove_default_budget(&mut self) {
        self.has_default_budget = false;
    }
}

impl ServiceFields {
    fn check(self) -> Result<Self, ConfigError> {
        let batch = self.batch.check()?;
        let private = self.private.check()?.with_delay(batch.delay_ms);
        Ok(Self { batch, private, ..self })
    }
}

/// The settings with which the service runs.
#[derive(Debug)]
pub(crate) struct ServiceSettings {
    pub(crate) tenants: BTreeMap<Tenant, TenantLimits>,
    /// Whether the host never returns to a snapshot or image, so that the journal is still complete after a reboot.
    pub(crate) never_rolled_back: bool,
    pub(crate) fees: FeeSettings,
    /// The time between two public batches that are not full.
    pub(crate) batch_delay_ms: u64,
    pub(crate) private: PrivateSettings,
}

/// A configuration that is ready to run: the bindings that it allows, and the settings of the service.
#[derive(Clone)]
pub struct GatewaySetup {
    pub(crate) bindings: Arc<Bindings>,
    pub(crate) settings: Arc<ServiceSettings>,
}

impl GatewaySetup {
    /// Creates the bindings, which use `resolver` for DNS lookups, and divides the gateway among their tenants.
    ///
    /// # Errors
    /// Returns [`GatewayError::Config`] if a configured certificate or a `[[tenant]]` section is invalid.
    pub fn new(config: GatewayConfig, resolver: impl Resolve + 'static) -> Result<Self, GatewayError> {
        let GatewayConfig { bindings, service, has_default_budget } = config;
        if let Some(destination) = bindings.shared_destination() {
            tracing::warn!(
                destination,
                "several tenants can reach this destination, and so use each other's devices; unless they trust each \
                 other, give each an [[allow]] section with a path of its own"
            );
        }
        let bindings = Bindings::new(bindings, resolver)?;
        let settings = ServiceSettings {
            tenants: divide_capacity(bindings.tenants().named(), &service.tenant, has_default_budget)?,
            never_rolled_back: service.never_rolled_back,
            fees: service.fees,
            batch_delay_ms: service.batch.delay_ms.unwrap_or(BATCH_DELAY_MS),
            private: service.private,
        };
        Ok(Self { bindings: Arc::new(bindings), settings: Arc::new(settings) })
    }

    /// Returns the protocol bindings.
    pub fn bindings(&self) -> &Bindings {
        &self.bindings
    }
}

fn invalid_field(field: String, value: impl ToString, problem: &'static str) -> ConfigError {
    ConfigError::Field { field, value: value.to_string(), problem }
}
