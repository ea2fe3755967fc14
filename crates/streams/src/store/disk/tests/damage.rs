//! A damaged file never yields a wrong row, also if an earlier release wrote it.

use std::path::PathBuf;

use super::*;

type Rows = Vec<(Bytes, Bytes)>;

fn files_in(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let read = |entry: fs::DirEntry| match directory.join(entry.name) {
        path if entry.is_dir => files_in(&path),
        path => vec![(path.clone(), fs::read(path).unwrap())],
    };
    fs::read_dir(directory).unwrap().into_iter().flat_map(read).collect()
}

/// Reads a store without a changelog in every way. It must have these rows, or report its corruption.
fn is_intact(directory: &Path, expected: &Rows) -> bool {
    let stores = DiskStores::open(directory).unwrap().with_unlogged(["store".to_owned()].into());
    let read = |store: Box<dyn ByteStore>| -> Result<(), BoxError> {
        assert_eq!(store.checkpoint(), Some(at(2)));
        assert_eq!(store.range(Bound::Unbounded, Bound::Unbounded).collect::<Result<Rows, _>>()?, *expected);
        expected.iter().try_for_each(|(key, value)| store.get(key).map(|found| assert_eq!(found.as_ref(), Some(value))))
    };
    let Err(error) = stores.open(TASK, "store").and_then(read) else { return true };
    assert!(error.to_string().contains("is corrupt"), "{error}");
    assert!(stores.open(TASK, "store").is_err_and(|error| error.to_string().contains("no changelog")));
    let restorable = stores.with_unlogged(BTreeSet::new()).open(TASK, "store").unwrap();
    assert!(restorable.checkpoint().is_none() && restorable.is_empty() && !restorable.is_corrupt());
    false
}

/// Damages each file in turn: deleted, emptied, truncated, zeroed, and with a flipped bit at `positions`.
fn sweep(directory: &Path, expected: &Rows, positions: impl Fn(&[u8]) -> Vec<usize>) {
    let (task, mut detected) = (directory.join("1_2"), 0);
    let files = files_in(&task);
    assert!(is_intact(directory, expected) && is_intact(directory, expected));
    for (damaged, bytes) in &files {
        let flipped =
            positions(bytes).into_iter().map(|at| [&bytes[..at], &[bytes[at] ^ 0x40], &bytes[at + 1..]].concat());
        let contents = [Vec::new(), bytes[..bytes.len() / 2].to_vec(), vec![0; bytes.len()]].into_iter().chain(flipped);
        for content in contents.map(Some).chain((files.len() > 1).then_some(None)) {
            fs::remove_dir_all(&task).unwrap();
            for (path, bytes) in &files {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                let content = if path == damaged { content.as_ref() } else { Some(bytes) };
                content.iter().for_each(|content| fs::replace_unsynced(path, content).unwrap());
            }
            detected += usize::from(!is_intact(directory, expected));
        }
    }
    assert!(detected > 3 * files.len(), "{detected}");
}

#[test]
fn damage_to_any_file_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = DiskStores::open(directory.path()).unwrap().open(TASK, "store").unwrap();
    for offset in [1, 2] {
        for key in (0..12).step_by(offset) {
            store.put(vec![key].into(), (key != 4 || offset == 1).then(|| vec![offset as u8; 900].into())).unwrap();
        }
        store.write_checkpoint(at(offset as i64)).unwrap();
    }
    let expected = rows(&*store, false);
    drop(store);
    sweep(directory.path(), &expected, |bytes| {
        let section_counts = (7..bytes.len()).filter(|at| bytes[at - 7..].starts_with(b"TOC!"));
        (0..bytes.len()).step_by(211).chain((0..bytes.len()).rev().take(400).step_by(7)).chain(section_counts).collect()
    });
}

#[test]
fn the_file_of_an_earlier_release_is_converted_unless_it_is_damaged() {
    const VALUE: &[u8] = b"5000500";
    let directory = tempfile::tempdir().unwrap();
    let expected = Rows::from([0, 5, 70_000].map(|len| (vec![b'k'; len].into(), VALUE.into())));
    fs::create_dir_all(directory.path().join("1_2")).unwrap();
    let database = redb::Database::create(directory.path().join("1_2/store.redb")).unwrap();
    let mut transaction = database.begin_write().unwrap();
    transaction.set_quick_repair(true);
    for (key, value) in &expected {
        transaction.open_table(legacy::ROW_TABLE).unwrap().insert(&**key, &**value).unwrap();
    }
    let checkpoint =
        [&[2][..], &2_i64.to_be_bytes(), &8_i64.to_be_bytes(), &9_i32.to_be_bytes(), &10_i64.to_be_bytes()];
    transaction.open_table(legacy::CHECKPOINT_TABLE).unwrap().insert((), &*checkpoint.concat()).unwrap();
    transaction.commit().unwrap();
    drop(database);
    assert_eq!(DiskStores::open(directory.path()).unwrap().dormant(), [(TASK, 2)].into());
    sweep(directory.path(), &expected, |bytes| (0..bytes.len()).filter(|at| bytes[*at..].starts_with(VALUE)).collect());
}
