//! Simulated shards, each of which evaluates parts of queries over its own series.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use quorate_series::{Labels, SampleColumns};

use super::{Memory, ScriptError, TestStorage};
use crate::eval_part;
use crate::part::{PartAnswer, PartRequest};
use crate::source::{SelectRequest, SeriesCursor, Source, SourceError};

/// Simulated shards, each with some of the series. As in a cluster, the series of a target are on one shard.
#[derive(Debug)]
pub struct Shards(Vec<Memory>);

impl Shards {
    /// Creates `count` empty shards.
    pub fn new(count: usize) -> Shards {
        Shards((0..count).map(|_| Memory::default()).collect())
    }
}

impl TestStorage for Shards {
    fn clear(&mut self) -> Result<(), ScriptError> {
        self.0.iter_mut().try_for_each(Memory::clear)
    }

    fn append(&mut self, series: &[(Labels, SampleColumns)]) -> Result<(), ScriptError> {
        for one in series {
            let mut hasher = DefaultHasher::new();
            match (one.0.get("job"), one.0.get("instance")) {
                (None, None) => one.0.hash(&mut hasher),
                target => target.hash(&mut hasher),
            }
            let shard = hasher.finish() as usize % self.0.len();
            self.0[shard].append(std::slice::from_ref(one))?;
        }
        Ok(())
    }

    fn source(&self) -> &dyn Source {
        self
    }
}

impl Source for Shards {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let mut all = Vec::new();
        for shard in &self.0 {
            all.extend(shard.select(request)?);
        }
        all.sort_by(|a, b| a.labels().cmp(b.labels()));
        Ok(all)
    }

    fn evaluates_parts(&self) -> bool {
        true
    }

    fn keeps_targets_together(&self) -> bool {
        true
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let mut answers = Vec::new();
        for shard in &self.0 {
            let mut series = Vec::new();
            let end = eval_part(request.query, &request.spec, shard, request.abort, &mut |one| {
                series.push(one);
                Ok(())
            });
            match end.map_err(SourceError::new)? {
                Some(end) => answers.push(PartAnswer { series, end }),
                None => return Ok(None),
            }
        }
        Ok(Some(answers))
    }
}
