//! Sequences of an operator's steps on a cluster with an archive. The cluster may refuse a step. After each step, a
//! node with an empty cache has to return all data that was written and not deleted, and nothing else.

mod data;
mod player;
mod site;
mod steps;

use anyhow::{Context as _, Result};

use super::scenarios::Script;
use super::{ScenarioOptions, ScenarioResult};
use player::Player;
use site::Site;
use steps::Sequence;

/// Plays a sequence up to its first violation.
pub(super) fn play(script: Script, options: &ScenarioOptions, result: &mut ScenarioResult) -> Result<()> {
    let sequence = Sequence::of(script, options.seed);
    let site = Site::new(options, sequence.store_kind)?;
    site.note(format_args!("{sequence:?}"));
    let mut player = Player::start(site, sequence.nodes, result)?;
    for step in sequence.steps {
        if !player.play(step).with_context(|| format!("at {step:?}"))? {
            break;
        }
    }
    Ok(())
}
