//! The options that an owner sets for a thing or fleet. They last for one generation.
use super::{
    IThings, Result, custom,
    entry::{EntryKind, Thing},
    registry,
    triggers::changes,
};
use crate::{Frame, error::no_value};
use alloy_primitives::B256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{ISemantics, OPTION_NO_LATEST, OPTION_URGENT};

pub(super) fn set(frame: &mut Frame<'_>, call: IThings::setOptionsCall) -> Result<IThings::setOptionsReturn> {
    let IThings::setOptionsCall { thing: name, options } = call;
    let mut thing = registry::owned(frame, name)?;
    if thing.kind() == EntryKind::Instance {
        return Err(custom(&IThings::InheritedFromFleet { thing: name }));
    }
    let stores_latest = options & OPTION_NO_LATEST == 0;
    // If storing could resume, the values from before the pause would pass for the latest ones.
    if options & !(OPTION_URGENT | OPTION_NO_LATEST) != 0 || (stores_latest && !thing.stores_latest()) {
        return Err(custom(&IThings::InvalidOptions { options }));
    }
    let stops_storing = thing.stores_latest() && !stores_latest;
    if stops_storing {
        thing.check_public(name)?;
        if thing.kind() != EntryKind::Fleet {
            return Err(custom(&IThings::NotFleet { thing: name }));
        }
        thing.check_unlocked(frame)?;
    }
    thing.set_options(frame, options)?;
    frame.emit(THINGS_ADDRESS, &IThings::OptionsSet { thing: name, options })?;
    // Urgency does not affect execution. It is not locked, so a notice would let the owner drain a bound trigger.
    if stops_storing {
        changes::reconfigured(frame, name, &thing)?;
    }
    Ok(IThings::setOptionsReturn {})
}

pub(super) fn get(frame: &mut Frame<'_>, call: IThings::optionsOfCall) -> Result<u8> {
    Ok(Thing::load_any(frame, call.thing)?.options())
}

/// Returns the generation whose latest values `source` shows, which is zero for a contract.
///
/// # Errors
/// Reverts if it belongs to a fleet that stores no latest values, or is retired.
pub(crate) fn latest_generation(frame: &mut Frame<'_>, source: B256) -> Result<u64> {
    let thing = Thing::at(frame, source)?;
    if !thing.stores_latest() {
        return Err(custom(&ISemantics::LatestNotStored { source }));
    }
    // An instance of a retired fleet no longer knows its last generation.
    if thing.generation() > 0 && !thing.is_registered() {
        return Err(no_value());
    }
    Ok(thing.generation())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counting_host::CountingHost;
    use alloy_primitives::Address;

    #[test]
    fn a_trigger_makes_only_a_single_public_thing_urgent() {
        use EntryKind::{Fleet, Instance, Single};
        let found = [(Single, false), (Single, true), (Fleet, false), (Instance, false)].map(|(kind, is_private)| {
            CountingHost::new().run(|frame| {
                let mut thing = Thing::at(frame, B256::ZERO)?;
                thing.register(frame, kind, IThings::KeyType::None, Address::ZERO, "urn:x")?;
                if is_private {
                    thing.set_private(frame)?;
                }
                assert!(!thing.is_urgent());
                thing.set_has_triggers(frame, true).map(|()| thing.is_urgent())
            })
        });
        assert_eq!(found, [true, false, false, false]);
    }
}
