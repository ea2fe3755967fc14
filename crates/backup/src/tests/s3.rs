//! A repository in a mock of S3, with a folder marker and archive storage.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::task;
use ottla_object_store::ObjectStoreConfig;
use parking_lot::Mutex;

use super::*;

#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    archived: BTreeSet<String>,
}

impl Bucket {
    /// Returns the status, further headers and the body.
    fn answer(&mut self, head: &str, body: Vec<u8>) -> (u16, String, Vec<u8>) {
        let (method, url) = head.split_once(" /lake").unwrap();
        let url = url.split(' ').next().unwrap().replace("%2f", "/");
        let (key, text) =
            (url.trim_start_matches('/').to_owned(), |status, xml: &str| (status, String::new(), xml.into()));
        match method {
            "get" if url.contains("list-type") => text(200, &self.list(url.split("prefix=").nth(1).unwrap())),
            "get" if self.archived.contains(&key) => text(403, "<Error><Code>InvalidObjectState</Code></Error>"),
            "get" => {
                let (object, (from, to)) =
                    (&self.objects[&key], header(head, "range: bytes=").unwrap().split_once('-').unwrap());
                let (from, to) = (from.parse().unwrap(), (object.len() - 1).min(to.parse().unwrap()));
                (206, format!("Content-Range: bytes {from}-{to}/{}\r\n", object.len()), object[from..=to].to_vec())
            }
            "put" if self.objects.contains_key(&key) => text(412, ""),
            "put" => {
                self.objects.insert(key, body);
                text(200, "")
            }
            _ => {
                let body = String::from_utf8(body).unwrap();
                let key = body.split("<Key>").nth(1).map_or(&*key, |rest| rest.split('<').next().unwrap());
                self.objects.remove(key);
                text(200, &format!("<DeleteResult><Deleted><Key>{key}</Key></Deleted></DeleteResult>"))
            }
        }
    }

    fn list(&self, prefix: &str) -> String {
        const FIELDS: &str = "<Size>0</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
        let entries = self.objects.keys().filter_map(|key| {
            Some(match key.strip_prefix(prefix)?.split_once('/') {
                Some((folder, _)) => format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"),
                None => format!("<Contents><Key>{key}</Key>{FIELDS}</Contents>"),
            })
        });
        format!("<ListBucketResult>{}</ListBucketResult>", String::from_iter(BTreeSet::from_iter(entries)))
    }
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name))
}

async fn serve(client: TcpStream, bucket: Arc<Mutex<Bucket>>) -> std::io::Result<()> {
    loop {
        let (mut head, mut byte) = (String::new(), [0]);
        while !head.ends_with("\r\n\r\n") {
            client.read_exact(&mut byte).await?;
            head.push(byte[0].to_ascii_lowercase().into());
        }
        let mut body = vec![0; header(&head, "content-length: ").map_or(0, |length| length.parse().unwrap())];
        client.read_exact(&mut body).await?;
        let (status, more, body) = bucket.lock().answer(&head, body);
        let head = format!("HTTP/1.1 {status} X\r\nETag: 1\r\n{more}Content-Length: {}\r\n\r\n", body.len());
        client.write_all(&[head.into_bytes(), body].concat()).await?;
    }
}

async fn start(bucket: Arc<Mutex<Bucket>>) -> Location {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
    let mut location =
        Location::parse("s3://lake/prod", Some(format!("http://{}", listener.local_addr().unwrap()))).unwrap();
    let ObjectStoreConfig::S3(s3) = &mut location.store else { unreachable!() };
    [s3.region, s3.access_key_id, s3.secret_access_key] =
        ["us-east-1", "key", "secret"].map(|text| Some(text.to_owned()));
    drop(task::spawn("mock of S3", async move {
        while let Ok((client, _)) = listener.accept().await {
            drop(task::spawn("client of S3", serve(client, Arc::clone(&bucket))));
        }
    }));
    location
}

#[test]
fn a_folder_is_empty_and_archived_objects_are_reported_and_pruned_once_they_expire() {
    Runtime::new(1).unwrap().block_on(async {
        let bucket =
            Arc::new(Mutex::new(Bucket { objects: [("prod/".to_owned(), Vec::new())].into(), ..Bucket::default() }));
        let repository = Repository::claim(&start(Arc::clone(&bucket)).await, CLUSTER).await.unwrap();
        let archive = |name: &str| bucket.lock().archived.insert(format!("prod/{name}"));
        for (name, content) in &OBJECTS[1..] {
            repository.create(name, content.to_vec().into()).await.unwrap();
        }
        archive(OBJECTS[2].0);
        assert!(crate::missing_objects(&repository, 7).await.unwrap().concat().contains("is in archive storage"));

        archive(OBJECTS[1].0);
        let next = Point { number: 8, topics: BTreeMap::new(), notes: Vec::new(), ..sample_point() };
        next.write(&repository, 0, Vec::new()).await.unwrap();
        assert_eq!(prune(&repository, 1000, false).await.unwrap().points, 0);
        assert_eq!(prune(&repository, 0, false).await.unwrap().points, 1);
        assert_eq!(repository.numbers(Series::Packs).await.unwrap(), [0; 0]);
    });
}
