use super::*;
use crate::store::{StateFull, StateLimit};

const TASK: TaskId = TaskId { subtopology: 1, partition: 2 };

fn put(store: &mut dyn ByteStore, key: u32, value: Option<u32>) {
    let bytes = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
    store.put(bytes(key), value.map(bytes)).unwrap();
}

fn rows(store: &dyn ByteStore, from_end: bool) -> Vec<(Bytes, Bytes)> {
    let rows = store.range(Bound::Unbounded, Bound::Unbounded);
    if from_end { rows.rev().map(Result::unwrap).collect() } else { rows.map(Result::unwrap).collect() }
}

#[test]
fn a_store_on_disk_answers_like_one_in_memory() {
    let directory = tempfile::tempdir().unwrap();
    let stores = DiskStores::open(directory.path()).unwrap();
    let (mut disk, mut memory) = (stores.open(TASK, "store").unwrap(), MemoryStore::default());
    let mut random = 1_u32;
    for step in 0..5000 {
        random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let (key, value) = ((random >> 8) % 500, (random & 3 != 0).then_some(step));
        put(&mut *disk, key, value);
        put(&mut memory, key, value);
        if step % 700 == 0 {
            let (offset, written_ms) = (step.into(), step.into());
            disk.write_checkpoint(Checkpoint { offset, observed_ms: 0, sequence: 0, written_ms }).unwrap();
        }
        if step % 1100 == 0 {
            disk.remove_below(&(step / 20).to_be_bytes()).unwrap();
            memory.remove_below(&(step / 20).to_be_bytes()).unwrap();
        }
        let key = key.to_be_bytes();
        assert_eq!(disk.get(&key).unwrap(), memory.get(&key).unwrap());
    }
    for from_end in [false, true] {
        assert_eq!(rows(&*disk, from_end), rows(&memory, from_end));
    }
    let (mut ends, mut both) = (disk.range(Bound::Unbounded, Bound::Unbounded), Vec::new());
    while let Some(row) = ends.next() {
        both.extend([Some(row), ends.next_back()].into_iter().flatten().map(Result::unwrap));
    }
    both.sort();
    assert_eq!(both, rows(&memory, false));
}

#[test]
fn a_store_is_opened_as_its_checkpoint_says() {
    let directory = tempfile::tempdir().unwrap();
    let checkpoint = Checkpoint { offset: 7, observed_ms: 8, sequence: 9, written_ms: 10 };
    let stores = DiskStores::open(directory.path()).unwrap();
    let mut store = stores.open(TASK, "store").unwrap();
    assert_eq!(store.checkpoint(), None);
    put(&mut *store, 1, Some(1));
    store.write_checkpoint(checkpoint).unwrap();
    put(&mut *store, 1, Some(2));
    drop((store, stores));

    let stores = DiskStores::open(directory.path()).unwrap();
    let mut store = stores.open(TASK, "store").unwrap();
    assert_eq!(store.checkpoint(), Some(checkpoint));
    assert_eq!(rows(&*store, false).len(), 1);
    assert_eq!(store.get(&[0, 0, 0, 1]).unwrap().unwrap(), [0, 0, 0, 1].as_slice());
    store.put(Bytes::from_static(b"much"), Some(vec![0; 16 << 20].into())).unwrap();
    assert!(stores.open(TASK, "store").is_err(), "two threads would write the same rows");
    drop(store);
    let store = stores.open(TASK, "store").unwrap();
    assert!(store.checkpoint().is_none() && store.is_empty(), "rows without a checkpoint are worth nothing");
    drop(store);
}

/// Each update counted as a new row, so a busy store wrote early, and a crash cost a restoration from the beginning.
#[test]
fn updates_of_a_row_keep_the_checkpoint() {
    let directory = tempfile::tempdir().unwrap();
    let checkpoint = Checkpoint { offset: 7, observed_ms: 8, sequence: 9, written_ms: 10 };
    let stores = DiskStores::open(directory.path()).unwrap();
    let mut store = stores.open(TASK, "store").unwrap();
    store.write_checkpoint(checkpoint).unwrap();
    let value = Bytes::from(vec![0; 1 << 16]);
    (0..1000).for_each(|_| store.put(Bytes::from_static(b"key"), Some(value.clone())).unwrap());
    assert_eq!(store.checkpoint(), Some(checkpoint));
}

