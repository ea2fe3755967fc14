//! A configured node whose data is missing does not start.
