//! Tries many pairs and holds in one run, each on new data, to find those that are worth a run of
//! their own. Restoring a snapshot costs far more than the requests of an experiment.
//!
//! Screening only orders experiments. Earlier rounds leave data behind, so it can miss a race and
//! can suspect a correct pair.

mod changes;
mod rounds;

use crate::experiment::{Group, Request, identify};
use crate::history::Identity;
use crate::judge::Judge;
use crate::kinds::{Name, Schedule, Standalone};
use crate::planning::{Entry, Planning, Selected, Stage};
use crate::script::Script;
use crate::search::hash;
use crate::{Trial, Verdict, pairing, requests};
use serde::{Deserialize, Serialize};
use squall_engine::subject::PlanError;
use std::collections::{BTreeMap, BTreeSet};

/// More pairs would save little, and their data would slow down the reads.
const PAIRS_PER_RUN: usize = 8;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Screen {
    pairs: Vec<Group>,
}

/// The result of screening. Experiments appear as the results of [`to_key`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Screening {
    /// The experiments that had the result of a sequential round.
    pub(crate) clean: BTreeSet<u64>,
    pub(crate) suspects: BTreeMap<u64, Suspect>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Suspect {
    /// The surveys that the experiment needs.
    pub(crate) surveys: BTreeSet<Identity>,
    /// A hash of the held step and of the fields that differ.
    symptom: u64,
    /// Whether an earlier suspect has the same symptom.
    is_similar: bool,
}

impl Suspect {
    pub(crate) fn stage(&self) -> Stage {
        if self.is_similar { Stage::SimilarSuspect } else { Stage::Suspect }
    }
}

impl Screening {
    pub(crate) fn merge(&mut self, mut other: Screening) {
        self.clean.append(&mut other.clean);
        for (key, suspect) in other.suspects {
            let is_similar = self.suspects.values().any(|own| own.symptom == suspect.symptom);
            self.suspects.entry(key).or_insert(Suspect { is_similar, ..suspect });
        }
    }

    pub(crate) fn has(&self, key: u64) -> bool {
        self.clean.contains(&key) || self.suspects.contains_key(&key)
    }

    pub(crate) fn count(&self) -> usize {
        self.clean.len() + self.suspects.len()
    }
}

/// Identifies an experiment both in a screening run and in a run of its own. `held` is the key of
/// the first request's step, or `None` if the requests are sent at once.
pub(crate) fn to_key<'a>(requests: impl Iterator<Item = &'a Request>, held: Option<u64>) -> u64 {
    hash(&format!("{} {held:?}", identify(requests, &Schedule::Survey)))
}

/// Returns the surveys of a pair's requests, and the plain ones of their operations and setup.
fn list_surveys(pair: &Group) -> BTreeSet<Identity> {
    let plain =
        pair.operations().map(|name| Request { operation: name.clone(), ..Request::default() });
    let own =
        pair.requests.iter().map(|own| Request { client: 0, replica: 0, values: 0, ..own.clone() });
    plain.chain(own).map(|request| identify([&request].into_iter(), &Schedule::Survey)).collect()
}

/// Returns the pairs of writes that use the same resource, the most promising first.
fn list_pairs(planning: &Planning<'_>, selected: &Selected<'_>) -> Vec<(Stage, Group)> {
    let config = &planning.config;
    let list_valid = |name: &String| requests::list_valid(name, &config.operations[name]);
    let variants = Vec::from_iter(selected.writes.iter().map(list_valid));
    let mut ranked = Vec::new();
    for (index, first) in variants.iter().enumerate() {
        for second in &variants[index..] {
            let is_same = first[0].operation == second[0].operation;
            let Some(distance) =
                pairing::measure_distance(config, &first[0].operation, &second[0].operation)
            else {
                continue;
            };
            for (position, one) in first.iter().enumerate() {
                for other in &second[if is_same { position } else { 0 }..] {
                    let stage =
                        pairing::adjust_for_fields(config, [one, other], Stage::SameResource);
                    let Some(stage) = stage else { continue };
                    let variant_count = u8::from(!one.is_plain()) + u8::from(!other.is_plain());
                    let mut pairs = pairing::list_pairs(planning, [one, other], &[]);
                    // The first choice of replicas stands for the other.
                    let replica = pairs.first().map(|pair| pair.requests[1].replica);
                    pairs.retain(|pair| Some(pair.requests[1].replica) == replica);
                    pairs.retain(|pair| selected.is_in_shard(pair.share()));
                    // Two fields of one update are as likely to race as two whole requests.
                    let is_first =
                        variant_count == 0 || is_same && one != other && variant_count == 2;
                    let stage = match (stage, distance > 1, is_first) {
                        (Stage::SameResource, false, true) => Stage::FirstScreens,
                        (Stage::SameResource, false, false) | (Stage::SameResource, true, true) => {
                            Stage::Screens
                        }
                        _ => Stage::MoreScreens,
                    };
                    let rank = (stage, distance);
                    ranked.extend(pairs.into_iter().map(|pair| (rank, Group::of(pair))));
                }
            }
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|((stage, _), pair)| (stage, pair)).collect()
}

impl Standalone for Screen {
    fn name() -> Name {
        Name { key: "screens", noun: "screening run" }
    }

    fn list(planning: &Planning<'_>, selected: &Selected<'_>) -> Vec<Entry> {
        let mut entries = Vec::new();
        for batch in list_pairs(planning, selected).chunks(PAIRS_PER_RUN) {
            let (stages, pairs): (Vec<Stage>, _) = batch.iter().cloned().unzip();
            let mut experiment = planning.new_standalone(Schedule::Screen(Screen { pairs }));
            experiment.reads = planning.list_all_reads();
            entries.push(Entry::new(stages[0], 0, experiment));
        }
        entries
    }

    fn groups(&self) -> Vec<&Group> {
        self.pairs.iter().collect()
    }

    fn is_valid(&self) -> bool {
        self.pairs.iter().all(|pair| pair.requests.iter().map(|own| own.client).eq(0..2))
    }

    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let mut shared = rounds::Shared::default();
        for pair in &self.pairs {
            // A pair that cannot be screened is left to its own runs.
            let _ = rounds::screen(script, pair, &mut shared, &mut trial.screening);
        }
        Ok(())
    }

    fn decide(
        &self,
        _: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        verdict.result.screening = Some(trial.screening.clone());
        Ok(())
    }
}
