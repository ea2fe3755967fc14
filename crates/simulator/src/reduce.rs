//! Reduces a failing plan to the steps and features that its failure needs.

use anyhow::Context;

use crate::plan::{Plan, Selection};
use crate::search::Report;

pub(crate) fn run(seed: u64, mut selection: Selection) -> anyhow::Result<()> {
    let mut smallest = Report::of(seed, &selection);
    let kind = smallest.kind().context("the seed does not fail")?.to_owned();
    let mut fails = |selection: Selection| {
        let report = Report::of(seed, &selection);
        (report.kind() == Some(&kind)).then(|| smallest = report).is_some()
    };
    let features = Plan::new(seed, &selection).features;
    selection.features =
        Some(minimize(features, |kept| fails(Selection { features: Some(kept), ..selection.clone() })));
    let steps = Plan::new(seed, &selection).steps.iter().map(|step| step.number).collect();
    selection.steps = Some(minimize(steps, |kept| fails(Selection { steps: Some(kept), ..selection.clone() })));
    let quote = |flag: String| if flag.contains(' ') { format!(" \"{flag}\"") } else { format!(" {flag}") };
    let flags: String = selection.flags().into_iter().map(quote).collect();
    println!("{}cargo xtask sim deployment replay {seed}{flags}", smallest.output);
    Ok(())
}

/// Removes ever smaller ranges of the items, as long as the rest still fails.
fn minimize<T: Clone>(mut items: Vec<T>, mut fails: impl FnMut(Vec<T>) -> bool) -> Vec<T> {
    let mut size = items.len();
    while size > 0 {
        let mut end = items.len();
        while end > 0 {
            let start = end.saturating_sub(size);
            if fails([&items[..start], &items[end..]].concat()) {
                items.drain(start..end);
            }
            end = start;
        }
        size = (size / 2).min(items.len());
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_necessary_items_remain() {
        for bits in 0..128 {
            let needed: Vec<u8> = (0..7).filter(|item| bits >> item & 1 == 1).collect();
            assert_eq!(minimize((0..7).collect(), |kept| needed.iter().all(|item| kept.contains(item))), needed);
        }
    }
}
