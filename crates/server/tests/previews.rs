//! A destructive action executes its preview, or refuses.
