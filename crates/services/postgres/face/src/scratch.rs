//! Gives sessions the node's temporary files.

use node::{NodeHandle, TemporaryFile, TemporaryRoom};
use sql_transactions::spill::{Purpose, Scratch, ScratchFile, SpillError};
use std::io::{Error, ErrorKind};

pub(crate) struct NodeScratch(pub(crate) NodeHandle);

struct NodeFile(TemporaryFile);

impl Scratch for NodeScratch {
    fn create(&self, purpose: Purpose) -> Result<Box<dyn ScratchFile>, SpillError> {
        let room = match purpose {
            Purpose::Ordinary => TemporaryRoom::Spare,
            Purpose::FreesSpace => TemporaryRoom::Reserve,
        };
        Ok(Box::new(NodeFile(self.0.temporary_file(room).map_err(spill_error)?)))
    }
}

impl ScratchFile for NodeFile {
    fn append(&mut self, bytes: &[u8]) -> Result<(), SpillError> {
        self.0.append(bytes).map_err(spill_error)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<(), SpillError> {
        self.0.read_at(bytes, offset).map_err(spill_error)
    }
}

fn spill_error(error: Error) -> SpillError {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            SpillError::DiskFull(error.to_string())
        }
        _ => SpillError::Failed(format!("could not use a temporary file: {error}")),
    }
}
