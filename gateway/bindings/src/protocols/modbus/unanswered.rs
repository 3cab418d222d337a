//! The RTU units that may still send the response to an earlier read.
use super::line::Endpoint;
use crate::limits::MODBUS_FAULTS_MAX;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// The units whose last read had no response, oldest first. All lines share the list, because a line is closed while no
/// thing uses it, and an adapter can pass a late response to the next connection.
#[derive(Debug, Default)]
pub(super) struct UnansweredUnits(Mutex<VecDeque<(Endpoint, u8)>>);

impl UnansweredUnits {
    /// Adds a unit. A full list forgets the unit whose read was longest ago.
    pub(super) fn insert(&self, endpoint: &Endpoint, unit: u8) {
        self.remove(endpoint, unit);
        let mut units = self.0.lock();
        if units.len() >= MODBUS_FAULTS_MAX {
            units.pop_front();
        }
        units.push_back((endpoint.clone(), unit));
    }

    /// Removes a unit, and returns whether it was in the list.
    pub(super) fn remove(&self, endpoint: &Endpoint, unit: u8) -> bool {
        let mut units = self.0.lock();
        let position = units.iter().position(|(known, number)| *number == unit && known == endpoint);
        position.and_then(|position| units.remove(position)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_list_forgets_its_oldest_unit() {
        let adapter = |port: usize| Endpoint::RtuOverTcp(([127, 0, 0, 1], u16::try_from(port).unwrap()).into());
        let units = UnansweredUnits(Mutex::new((1..MODBUS_FAULTS_MAX).map(|port| (adapter(port), 1)).collect()));
        units.insert(&adapter(0), 1);
        assert_eq!(units.0.lock().front(), Some(&(adapter(1), 1)));
        units.insert(&adapter(0), 2);
        assert_eq!([1, 2, 2].map(|port| units.remove(&adapter(port), 1)), [false, true, false]);
    }
}
