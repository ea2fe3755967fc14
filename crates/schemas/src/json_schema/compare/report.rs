//! The list of differences, from what looks at the pairs find.

use std::collections::HashSet;

use super::pairs::{Comparison, Finding, ROOT};
use super::{Change, Difference};

/// Differences of one list.
const MAX_DIFFERENCES: usize = 1_000;
/// Bytes of the paths of a list, and as many of the pairs inside each other.
const MAX_PATHS_BYTES: usize = 4 << 20;
/// Pairs inside each other, down to a difference.
const MAX_DEPTH: usize = 1_000;
/// Pairs that one list takes findings from.
const MAX_LOOKS: usize = 20_000;

/// A pair whose findings are being listed.
struct Open {
    pair: usize,
    path: String,
    findings: std::vec::IntoIter<Finding>,
}

impl Comparison<'_> {
    /// All differences, or only those that break the reader. A pair inside itself is listed once.
    pub(super) fn differences(mut self, all: bool) -> Vec<Difference> {
        let too_complex = || vec![Difference { change: Change::SchemaTooComplex, path: "#/".to_owned() }];
        if !self.solve() {
            return too_complex();
        }
        let compatible = self.is_compatible(ROOT);
        if compatible && !all {
            return Vec::new();
        }
        let found = self.list(all);
        // The reasons may lie deeper than the list goes.
        if !compatible && found.iter().all(|found| found.change.is_compatible()) { too_complex() } else { found }
    }

    fn list(&mut self, all: bool) -> Vec<Difference> {
        let mut found = Vec::new();
        let mut inside = HashSet::from([ROOT]);
        let (mut looks, mut bytes) = (0, 0);
        let mut open = vec![self.open(ROOT, String::new())];
        while let Some(last) = open.last_mut() {
            match last.findings.next() {
                Some(_) if found.len() >= MAX_DIFFERENCES || bytes > MAX_PATHS_BYTES => break,
                Some(Finding::Change(path, change)) => {
                    if all || !change.is_compatible() {
                        bytes += last.path.len() + path.len();
                        found.push(Difference { change, path: format!("#/{}", join(&last.path, &path)) });
                    }
                }
                Some(Finding::Pair(path, pair)) => {
                    let path = join(&last.path, &path);
                    let wanted = (all || !self.is_compatible(pair)) && looks < MAX_LOOKS && open.len() < MAX_DEPTH;
                    if wanted && path.len() * open.len() <= MAX_PATHS_BYTES && inside.insert(pair) {
                        looks += 1;
                        open.push(self.open(pair, path));
                    }
                }
                None => {
                    inside.remove(&last.pair);
                    open.pop();
                }
            }
        }
        found
    }

    fn open(&mut self, pair: usize, path: String) -> Open {
        Open { pair, path, findings: self.look(pair, true).findings.into_iter() }
    }
}

fn join(outer: &str, inner: &str) -> String {
    if outer.is_empty() || inner.is_empty() { format!("{outer}{inner}") } else { format!("{outer}/{inner}") }
}
