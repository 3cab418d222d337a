//! The part of the model that decides when `Threshold` and `Geofence` send a notice. It keeps every reading.

/// One live excursion with the normal readings after it, or one backlog.
#[derive(Default)]
struct Episode {
    /// The time before which readings belong to earlier episodes.
    floor: u64,
    times: Vec<u64>,
    /// The times of consecutive readings that counted as one excursion.
    bridged: Vec<u64>,
    has_notified: bool,
}

/// The episodes of the live and of the late state.
#[derive(Default)]
pub struct Bridges([Vec<Episode>; 2]);

impl Bridges {
    pub fn start_backlog(&mut self, floor: u64) {
        self.0[1].push(Episode { floor, ..Episode::default() });
    }

    /// Records a reading, given whether its state had fired before it and after it. Returns whether a notice is due.
    pub fn receive(&mut self, time: u64, is_late: bool, is_back: bool, [before, after]: [bool; 2]) -> bool {
        let splits = is_back && self.0.iter().any(|episodes| may_bridge(episodes, time));
        let episodes = &mut self.0[usize::from(is_late)];
        if !is_late && !before && after {
            let floor = episodes.iter().flat_map(|it| it.bridged.iter().copied()).max().unwrap_or(0);
            episodes.push(Episode { floor, ..Episode::default() });
        }
        let Some(Episode { floor, times, bridged, has_notified }) = episodes.last_mut() else { return false };
        let continues = before && after;
        if continues {
            bridged.extend([times[times.len() - 1], time]);
        }
        times.push(time);
        let is_ordered = (times.is_sorted() || times.iter().rev().is_sorted()) && times.iter().all(|it| *it >= *floor);
        is_late && (splits || (continues && !is_ordered)) && !std::mem::replace(has_notified, true)
    }
}

fn may_bridge(episodes: &[Episode], time: u64) -> bool {
    let Some((last, earlier)) = episodes.split_last() else { return false };
    (last.bridged.iter().any(|it| *it <= time) && last.bridged.iter().any(|it| *it > time))
        || (time < last.floor && earlier.iter().any(|it| !it.bridged.is_empty()))
}
