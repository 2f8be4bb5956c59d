//! A job as its user defines it: stages, shipped files and rules, with all paths made absolute.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::path::{Component, Path, PathBuf};

pub use mapreduce_jobs::graph::TextOptions;
use mapreduce_jobs::graph::{Graph, Stage};
use mapreduce_jobs::location::{Location, Place, RawPath};

use crate::buckets::Object;
use crate::input_files::{path_of, raw};
use crate::limits::SHIPPED_BYTES_MAX;
use crate::named_file::NamedFile;
pub use crate::stored_job::Rules;
use crate::{BatchError, digest, note, printable};

/// Longest part of a job's id that comes from its name.
const NAME_CHARACTERS: usize = 40;

pub struct Definition {
    pub(super) name: String,
    pub(super) graph: Graph,
    /// The content of each shipped file, by its name in the commands' directory.
    pub(super) files: BTreeMap<RawPath, Vec<u8>>,
    pub(super) rules: Rules,
    pub(super) split_bytes: Option<u64>,
    /// Where its state lies while it runs without a cluster.
    pub(super) state: PathBuf,
}

/// What the command line says about any job.
pub struct JobOptions {
    pub files: Vec<PathBuf>,
    pub rules: Rules,
    pub split_bytes: Option<u64>,
}

/// The graph of two stages.
pub struct MapReduce {
    pub inputs: Vec<OsString>,
    pub text: TextOptions,
    pub mapper: Option<String>,
    pub combiner: Option<String>,
    pub reducer: Option<String>,
    pub partitions: Option<u32>,
    pub output: OsString,
}

impl Definition {
    pub fn of_mapreduce(job: MapReduce, options: JobOptions) -> Result<Definition, BatchError> {
        let MapReduce { inputs, text, mapper, combiner, reducer, partitions, output } = job;
        let base = std::env::current_dir()?;
        let inputs = inputs.iter().map(|input| locate(input, &base)).collect::<Result<_, _>>()?;
        let output = locate(&output, &base)?;
        let namesake = match &output {
            Location::Files(place) => match Object::of(path_of(&place.path)) {
                Some(object) => {
                    base.join(format!("{}-{}", object.bucket, object.name.replace('/', "-")))
                }
                None => path_of(&place.path).to_owned(),
            },
            other => base.join(other.to_string().replace('/', "-")),
        };
        let map = Stage { name: "map".into(), inputs, text, ..Stage::default() };
        let mut stages = vec![Stage { command: mapper, combiner, ..map }];
        if reducer.is_some() {
            let (name, needs) = ("reduce".to_owned(), vec!["map".to_owned()]);
            let reduce = Stage { name, needs, is_grouped: true, partitions, ..Stage::default() };
            stages.push(Stage { command: reducer, ..reduce });
        }
        stages.last_mut().expect("there is a map").output = Some(output);
        Definition::new(&namesake, stages, options, &base)
    }

    /// The job is named after the file `namesake`. Files that its commands name are looked for in
    /// `base`.
    pub(super) fn new(
        namesake: &Path,
        stages: Vec<Stage<String>>,
        options: JobOptions,
        base: &Path,
    ) -> Result<Definition, BatchError> {
        let JobOptions { files: given, rules, split_bytes } = options;
        let is_unfit = |(name, value): &(&String, &String)| {
            name.is_empty() || name.contains(['=', '\0']) || value.contains('\0')
        };
        if let Some((name, _)) = rules.environment.iter().find(is_unfit) {
            return Err(BatchError::Refused(format!("{name:?} cannot be a variable")));
        }
        let mut files = BTreeMap::new();
        for path in given {
            let name = raw(path.file_name().unwrap_or_default().as_ref());
            if files.insert(name.clone(), shipped(&path)?).is_some() {
                return Err(BatchError::Refused(format!("two shipped files are named {name}")));
            }
        }
        let commands = stages.iter().flat_map(|stage| stage.command.iter().chain(&stage.combiner));
        for name in commands.flat_map(|command| named_files(command, base)) {
            match shipped(&base.join(&name)) {
                Ok(content) => _ = files.entry(raw(&name)).or_insert(content),
                // The word may mean something else than the file.
                Err(why) => note(printable(&format!("warning: a file is not shipped: {why}"))),
            }
        }
        for (name, _) in files.iter().filter(|(_, content)| is_script_with_crlf(content)) {
            let why = "has CRLF line ends, so the interpreter in its first line is not found";
            note(printable(&format!("warning: the script {name} {why}")));
        }
        let stem = namesake.file_stem().unwrap_or_default().to_string_lossy();
        let name = stem.replace(|it: char| !it.is_ascii_alphanumeric() && it != '_', "-");
        let name: String = name.trim_matches('-').chars().take(NAME_CHARACTERS).collect();
        let name = if name.is_empty() { "job".to_owned() } else { name };
        let mut state = namesake.as_os_str().to_owned();
        state.push(".job");
        let graph = Graph::new(stages)?;
        Ok(Definition { name, graph, files, rules, split_bytes, state: state.into() })
    }

    pub(super) fn outputs(&self) -> impl Iterator<Item = &Location> {
        self.graph.stages().iter().filter_map(|stage| stage.output.as_ref())
    }

    pub(super) fn inputs(&self) -> impl Iterator<Item = &Location> {
        self.graph.stages().iter().flat_map(|stage| &stage.inputs)
    }

    /// Equal for commands that ask for the same lines. Time limits and backups may differ.
    pub(super) fn digest(&self, namespace: &str) -> String {
        let files: Vec<_> = self.files.iter().map(|(name, bytes)| (name, digest(bytes))).collect();
        let all = (namespace, &self.graph, files, &self.rules.environment);
        digest(&serde_json::to_vec(&all).expect("all keys of maps are strings"))
    }
}

/// Parses an input or output. A relative path begins at `base`.
pub(super) fn locate(text: &OsStr, base: &Path) -> Result<Location, BatchError> {
    Ok(match Location::parse(text.as_encoded_bytes())? {
        Location::Files(Place { machine, path }) if Object::of(path_of(&path)).is_none() => {
            let path: PathBuf = base.join(path_of(&path)).components().collect();
            Location::Files(Place { machine, path: raw(&path) })
        }
        other => other,
    })
}

/// The words of a command that are files at or below `base`.
fn named_files(command: &str, base: &Path) -> Vec<PathBuf> {
    let words = command.split(|it: char| it.is_whitespace() || "'\"`|&;<>()=".contains(it));
    let relative = |word: &str| {
        let parts = Path::new(word).components().filter(|part| *part != Component::CurDir);
        parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
    };
    words.filter_map(relative).filter(|name: &PathBuf| base.join(name).is_file()).collect()
}

fn is_script_with_crlf(content: &[u8]) -> bool {
    let first_line = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    first_line.starts_with(b"#!") && first_line.ends_with(b"\r")
}

fn shipped(path: &Path) -> Result<Vec<u8>, BatchError> {
    let mut content = Vec::new();
    let read = NamedFile::open(path)
        .and_then(|file| file.take(SHIPPED_BYTES_MAX + 1).read_to_end(&mut content));
    match read {
        Ok(bytes) if bytes as u64 <= SHIPPED_BYTES_MAX => Ok(content),
        Ok(_) => Err(BatchError::Refused(format!(
            "{} is larger than the {} MiB that a shipped file may have",
            path.display(),
            SHIPPED_BYTES_MAX >> 20
        ))),
        Err(error) => Err(BatchError::Refused(error.to_string())),
    }
}
