//! Files in backups (`s3_file_tasks::backup`). A restore changes nothing in them.

use clocks::GroupId;
use node::{Agreement, BackupRules, NewCluster, Snapshots, Turn};
use s3_file_tasks::backup::{early_groups, is_whole};
use s3_files::Reader;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, EngineError, Parcel, StoreFailure};

pub(crate) struct FileRules {
    pub(crate) is_backed_up: bool,
}

impl BackupRules for FileRules {
    fn is_left_out(&self) -> bool {
        !self.is_backed_up
    }

    fn begin(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
    ) -> Result<Agreement, StoreFailure> {
        // No group of chunks is founded before that of the names.
        let Some((&names, chunks)) = groups.split_first() else {
            return Ok(Agreement {
                early: Vec::new(),
                turn: Turn::Second,
                check: Box::new(|_| Ok(true)),
            });
        };
        let engine = Arc::clone(engine);
        let check = Box::new(move |snapshots: &Snapshots| {
            let (saved, now) =
                (Reader::of(&snapshots[&names].view())?, Reader::open(&engine, names)?);
            let why = match is_whole(&saved, &now) {
                Ok(true) => return Ok(true),
                Ok(false) => {
                    "replaced objects were dropped while the backup began; try again".into()
                }
                Err(error) => error.to_string(),
            };
            Err(EngineError(why).into())
        });
        Ok(Agreement { early: early_groups(names, chunks), turn: Turn::Second, check })
    }

    fn refounding(
        &self,
        _: &Arc<dyn Engine>,
        _: &[GroupId],
        _: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure> {
        Ok(BTreeMap::new())
    }
}
