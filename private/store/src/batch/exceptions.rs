//! [`Exceptions`]: what a tombstone spares.
use alloy_primitives::B256;
use pervade_contracts::private::SparedDays;
use std::{ops::Deref, sync::Arc};

/// The exceptions of a tombstone. A fleet can have many thousands, so they are ordered by device.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exceptions(Arc<[SparedDays]>);

impl Exceptions {
    /// Returns the exceptions that apply to a device, including those for all devices.
    pub(crate) fn for_device(&self, tag: B256) -> impl Iterator<Item = &SparedDays> {
        self.naming(B256::ZERO).chain(self.naming(tag))
    }

    fn naming(&self, device: B256) -> impl Iterator<Item = &SparedDays> {
        let first = self.0.partition_point(|spared| spared.device < device);
        self.0[first..].iter().take_while(move |spared| spared.device == device)
    }
}

impl Deref for Exceptions {
    type Target = [SparedDays];

    fn deref(&self) -> &[SparedDays] {
        &self.0
    }
}

impl FromIterator<SparedDays> for Exceptions {
    fn from_iter<I: IntoIterator<Item = SparedDays>>(exceptions: I) -> Self {
        let mut exceptions = Vec::from_iter(exceptions);
        exceptions.sort_by_key(|spared| spared.device);
        Self(exceptions.into())
    }
}
