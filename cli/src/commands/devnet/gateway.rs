//! The gateway of a local network, which runs inside the first validator.
use crate::{CliError, commands::founding::GATEWAY_KEY, testnet::Testnet};
use clap::Args;
use std::{net::SocketAddr, path::PathBuf};

/// The arguments that enable the gateway.
#[derive(Debug, Args)]
#[command(next_help_heading = "Gateway")]
pub struct DevnetGatewayArgs {
    /// URL prefixes that a gateway in the first validator may connect to for any account, such as
    /// mqtt://localhost:1883
    #[arg(long = "gateway.allow", value_name = "URLS", value_delimiter = ',')]
    pub allow: Vec<String>,
    /// Address on which that gateway receives webhooks, such as 127.0.0.1:8090
    #[arg(long = "gateway.webhooks", value_name = "ADDRESS")]
    pub webhooks: Option<SocketAddr>,
    /// TOML file with further URLs and credentials for that gateway
    #[arg(long = "gateway", value_name = "FILE")]
    pub config: Option<PathBuf>,
}

impl DevnetGatewayArgs {
    /// Returns the first validator's additional arguments.
    pub(super) fn node_arguments(&self, testnet: &Testnet) -> Result<Vec<String>, CliError> {
        let mut arguments = Vec::new();
        if !self.allow.is_empty() {
            arguments.push(format!("--gateway.allow={}", self.allow.join(",")));
        }
        arguments.extend(self.webhooks.map(|address| format!("--gateway.webhooks={address}")));
        if let Some(file) = &self.config {
            let file = file.canonicalize().map_err(CliError::file("open", file))?;
            arguments.push(format!("--gateway={}", file.display()));
        }
        if arguments.is_empty() {
            return Ok(arguments);
        }
        // Named tenants have a larger gas budget than those that `*` covers.
        let members = testnet.spec.pervade().into_iter().flat_map(|pervade| pervade.members.iter());
        let tenants: String = members
            .flat_map(pervade_chainspec::MemberConfig::all_accounts)
            .map(|account| format!("{account},"))
            .collect();
        arguments.push(format!("--gateway.tenants={tenants}*"));
        let [key, password] = GATEWAY_KEY;
        arguments.extend([format!("--gateway.key={key}"), format!("--gateway.password={password}")]);
        Ok(arguments)
    }
}