#[test]
fn stores_without_a_task_are_known_until_they_are_removed() {
    let (directory, other) = (tempfile::tempdir().unwrap(), TaskId { partition: 3, ..TASK });
    let checkpoint = Checkpoint { offset: 7, observed_ms: 8, sequence: 9, written_ms: 10 };
    let stores = DiskStores::open(directory.path()).unwrap();
    for (task, store) in [(TASK, "one"), (TASK, "two"), (other, "one")] {
        stores.open(task, store).unwrap().write_checkpoint(checkpoint).unwrap();
    }
    assert_eq!(stores.dormant(), BTreeMap::from([(TASK, 14), (other, 7)]));
    drop(stores);

    let stores = DiskStores::open(directory.path()).unwrap();
    let store = stores.open(TASK, "one").unwrap();
    assert!(stores.is_open(TASK) && !stores.remove(TASK).unwrap(), "it is open");
    assert_eq!(stores.dormant(), BTreeMap::from([(other, 7)]), "a restart reads the offsets");
    assert!(stores.remove(other).unwrap());
    assert!(directory.path().join("1_2/one.redb").exists() && !directory.path().join("1_3").exists());
    assert_eq!(stores.open(other, "one").unwrap().checkpoint(), None);
    drop(store);
}

#[test]
fn stores_share_a_budget_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let limit = |bytes, property: &str| StateLimit { bytes, property: property.to_owned() };
    let budget = StateBudget::new(limit(8 << 20, "disk.max.bytes"), limit(1 << 30, "memory.max.bytes"), 2);
    let stores = DiskStores::open_within(directory.path(), &budget).unwrap();
    let mut store = stores.open(TASK, "store").unwrap();
    let fill = |store: &mut dyn ByteStore, from: u32, count: u32| {
        let row = |key: u32| Bytes::copy_from_slice(&key.to_be_bytes());
        (from..from + count).try_for_each(|key| store.put(row(key), Some(vec![7; 1000].into())))?;
        store.write_checkpoint(Checkpoint { offset: 1, observed_ms: 0, sequence: 0, written_ms: 0 })
    };
    fill(&mut *store, 0, 1000).unwrap();
    let (used, most) = budget.disk();
    assert!((1_000_000..5_000_000).contains(&used) && most == 8 << 20, "{used} bytes for a megabyte of rows");
    let full = fill(&mut *store, 1000, 9000).unwrap_err();
    assert!(full.to_string().contains("8388608 bytes on disk that disk.max.bytes allows"), "{full}");
    assert!(full.is::<StateFull>() && budget.disk().0 <= most);

    let other = TaskId { partition: 3, ..TASK };
    let second = stores.open(other, "store");
    let third = stores.open(other, "third").unwrap();
    assert!(!third.is_durable(), "two files may be open");
    drop((store, second, third));
    let store = stores.open(TASK, "store").unwrap();
    assert_eq!(rows(&*store, false).len(), 1000, "the file is what the last checkpoint says");
    drop(store);
    stores.clear();
    assert_eq!((budget.disk().0, budget.memory().0), (0, 0));
    assert!(!directory.path().join("1_2").exists());
}

#[test]
fn a_file_without_its_first_bytes_is_a_damaged_store() {
    let directory = tempfile::tempdir().unwrap();
    let stores = DiskStores::open(directory.path()).unwrap();
    for damage in [vec![0; 1 << 16], vec![1, 2, 3]] {
        fs::create_dir_all(directory.path().join("1_2")).unwrap();
        fs::write_atomically(directory.path().join("1_2/store.redb"), damage).unwrap();
        assert!(stores.open(TASK, "store").unwrap().is_empty());
    }
}
