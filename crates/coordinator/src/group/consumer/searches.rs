//! [`Searches`]: finds the topics that the regular expressions of a group match.
//!
//! A client can build an expression whose search takes seconds. So a heartbeat has a budget of steps. A search that may
//! need more runs in the background, and a later heartbeat takes its result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use ottla_metadata::MetadataView;
use ottla_metadata::image::MetadataImage;

use super::topics;
use crate::group::api::TopicFilter;

/// Steps of the searches in one heartbeat: about 50 ms for the worst expression, and a fraction for a usual one.
const STEPS: usize = 16 << 20;

/// The searches of a group in the background.
#[derive(Debug, Default)]
pub(super) struct Searches {
    running: BTreeMap<Arc<str>, Arc<Search>>,
    /// The background had no place for a search of the last heartbeat.
    is_behind: bool,
}

#[derive(Debug)]
struct Search {
    regex: Arc<str>,
    topics: OnceLock<BTreeSet<String>>,
}

/// What a heartbeat searches.
pub(super) struct Round<'r> {
    pub(super) image: &'r MetadataImage,
    /// A search in the background takes the image of the time at which it begins.
    pub(super) metadata: &'r MetadataView,
    pub(super) filter: &'r TopicFilter,
}

impl Searches {
    /// Whether no search runs in the background.
    pub(super) fn are_over(&self) -> bool {
        self.running.is_empty()
    }

    /// Whether the last heartbeat has left a search out.
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Searches for the `wanted` expressions. Returns their visible topics, and those of searches that have ended.
    ///
    /// A search for an expression that is not `used` is given up.
    pub(super) fn run<'t>(
        &mut self,
        used: &BTreeSet<&str>,
        wanted: impl Iterator<Item = &'t str>,
        round: &Round<'_>,
    ) -> Vec<(Arc<str>, BTreeSet<String>)> {
        self.running.retain(|regex, _| used.contains(&**regex));
        self.is_behind = false;
        let (mut found, mut steps, mut names_bytes) = (Vec::new(), STEPS, None);
        for regex in wanted {
            if self.running.contains_key(regex) {
                continue;
            }
            let bytes =
                *names_bytes.get_or_insert_with(|| round.image.topics.iter().map(|topic| topic.name.len()).sum());
            // The heartbeat skips the estimate once its steps are spent, because the estimate parses the expression.
            if steps > 0 {
                steps = steps.saturating_sub(ottla_pattern::steps_of_whole(regex, bytes));
            }
            match round.filter.background().filter(|_| steps == 0) {
                None => found.push((regex.into(), topics::matching_topics(regex, round.image))),
                Some(run) => {
                    let search = Arc::new(Search { regex: regex.into(), topics: OnceLock::new() });
                    if !run(work(&search, round.metadata)) {
                        self.is_behind = true;
                        break;
                    }
                    self.running.insert(Arc::clone(&search.regex), search);
                }
            }
        }
        self.running.retain(|regex, search| {
            let topics = search.topics.get();
            found.extend(topics.map(|topics| (Arc::clone(regex), topics.clone())));
            topics.is_none()
        });
        found.iter_mut().for_each(|(_, topics)| topics.retain(|topic| round.filter.selects(topic)));
        found
    }
}

/// The work of a search. It does nothing if the group has given the search up.
fn work(search: &Arc<Search>, metadata: &MetadataView) -> Box<dyn FnOnce() + Send> {
    let (search, metadata) = (Arc::downgrade(search), metadata.clone());
    Box::new(move || {
        if let Some(search) = search.upgrade() {
            search.topics.get_or_init(|| topics::matching_topics(&search.regex, &metadata.current()));
        }
    })
}
