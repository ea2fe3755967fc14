//! The reasons for which a segment may be deleted from remote storage.
