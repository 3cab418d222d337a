//! The `[private]` section of the configuration.
use super::invalid_field;
use crate::limits::{PRIVATE_COMMIT_INTERVAL, PRIVATE_HEARTBEAT_INTERVAL, PRIVATE_INTERVAL_MAX};
use pervade_bindings::ConfigError;
use serde::Deserialize;
use std::time::Duration;

/// The settings for all private streams.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct PrivateSettings {
    /// The value of `batch.delay_ms`.
    #[serde(skip)]
    delay_ms: Option<u64>,
    heartbeat_seconds: u64,
}

impl Default for PrivateSettings {
    fn default() -> Self {
        Self { delay_ms: None, heartbeat_seconds: PRIVATE_HEARTBEAT_INTERVAL.as_secs() }
    }
}

impl PrivateSettings {
    pub(super) fn check(self) -> Result<Self, ConfigError> {
        if !(1..=PRIVATE_INTERVAL_MAX.as_secs()).contains(&self.heartbeat_seconds) {
            let problem = "must be between 1 and 86,400 seconds";
            return Err(invalid_field("private.heartbeat_seconds".to_owned(), self.heartbeat_seconds, problem));
        }
        Ok(self)
    }

    pub(super) fn with_delay(self, delay_ms: Option<u64>) -> Self {
        Self { delay_ms, ..self }
    }

    pub(crate) fn commit_interval(self) -> Duration {
        self.delay_ms.map_or(PRIVATE_COMMIT_INTERVAL, Duration::from_millis)
    }

    /// Returns whether the operator has asked for faster commitments than by default, which show when messages arrive.
    pub(crate) fn prefers_speed(self) -> bool {
        self.commit_interval() < PRIVATE_COMMIT_INTERVAL
    }

    pub(crate) fn heartbeat_interval(self) -> Duration {
        Duration::from_secs(self.heartbeat_seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_the_heartbeat_at_its_limits() {
        let check = |heartbeat_seconds| PrivateSettings { heartbeat_seconds, delay_ms: None }.check();
        assert!(check(1).is_ok() && check(86_400).is_ok());
        for value in [0, 86_401] {
            assert!(check(value).unwrap_err().to_string().contains("private.heartbeat_seconds"));
        }
    }
}
