//! `cargo xtask bench bulk`: COPY, scans and index builds beside PostgreSQL, uploads beside MinIO,
//! and Kafka records, all on one node.
//!
//! Each figure for CPU time includes what a server does after its last response, such as merges.
//! Not here: Apache Kafka (`kafka`), and three nodes of an object store (`files`).

use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::bulk_data::{ACCESS_KEY, BulkData, create_bucket};
use super::other_server::{self, OtherServer, wait_until};
use super::postgres::{POSTGRES, Server, query};
use super::quorate_cluster::{ONE_NODE, USED_NODE};
use super::turns::{Cell, Cells, Options, Turns, fresh_directory, port_of};
use crate::suites::shell::from_conda_forge;

const MINIO: &str = "MinIO";
/// Without the offset.
const MINIO_PORT: u16 = 6_393;
const UPLOAD: &str = "S3 upload, MB";
/// Of the table, the bucket and the topic.
const NAME: &str = "orders";
const SCANS: u32 = 5;
/// A server is quiet if it takes less than this share of a core for a second.
const QUIET_SHARE: f64 = 0.05;

pub(super) const TURNS: Turns = Turns {
    name: "bulk",
    servers: &[ONE_NODE, USED_NODE, POSTGRES, MINIO],
    brief_servers: &[],
    has_long_run: false,
    measure,
};

/// Tells a server's CPU seconds.
struct Meter<'a>(&'a dyn Fn() -> Result<f64, String>);

impl Meter<'_> {
    fn cell(&self, units: f64, load: impl FnOnce() -> Result<(), String>) -> Result<Cell, String> {
        let (before, begun) = (self.once_quiet()?, Instant::now());
        load()?;
        let per_second = units / begun.elapsed().as_secs_f64();
        let per_server_second = units / (self.once_quiet()? - before);
        Ok(Cell { per_second, per_server_second, per_busiest_second: None, p99_ms: None })
    }

    fn once_quiet(&self) -> Result<f64, String> {
        let share = || {
            let before = self.0()?;
            sleep(Duration::from_secs(1));
            Ok::<f64, String>(self.0()? - before)
        };
        wait_until("the server is quiet", || !share().is_ok_and(|share| share >= QUIET_SHARE))?;
        self.0()
    }
}

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    if name == MINIO {
        return measure_minio(options);
    }
    let (server, data) = (Server::start(name, options)?, BulkData::write(options)?);
    let meter = Meter(&|| server.processor_seconds());
    let mut cells = measure_tables(&server, &meter, &data)?;
    if let Server::Quorate(quorate) = &server {
        let node = &quorate.cluster.members[0];
        let (s3, kafka) = (port_of(node.s3.as_deref()), port_of(node.kafka.as_deref()));
        quorate.create_bucket_and_topic(NAME)?;
        cells.push((UPLOAD, meter.cell(data.megabytes(), || data.upload(s3, NAME))?));
        let produced = meter.cell(data.megabytes(), || data.produce(kafka, NAME))?;
        cells.push(("Kafka produce, MB", produced));
    }
    server.stop()?;
    Ok(cells)
}

fn measure_tables(server: &Server, meter: &Meter<'_>, data: &BulkData) -> Result<Cells, String> {
    let (port, rows) = (server.any_port(), f64::from(data.rows));
    // PostgreSQL would write its pages minutes later.
    let flush = || if matches!(server, Server::Postgres(..)) { server.flush() } else { Ok(()) };
    let copy = meter.cell(rows, || data.copy(port, NAME).and_then(|()| flush()))?;
    query(port, &format!("vacuum analyze {NAME}"))?;
    server.flush()?;
    let scan = |_| {
        let sums =
            format!("select count(*), sum(cents) from {NAME} where cents >= 0 group by state");
        let said = query(port, &sums)?;
        let counts = said.lines().filter_map(|line| line.split('|').next()?.parse::<u32>().ok());
        if counts.sum::<u32>() == data.rows { Ok(()) } else { Err(format!("a scan gives {said}")) }
    };
    let scans = meter.cell(rows * f64::from(SCANS), || (0..SCANS).try_for_each(scan))?;
    let index = format!("create index on {NAME} (customer)");
    let index = meter.cell(rows, || query(port, &index).and_then(|_| flush()))?;
    Ok(vec![("COPY, rows", copy), ("scan, rows", scans), ("create index, rows", index)])
}

fn measure_minio(options: &Options) -> Result<Cells, String> {
    let program = from_conda_forge(&options.programs, "minio-server", "minio")?;
    let (directory, port) = (fresh_directory("minio")?, (MINIO_PORT + options.offset).to_string());
    let mut command = super::bound_to_us("TERM", &program);
    command.args(["server", "--quiet", "--address", &format!("127.0.0.1:{port}")]);
    command.arg(directory.join("data")).env("HOME", &directory).stdout(Stdio::null());
    command.envs(["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"].into_iter().zip(ACCESS_KEY));
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|it| (it, "off")));
    let (servers, data) = ([OtherServer::start(&mut command, "-TERM")?], BulkData::write(options)?);
    wait_until("MinIO serves", || create_bucket(&port, NAME).is_ok())?;
    let meter = Meter(&|| Ok(other_server::processor_seconds(&servers)?.iter().sum()));
    Ok(vec![(UPLOAD, meter.cell(data.megabytes(), || data.upload(&port, NAME))?)])
}
