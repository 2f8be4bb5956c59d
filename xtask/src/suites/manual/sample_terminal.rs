//! The terminal of a reader who tries the samples of one page, with `quorate dev` beside it.
//!
//! Invariant: a sample reaches only this cluster and what it starts itself. Standard ports are
//! moved, and the addresses of other machines become loopback addresses.

use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::code_samples::{Kind, Sample};
use crate::suites::client_cluster::{ClientCluster, signal};
use crate::suites::client_suites::python_environment;
use crate::suites::shell::{ensure_installed, installed, listen};
use crate::suites::{Context, java_programs};

/// Away from a cluster that a developer keeps; samples use ports up to 202 above `dev`'s.
pub(in crate::suites) const OFFSET: u16 = 3_250;

/// How long one sample may take.
const TIMEOUT_SECONDS: &str = "120";

/// What stands for the reader's machines and values, and what replaces it, in this order.
const STAND_INS: [(&str, &str); 6] = [
    ("--from 10.0.0.1", "--from 127.0.0.1"),
    ("10.0.0.", "127.0.1."),
    ("0.0.0.0", "127.0.1.9"),
    ("\"quorate.example.com\"", "\"127.0.0.1\", 6379"),
    ("\"ID1\"", "\"1\""),
    ("\"ID2\"", "\"2\""),
];

/// Programs that samples call, with their packages in Debian.
const PROGRAMS: [(&str, &str); 6] = [
    ("curl", "curl"),
    ("etcdctl", "etcd-client"),
    ("kcat", "kcat"),
    ("openssl", "openssl"),
    ("psql", "postgresql-client"),
    ("redis-cli", "redis-tools"),
];

/// What the manual has set up before a sample with a login. Every password is `PASSWORD`.
const LOGIN: &str = "quorate user add root; quorate user add ann; quorate role add app
    quorate user grant-role ann app; quorate auth enable";
const LOGOUT: &str = "quorate auth disable --user root:PASSWORD
    quorate user delete root; quorate user delete ann; quorate role delete app";

/// Stands before a long sample. The parser checks the options that come before `--help`.
const ONLY_CHECK: &str =
    "cargo() { :; }; python3() { :; }; quorate() { command quorate \"$@\" --help; }\n";

/// What a node prints once it has its ports and its data.
const SERVES: &str = "serves etcd clients";

/// Whether a sample needs packages of Python or Java.
pub(in crate::suites) fn needs_packages(sample: &Sample) -> bool {
    needs_python(sample) || needs_java(sample)
}

fn needs_python(sample: &Sample) -> bool {
    sample.kind == Kind::Python || sample.text.contains("pip install")
}

fn needs_java(sample: &Sample) -> bool {
    sample.text.contains("kafka-configs")
}

pub(in crate::suites) struct SampleTerminal {
    /// The current directory. Its folder `bin` comes first on the path.
    directory: PathBuf,
    path: String,
    /// Long samples need none.
    cluster: Option<ClientCluster>,
}

impl SampleTerminal {
    /// Installs what these samples need, and starts a cluster.
    pub(in crate::suites) fn open(
        context: &Context,
        samples: &[Sample],
    ) -> Result<SampleTerminal, String> {
        let directory = context.scratch("samples")?;
        let bin = context.scratch("samples/bin")?;
        write_programs(context, &bin, samples)?;
        let mut path = format!("{}:", bin.display());
        if samples.iter().any(needs_python) {
            let requirements = context.root.join("xtask/clients/docs/requirements.txt");
            let python = python_environment(context, "docs-client", &requirements)?;
            path += &format!("{}:", python.with_file_name("").display());
        }
        path += &std::env::var("PATH").unwrap_or_default();
        let needs_cluster = samples.iter().any(|sample| sample.kind != Kind::Long);
        let data_dir = context.scratch("samples/quorate-data")?;
        let cluster = needs_cluster.then(|| start_cluster(context, &data_dir)).transpose()?;
        Ok(SampleTerminal { directory, path, cluster })
    }

    pub(in crate::suites) fn close(self) -> Result<(), String> {
        self.cluster.map_or(Ok(()), ClientCluster::stop)
    }

    /// Saves a sample as a file, and runs that.
    pub(in crate::suites) fn run(&self, sample: &Sample) -> Result<(), String> {
        let text = STAND_INS.iter().fold(sample.text.clone(), |text, (a, b)| text.replace(a, b));
        let text = text.replace("/var/lib/quorate", &format!("data-{}", sample.line));
        let text = moved(&text, OFFSET);
        match sample.kind {
            Kind::Shell => self.shell(&text),
            Kind::Long => self.shell(&format!("{ONLY_CHECK}{text}")),
            Kind::ShellWithLogin => {
                self.shell(LOGIN)?;
                let result = self.shell(&text);
                result.and(self.shell(LOGOUT))
            }
            Kind::Server => self.serve(&text),
            Kind::Sql => {
                let psql = "psql -X -h 127.0.0.1 -p 5433 -U postgres -v ON_ERROR_STOP=1 -f";
                finish(self.command(&moved(psql, OFFSET), "sample.sql", &text)?)
            }
            Kind::Python => finish(self.command("python3", "sample.py", &text)?),
            Kind::Shown | Kind::Console => Err("it is not run here".to_owned()),
        }
    }

    fn shell(&self, text: &str) -> Result<(), String> {
        finish(self.command("bash -e -o pipefail", "sample.sh", text)?)
    }

