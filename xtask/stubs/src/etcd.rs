//! etcd's messages, clients and servers, and the descriptors for reflection.

use crate::Outcome;
use protox::Compiler;
use std::path::Path;

/// Files that import all others: of etcd, of gRPC's health checks, and our own.
const ROOTS: [&str; 11] = [
    "rpc.proto",
    "lock.proto",
    "election.proto",
    "health.proto",
    "grants.proto",
    "files.proto",
    "topics.proto",
    "shards.proto",
    "workflows.proto",
    "budgets.proto",
    "archive.proto",
];

pub(crate) fn generate(proto: &Path, folder: &Path) -> Outcome {
    let mut compiler = Compiler::new([proto])?;
    compiler.include_imports(true).include_source_info(true).open_files(ROOTS)?;
    std::fs::write(folder.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    tonic_prost_build::configure()
        .btree_map(".")
        .bytes(".")
        .out_dir(folder)
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}
