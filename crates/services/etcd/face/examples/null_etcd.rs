//! The null baseline of benchmarks: puts and gets of the etcd protocol, answered at once with
//! messages of real sizes. Nothing is replicated, stored or checked, so what it costs is the
//! protocol library, the kernel and the runtime.
//!
//! ```text
//! null_etcd [current-thread|multi-thread] [ADDRESS]
//! ```
//! `current-thread`, the default: one runtime per core with a listener of its own, as in the front
//! ends of a node; `multi-thread`: one runtime for all cores. It says `listening on ADDRESS` and
//! runs until it is killed. Sockets and HTTP/2 are set up as a node does it.

use std::io::{Error, Result, Write};
use std::net::TcpListener;
use std::thread::available_parallelism;

use bytes::Bytes;
use etcd::connection_builder;
use etcd_api::etcdserverpb as messages;
use etcd_api::etcdserverpb::kv_server::{Kv, KvServer};
use etcd_api::mvccpb::KeyValue;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use node::tune;
use tokio::runtime::Builder;
use tonic::{Request, Response, Status};

/// As the server's own.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Bytes of every value that is read.
const VALUE_BYTES: usize = 256;

/// Ids have the length of real ones: random bits.
const CLUSTER_ID: u64 = 0xcdf8_181e_3265_9a41;
const MEMBER_ID: u64 = 0x8e9e_05c5_2164_694d;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let runtime = arguments.next().unwrap_or_else(|| "current-thread".to_owned());
    let address = arguments.next().unwrap_or_else(|| "127.0.0.1:0".to_owned());
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    match runtime.as_str() {
        "current-thread" => one_runtime_per_core(listener),
        "multi-thread" => {
            announce(&listener)?;
            let runtime = Builder::new_multi_thread().enable_all().build()?;
            // The work runs in tasks, which move between threads; what blocks on it does not.
            let served = runtime.spawn(async move { serve(listener).await });
            runtime.block_on(served).map_err(Error::other)?
        }
        other => Err(Error::other(format!(
            "there is no runtime {other:?}: say current-thread or multi-thread"
        ))),
    }
}

fn one_runtime_per_core(listener: TcpListener) -> Result<()> {
    announce(&listener)?;
    let mut threads = Vec::new();
    for _ in 0..available_parallelism()?.get() {
        let listener = listener.try_clone()?;
        threads.push(std::thread::spawn(move || {
            Builder::new_current_thread().enable_all().build()?.block_on(serve(listener))
        }));
    }
    threads.into_iter().try_for_each(|thread| {
        thread.join().map_err(|_| Error::other("a thread panicked, and said why above"))?
    })
}

/// The system has the connections that are made from now on wait for us.
fn announce(listener: &TcpListener) -> Result<()> {
    let mut stdout = std::io::stdout();
    writeln!(stdout, "listening on {}", listener.local_addr()?)?;
    stdout.flush()
}

async fn serve(listener: TcpListener) -> Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let service = KvServer::new(Echo { value: Bytes::from(vec![b'v'; VALUE_BYTES]) });
    loop {
        let (stream, _) = listener.accept().await?;
        tune(&stream);
        let service = TowerToHyperService::new(service.clone());
        tokio::spawn(async move {
            // A client that goes away is no failure.
            let builder = connection_builder();
            builder.serve_connection(TokioIo::new(stream), service).await.ok();
        });
    }
}

/// Answers as a server would that had nothing to do.
struct Echo {
    value: Bytes,
}

/// The revision of a keyspace that has been in use for a while.
const REVISION: i64 = 1_000_000;

fn header() -> Option<messages::ResponseHeader> {
    Some(messages::ResponseHeader {
        cluster_id: CLUSTER_ID,
        member_id: MEMBER_ID,
        revision: REVISION,
        raft_term: 2,
    })
}

#[tonic::async_trait]
impl Kv for Echo {
    async fn put(
        &self,
        _: Request<messages::PutRequest>,
    ) -> std::result::Result<Response<messages::PutResponse>, Status> {
        Ok(Response::new(messages::PutResponse { header: header(), prev_kv: None }))
    }

    async fn range(
        &self,
        request: Request<messages::RangeRequest>,
    ) -> std::result::Result<Response<messages::RangeResponse>, Status> {
        let pair = KeyValue {
            key: request.into_inner().key,
            create_revision: REVISION,
            mod_revision: REVISION,
            version: 100,
            value: self.value.clone(),
            lease: 0,
        };
        let kvs = vec![pair];
        Ok(Response::new(messages::RangeResponse { header: header(), kvs, more: false, count: 1 }))
    }

    type RangeStreamStream =
        tokio_stream::Empty<std::result::Result<messages::RangeStreamResponse, Status>>;

    async fn range_stream(
        &self,
        _: Request<messages::RangeRequest>,
    ) -> std::result::Result<Response<Self::RangeStreamStream>, Status> {
        Err(not_measured())
    }

    async fn delete_range(
        &self,
        _: Request<messages::DeleteRangeRequest>,
    ) -> std::result::Result<Response<messages::DeleteRangeResponse>, Status> {
        Err(not_measured())
    }

    async fn txn(
        &self,
        _: Request<messages::TxnRequest>,
    ) -> std::result::Result<Response<messages::TxnResponse>, Status> {
        Err(not_measured())
    }

    async fn compact(
        &self,
        _: Request<messages::CompactionRequest>,
    ) -> std::result::Result<Response<messages::CompactionResponse>, Status> {
        Err(not_measured())
    }
}

fn not_measured() -> Status {
    Status::unimplemented("the null baseline answers puts and gets alone")
}
