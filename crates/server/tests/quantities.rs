//! Times, durations and sizes are understood or refused.
