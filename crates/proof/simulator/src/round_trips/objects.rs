//! The requests of S3's clients, for an object of one block.

use super::{Cluster, NODES};
use s3_file_tasks::{Error, FileStore, Limits, NAME_GROUPS, SharedStore};
use s3_files::File;
use s3_files::exchange::{Call, Path, Purpose, Put};

const BUCKET: &str = "lake";
const BYTES: usize = 4 << 10;

pub(super) fn count(cluster: &mut Cluster) {
    let store = |slot| SharedStore::new(Limits::default()).through(cluster.host(slot));
    let stores: Vec<FileStore> = (0..NODES).map(store).collect();
    let first = stores[0].clone();
    cluster.run(0, async move {
        first.create_bucket(BUCKET).await.expect("a bucket is created");
        put(&first).await.expect("an object is written");
    });
    cluster.await_placement();
    let names = tasks::known_groups(&*cluster.host(0), NAME_GROUPS).expect("memory does not fail");
    cluster.count("s3-put", names[0], |_, slot| {
        let store = stores[slot].clone();
        Box::pin(async move { put(&store).await.expect("an object is written") })
    });
    cluster.count("s3-get", names[0], |_, slot| {
        let store = stores[slot].clone();
        Box::pin(async move { assert_eq!(get(&store).await.expect("it is there"), BYTES) })
    });
}

fn path() -> Path {
    Path { bucket: BUCKET.to_owned(), name: "object".to_owned() }
}

async fn put(store: &FileStore) -> Result<(), Error> {
    let mut writer =
        store.open(Purpose { path: path(), ..Purpose::default() }, BYTES as u64).await?;
    writer.write(&[0; BYTES]).await?;
    writer.flush().await?;
    let file = File { content: Some(writer.content()), ..File::default() };
    writer.commit(Call::Put(Put { path: path(), file, ..Put::default() })).await.map(drop)
}

/// Returns how many bytes it has read.
async fn get(store: &FileStore) -> Result<usize, Error> {
    let file = store.read(BUCKET, |names| names.file(&path())).await?;
    let (mut download, mut bytes) = (store.download(&file, 0..file.bytes), 0);
    while let Some(blocks) = download.next_within(u64::MAX).await? {
        bytes += blocks.bytes.iter().map(|block| block.len()).sum::<usize>();
    }
    Ok(bytes)
}
