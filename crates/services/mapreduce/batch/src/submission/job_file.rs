//! A job's graph in a TOML file. Relative paths begin at the file's directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use mapreduce_jobs::graph::{Stage, TextOptions};
use serde::Deserialize;

use super::definition::{Definition, JobOptions, locate};
use crate::BatchError;
use crate::limits::JOB_FILE_BYTES_MAX;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JobFile {
    #[serde(default)]
    files: Vec<PathBuf>,
    #[serde(default)]
    env: BTreeMap<String, String>,
    stage: BTreeMap<String, StageTable>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct StageTable {
    inputs: Vec<String>,
    needs: Vec<String>,
    grouped: bool,
    partitions: Option<u32>,
    command: Option<String>,
    combiner: Option<String>,
    output: Option<String>,
    normalize_text: bool,
    skip_header: bool,
}

impl Definition {
    /// Variables of the command line win over those of the file.
    pub fn of_file(path: &Path, mut options: JobOptions) -> Result<Definition, BatchError> {
        let wrong = |why: String| BatchError::Refused(format!("{}: {why}", path.display()));
        let text = read(path).map_err(|error| wrong(error.to_string()))?;
        let file: JobFile = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            wrong(format!("line {}: {}", before.matches('\n').count() + 1, error.message().trim()))
        })?;
        let absolute = path.canonicalize()?;
        let base = absolute.parent().unwrap_or(&absolute);
        options.files.extend(file.files.iter().map(|file| base.join(file)));
        for (name, value) in file.env {
            options.rules.environment.entry(name).or_insert(value);
        }
        let mut stages = Vec::new();
        for (name, table) in file.stage {
            let StageTable { needs, grouped: is_grouped, partitions, command, combiner, .. } =
                table;
            let locate = |text: &String| locate(text.as_ref(), base);
            let inputs = table.inputs.iter().map(locate).collect::<Result<_, _>>()?;
            let output = table.output.as_ref().map(locate).transpose()?;
            let text =
                TextOptions { normalizes: table.normalize_text, skips_header: table.skip_header };
            stages.push(Stage {
                name,
                inputs,
                needs,
                is_grouped,
                partitions,
                command,
                combiner,
                output,
                text,
            });
        }
        Definition::new(&absolute, stages, options, base)
    }
}

fn read(path: &Path) -> io::Result<String> {
    let text = io::read_to_string(File::open(path)?.take(JOB_FILE_BYTES_MAX + 1))?;
    if text.len() as u64 > JOB_FILE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "it is larger than {} MiB",
            JOB_FILE_BYTES_MAX >> 20
        )));
    }
    Ok(text)
}