    /// Waits until the node of this command serves, and stops it.
    fn serve(&self, text: &str) -> Result<(), String> {
        let failed = |error: std::io::Error| error.to_string();
        let log = self.directory.join("server.log");
        let mut command = self.command("bash", "sample.sh", &format!("exec {text}"))?;
        command.env("QUORATE_ADMIN", "127.0.0.1:0").stdin(Stdio::null());
        let mut node =
            command.stderr(File::create(&log).map_err(failed)?).spawn().map_err(failed)?;
        let said = || std::fs::read_to_string(&log).unwrap_or_default();
        while !said().contains(SERVES) {
            if let Some(status) = node.try_wait().map_err(failed)? {
                return Err(format!("it ended with {status}: {}", said()));
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        signal(&node.id().to_string(), "-TERM")?;
        if node.wait().map_err(failed)?.success() { Ok(()) } else { Err(said()) }
    }

    /// Writes the file, and returns the command that has `program` run it.
    fn command(&self, program: &str, file: &str, text: &str) -> Result<Command, String> {
        std::fs::write(self.directory.join(file), text).map_err(|error| error.to_string())?;
        let mut command = Command::new("timeout");
        command.arg(TIMEOUT_SECONDS).args(program.split(' ')).arg(file);
        command.current_dir(&self.directory).env("PATH", &self.path);
        let endpoints = moved("127.0.0.1:2379,127.0.0.1:12379,127.0.0.1:22379", OFFSET);
        command.env("QUORATE_ENDPOINTS", &endpoints).env("ETCDCTL_ENDPOINTS", &endpoints);
        command.env("ETCDCTL_API", "3");
        Ok(command)
    }
}

fn finish(mut command: Command) -> Result<(), String> {
    let said = listen(&mut command, "a line that the reader types\n")?;
    if said.success { Ok(()) } else { Err(said.stdout + &said.stderr) }
}

/// Starts `quorate dev` at exactly the moved ports.
pub(in crate::suites) fn start_cluster(
    context: &Context,
    data_dir: &Path,
) -> Result<ClientCluster, String> {
    let mut dev = Command::new(context.binary());
    dev.args(["dev", "--json", "--restart", "--enable-faults", "--offset", &OFFSET.to_string()]);
    let cluster = ClientCluster::from_command(dev.arg("--data-dir").arg(data_dir), data_dir)?;
    let first = cluster.members.first().ok_or("the cluster has no member")?;
    let served = [&first.kafka, &first.postgres, &first.redis, &first.sentinel, &first.temporal];
    for (address, port) in served.into_iter().zip([9092, 5433, 6379, 7379, 7233]) {
        if *address != Some(format!("127.0.0.1:{}", port + OFFSET)) {
            return Err(format!("another process has a port that stands for {port}"));
        }
    }
    Ok(cluster)
}

/// Writes scripts that stand before the programs of the same name. They type passwords, know the
/// moved ports, and fail if the server refuses.
fn write_programs(context: &Context, bin: &Path, samples: &[Sample]) -> Result<(), String> {
    let quorate = format!("exec '{}' \"$@\"", context.binary().display());
    let quorate = format!("[ \"$1\" != user ] || {quorate} <<<PASSWORD\n{quorate}");
    write_script(&bin.join("quorate"), &quorate)?;
    for (program, package) in PROGRAMS {
        let calls = |sample: &Sample| {
            sample.text.contains(program) || (program == "psql" && sample.kind == Kind::Sql)
        };
        if !samples.iter().any(calls) {
            continue;
        }
        ensure_installed(program, package)?;
        let options = match program {
            "curl" => "--fail-with-body --noproxy '*'".to_owned(),
            "redis-cli" => moved("-e -p 6379", OFFSET),
            _ => continue,
        };
        let real = installed(program).ok_or_else(|| format!("{program} is missing"))?;
        write_script(&bin.join(program), &format!("exec '{}' {options} \"$@\"", real.display()))?;
    }
    if samples.iter().any(needs_java) {
        let class_path = java_programs::class_path(context, "kafka")?;
        let java = format!("exec java -Xmx400m -XX:TieredStopAtLevel=1 -cp '{class_path}'");
        let tool = format!("{java} org.apache.kafka.tools.ConfigCommand \"$@\"");
        write_script(&bin.join("kafka-configs"), &tool)?;
    }
    Ok(())
}

fn write_script(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, format!("#!/bin/bash\n{text}\n"))
        .and_then(|()| std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)))
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// The same text, with every number moved that is a standard port of the first three members, or
/// an etcd port of a further node.
pub(in crate::suites) fn moved(text: &str, offset: u16) -> String {
    let is_port = |port: &u16| {
        *port < 30_000
            && matches!(
                port % 10_000,
                2379..=2581 | 5432 | 5433 | 6379 | 7000 | 7233 | 7379 | 9000 | 9092
            )
    };
    let word = |piece: &str| {
        let word = piece.trim_end_matches(|last: char| !last.is_alphanumeric());
        match word.parse().ok().filter(is_port) {
            Some(port) => format!("{}{}", port + offset, &piece[word.len()..]),
            None => piece.to_owned(),
        }
    };
    text.split_inclusive(|next: char| !next.is_alphanumeric()).map(word).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_moved_and_other_numbers_are_not() {
        let text = "psql 'port=15433,25433' -p 5433 (\"127.0.0.1\", 7379) 500000 a2379 2026 :2479";
        let moved_text =
            "psql 'port=15443,25443' -p 5443 (\"127.0.0.1\", 7389) 500000 a2379 2026 :2489";
        assert_eq!(moved(text, 10), moved_text);
    }
}
