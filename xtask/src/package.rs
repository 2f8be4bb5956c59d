//! `cargo xtask package`: builds the server and the lab, an archive of both, and a Debian package
//! with a systemd unit, in `target/package`.
//!
//! The unit, the settings and the scripts of the Debian package are files in `packaging`.

mod notices;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::suites::Context;
use crate::suites::shell::{ensure_installed, output, run_to_end};

/// Where each file of the Debian package comes from, below `packaging`, and its mode.
const FILES: [(&str, &str, &str); 6] = [
    ("quorate.service", "usr/lib/systemd/system/quorate.service", "644"),
    ("quorate.toml", "etc/quorate/quorate.toml", "644"),
    ("debian/conffiles", "DEBIAN/conffiles", "644"),
    ("debian/postinst", "DEBIAN/postinst", "755"),
    ("debian/prerm", "DEBIAN/prerm", "755"),
    ("debian/postrm", "DEBIAN/postrm", "755"),
];

/// Licences of the crates that are linked in.
const NOTICES: &str = "THIRD-PARTY-LICENCES";

/// The lab's program, which `quorate lab` finds beside the server.
pub(crate) const LAB: &str = "quorate-lab";

/// What was made.
pub(crate) struct Packages {
    pub(crate) binary: PathBuf,
    pub(crate) archive: PathBuf,
    pub(crate) debian: PathBuf,
}

pub(crate) fn run(context: &Context) -> ExitCode {
    match make(context) {
        Ok(Packages { binary, archive, debian }) => {
            [binary, archive, debian].iter().for_each(|path| println!("{}", path.display()));
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// Builds everything again.
pub(crate) fn make(context: &Context) -> Result<Packages, String> {
    ensure_installed("strip", "binutils")?;
    ensure_installed("dpkg-deb", "dpkg")?;
    // One after the other, or the lab's planted bugs would be compiled into the server too.
    for package in ["lab", "quorate"] {
        let build = ["build", "--profile", "dist", "--locked", "--package", package];
        run_to_end(&mut context.cargo(&build))?;
    }
    let folder = context.target.join("package");
    if folder.exists() {
        std::fs::remove_dir_all(&folder).map_err(|error| at(&folder, &error))?;
    }
    std::fs::create_dir_all(&folder).map_err(|error| at(&folder, &error))?;
    let binary = folder.join("quorate");
    output(Command::new("strip").arg("-o").arg(&binary).arg(context.binary()))?;
    output(Command::new("strip").arg("-o").arg(folder.join(LAB)).arg(context.lab()))?;
    let notices = folder.join(NOTICES);
    std::fs::write(&notices, notices::collect(context)?).map_err(|error| at(&notices, &error))?;
    let archive = archive(context, &folder)?;
    let debian = debian_package(context, &folder)?;
    Ok(Packages { binary, archive, debian })
}

/// The programs, the licences and the README, in a folder named after the version.
fn archive(context: &Context, folder: &Path) -> Result<PathBuf, String> {
    let name = format!("quorate-{}-{}", version(), std::env::consts::ARCH);
    let contents = folder.join(&name);
    for program in ["quorate", LAB] {
        install(&folder.join(program), &contents.join(program), "755")?;
    }
    install(&folder.join(NOTICES), &contents.join(NOTICES), "644")?;
    for file in ["README.md", "LICENSE"] {
        install(&context.root.join(file), &contents.join(file), "644")?;
    }
    let archive = folder.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "-C"]).arg(folder).arg("-czf").arg(&archive).arg(&name);
    output(&mut tar)?;
    std::fs::remove_dir_all(&contents).map_err(|error| at(&contents, &error))?;
    Ok(archive)
}

fn debian_package(context: &Context, folder: &Path) -> Result<PathBuf, String> {
    let (packaging, contents) = (context.root.join("packaging"), folder.join("debian"));
    let (binary, documents) = (folder.join("quorate"), contents.join("usr/share/doc/quorate"));
    install(&binary, &contents.join("usr/bin/quorate"), "755")?;
    install(&folder.join(LAB), &contents.join("usr/bin").join(LAB), "755")?;
    for (from, to, mode) in FILES {
        install(&packaging.join(from), &contents.join(to), mode)?;
    }
    install(&context.root.join("LICENSE"), &documents.join("copyright"), "644")?;
    install(&folder.join(NOTICES), &documents.join(NOTICES), "644")?;
    // Compressed, as Debian's policy wants it (12.7).
    let changelog = documents.join("changelog");
    install(&packaging.join("debian/changelog"), &changelog, "644")?;
    output(Command::new("gzip").args(["--best", "--no-name"]).arg(&changelog))?;
    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let path = packaging.join("debian/control");
    let control = std::fs::read_to_string(&path).map_err(|error| at(&path, &error))?;
    let programs = [binary, folder.join(LAB)];
    let size = |path: &PathBuf| Ok(path.metadata().map_err(|error| at(path, &error))?.len());
    let bytes = programs.iter().map(size).sum::<Result<u64, String>>()?;
    let control = control
        .replace("{version}", version())
        .replace("{architecture}", architecture.trim())
        .replace("{installed_kib}", &bytes.div_ceil(1024).to_string())
        .replace("{glibc}", &newest_glibc(&programs)?);
    let path = contents.join("DEBIAN/control");
    std::fs::write(&path, control).map_err(|error| at(&path, &error))?;
    let package = folder.join(format!("quorate_{}_{}.deb", version(), architecture.trim()));
    let mut build = Command::new("dpkg-deb");
    output(build.args(["--root-owner-group", "--build"]).arg(&contents).arg(&package))?;
    std::fs::remove_dir_all(&contents).map_err(|error| at(&contents, &error))?;
    Ok(package)
}

/// The version of the C library that the programs ask for.
fn newest_glibc(programs: &[PathBuf]) -> Result<String, String> {
    let symbols = output(Command::new("objdump").arg("-T").args(programs))?;
    let numbers = |version: &str| -> Vec<u32> {
        version.split('.').filter_map(|part| part.parse().ok()).collect()
    };
    let versions = symbols.split("GLIBC_").skip(1);
    let versions = versions.filter_map(|rest| rest.split([')', ' ', '\n']).next());
    let newest = versions.max_by_key(|version| numbers(version));
    newest.map(str::to_owned).ok_or_else(|| format!("{programs:?} name no C library"))
}

fn install(from: &Path, to: &Path, mode: &str) -> Result<(), String> {
    let mut command = Command::new("install");
    output(command.args(["-D", "-m", mode]).arg(from).arg(to)).map(drop)
}

fn version() -> &'static str {
    env!("CARGO_PKG_VERSION")
}

fn at(path: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// apt shows it before an upgrade.
    #[test]
    fn the_changelog_begins_with_this_version() {
        let changelog = include_str!("../../packaging/debian/changelog");
        assert!(changelog.starts_with(&format!("quorate ({}) ", version())), "{changelog}");
    }
}
