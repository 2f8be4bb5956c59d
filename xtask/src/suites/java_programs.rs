//! Java programs of `xtask/clients` with the packages that they name. Kafka's hold its console
//! tools, Streams, Connect and the broker, too.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::Context;
use super::shell::{ensure_installed, output};

/// Compiles the folder `java` of a face's clients; returns the class path that runs it and whatever
/// its packages hold.
pub(crate) fn class_path(context: &Context, face: &str) -> Result<String, String> {
    let project = context.root.join("xtask/clients").join(face).join("java");
    let programs = sources(&project.join("src/main/java"))?;
    let class_path = class_path_of(context, face, &project.join("pom.xml"), &programs)?;
    Ok(format!("{}:{class_path}", project.join("src/main/resources").display()))
}

/// Fetches the packages of a Maven project, and compiles programs with them.
pub(super) fn class_path_of(
    context: &Context,
    name: &str,
    project: &Path,
    programs: &[PathBuf],
) -> Result<String, String> {
    ensure_installed("javac", "default-jdk-headless")?;
    ensure_installed("mvn", "maven")?;
    let directory = context.target.join("ci").join(format!("{name}-java"));
    let (packages, classes) = (directory.join("packages"), directory.join("classes"));
    let mut copy = Command::new("mvn");
    copy.args(["--batch-mode", "--quiet", "dependency:copy-dependencies", "--file"]).arg(project);
    output(copy.arg(format!("-DoutputDirectory={}", packages.display())))?;
    let packages = format!("{}/*", packages.display());
    if !programs.is_empty() {
        let mut compile = Command::new("javac");
        output(compile.args(["-cp", &packages, "-d"]).arg(&classes).args(programs))?;
    }
    Ok(format!("{}:{packages}", classes.display()))
}

fn sources(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let unreadable = |error| format!("{}: {error}", directory.display());
    let entries = std::fs::read_dir(directory).map_err(unreadable)?;
    entries.map(|entry| entry.map(|entry| entry.path()).map_err(unreadable)).collect()
}
