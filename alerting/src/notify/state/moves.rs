//! Maps the position of each integration in an old configuration to its position in a new one.

use std::collections::HashMap;
use std::rc::Rc;

use crate::notify::config::NotifyConfig;
use crate::notify::receivers::Integration;

/// The new position of each integration, keyed by receiver and indexed by the old position. `None` means that the
/// integration was removed. Only receivers with an integration that has moved or was removed are listed.
pub(super) struct Moves<'a>(HashMap<&'a str, Rc<[Option<u32>]>>);

impl<'a> Moves<'a> {
    pub(super) fn between(old: &'a NotifyConfig, new: &NotifyConfig) -> Moves<'a> {
        let mut of_schedules = vec![None; old.on_call.integrations.len()];
        for (owner, before) in &old.on_call.positions {
            if let Some(now) = new.on_call.positions.get(owner) {
                let own = new_positions(old.integrations(owner), new.integrations(owner));
                for (before, position) in before.clone().zip(own) {
                    of_schedules[before as usize] = position.map(|position| now.start + position);
                }
            }
        }
        let of_schedules: Rc<[Option<u32>]> = of_schedules.into();
        let moves = old.receivers.keys().map(|name| {
            let positions = match [old, new].map(|config| config.on_call.schedules.contains_key(name)) {
                [true, true] => of_schedules.clone(),
                [false, false] => new_positions(old.integrations(name), new.integrations(name)).into(),
                // The receiver has gained or lost a schedule, so it now reaches other people. They haven't been
                // notified of anything, so no delivery state is carried over.
                _ => return (name.as_str(), Rc::from([None])),
            };
            (name.as_str(), positions)
        });
        let is_moved =
            |positions: &[Option<u32>]| (0..).zip(positions).any(|(before, now)| *now != Some(before));
        Moves(moves.filter(|(_, positions)| is_moved(positions)).collect())
    }

    pub(super) fn of(&self, receiver: &str) -> Option<&[Option<u32>]> {
        self.0.get(receiver).map(|positions| &**positions)
    }
}

/// Returns the position in `now` of each integration of `before`, or `None` if it is gone. Integrations of the same
/// kind are paired in their order.
fn new_positions(before: &[Integration], now: &[Integration]) -> Vec<Option<u32>> {
    let mut by_kind: HashMap<&str, Vec<u32>> = HashMap::new();
    for (position, integration) in (0..u32::try_from(now.len()).unwrap_or(u32::MAX)).zip(now).rev() {
        by_kind.entry(integration.kind()).or_default().push(position);
    }
    before
        .iter()
        .map(|integration| by_kind.get_mut(integration.kind())?.pop())
        .collect()
}
