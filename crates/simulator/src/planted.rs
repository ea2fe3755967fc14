//! Attributes the failure of a run with several planted bugs to one of them.

/// A bug that makes the run fail on its own, and that failure. `run` repeats the run with some of the bugs.
pub(crate) fn cause<'a, B, F>(bugs: &'a [B], failure: F, run: &impl Fn(&[B]) -> Option<F>) -> Option<(&'a B, F)> {
    if bugs.len() <= 1 {
        return Some((bugs.first()?, failure));
    }
    bugs.chunks(bugs.len().div_ceil(2)).find_map(|half| cause(half, run(half)?, run))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bug_that_suffices_is_the_cause() {
        let bugs = [0, 1, 2, 3, 4];
        for bug in &bugs {
            assert_eq!(cause(&bugs, (), &|some| some.contains(bug).then_some(())), Some((bug, ())));
        }
        assert_eq!(cause(&bugs, (), &|some| (some.len() > 1).then_some(())), None);
    }
}
