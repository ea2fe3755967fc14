use ottla_env::task::Runtime;
use ottla_schemas::json::Json;

use super::*;

fn map(name: &str, value: i64) -> SourceKey {
    [(name.to_owned(), Json::Number(value.into()))].into()
}

#[test]
fn positions_outlast_the_worker() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("connect.offsets");
    Runtime::new(1).unwrap().block_on(async {
        let offsets = Offsets::in_file(path.clone()).await.unwrap();
        assert_eq!(offsets.position("a", &map("file", 1)), None);
        let positions = vec![(map("file", 1), Some(map("position", 7))), (map("file", 2), Some(map("position", 8)))];
        offsets.store("a", &positions).await.unwrap();
        offsets.store("ab", &vec![(map("file", 1), Some(map("position", 9)))]).await.unwrap();
        offsets.store("a", &vec![(map("file", 2), None)]).await.unwrap();
        let offsets = Offsets::in_file(path.clone()).await.unwrap();
        assert_eq!(offsets.position("a", &map("file", 1)), Some(map("position", 7)));
        assert_eq!(offsets.of("a"), [(map("file", 1), map("position", 7))]);
        fs::write_atomically(&path, b"something else").unwrap();
        assert_eq!(Offsets::in_file(path).await.unwrap_err().kind(), std::io::ErrorKind::InvalidData);
    });
}

#[test]
fn a_key_keeps_the_bytes_of_its_first_record() {
    let mut known = Known::default();
    let key = br#"["a", {"z":1,"a":2}]"#;
    known.put(key.to_vec(), Some(b"{}".to_vec()));
    let partition = key::decode(key).unwrap().1;
    assert_eq!(known.key_of("a", &partition), key);
}
