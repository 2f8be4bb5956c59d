//! The usual linter of each language other than Rust, its type checker, and the unit
//! tests of pages' scripts.
//!
//! Linters look at tests too; type checkers do not. A tool is installed only if it has a file to
//! look at. The scripts in `xtask/linters/unchecked.txt` are older than this step.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Context;
use super::client_suites::python_environment;
use super::shell::{ensure_installed, output, run_to_end};
use super::tally::Tally;

/// Holds the versions and settings of the tools.
const FOLDER: &str = "xtask/linters";

/// One tool, and the files that it looks at.
struct Tool {
    name: &'static str,
    endings: &'static [&'static str],
    skips_tests: bool,
    run: fn(&Context, &[&str]) -> Result<(), String>,
}

const JAVASCRIPT: &[&str] = &[".js", ".mjs", ".cjs"];

const TOOLS: [Tool; 7] = [
    Tool { name: "ruff", endings: &[".py"], skips_tests: false, run: ruff },
    Tool { name: "mypy", endings: &[".py"], skips_tests: true, run: mypy },
    Tool { name: "eslint", endings: JAVASCRIPT, skips_tests: false, run: eslint },
    Tool { name: "tsc", endings: JAVASCRIPT, skips_tests: true, run: tsc },
    Tool { name: "node --test", endings: &[".test.mjs"], skips_tests: false, run: node_tests },
    Tool { name: "go vet", endings: &[".go"], skips_tests: false, run: go_vet },
    Tool { name: "shellcheck", endings: &[".sh"], skips_tests: false, run: shellcheck },
];

pub(super) fn run(context: &Context, tally: &mut Tally) {
    let files = match checked_files(&context.root) {
        Ok(files) => files,
        Err(why) => return tally.fail("the scripts are listed", &why),
    };
    for tool in &TOOLS {
        let files = tool.choose(&files);
        if !files.is_empty() {
            let name = format!("{} has nothing to say of {} files", tool.name, files.len());
            tally.check(&name, || (tool.run)(context, &files));
        }
    }
}

impl Tool {
    fn choose<'a>(&self, files: &'a [String]) -> Vec<&'a str> {
        let is_chosen = |path: &&str| {
            let is_its_language = self.endings.iter().any(|ending| path.ends_with(ending));
            is_its_language && !(self.skips_tests && is_test(path))
        };
        files.iter().map(String::as_str).filter(is_chosen).collect()
    }
}

/// All programs below `xtask` serve tests or benchmarks.
fn is_test(path: &str) -> bool {
    path.starts_with("xtask/") || path.split('/').any(|part| part == "tests")
}

/// Those that git knows or would add.
fn checked_files(root: &Path) -> Result<Vec<String>, String> {
    let list = root.join(FOLDER).join("unchecked.txt");
    let unchecked = std::fs::read_to_string(&list).map_err(|error| format!("{error}"))?;
    let unchecked: BTreeSet<_> = unchecked.lines().filter(|line| !line.starts_with('#')).collect();
    if let Some(gone) = unchecked.iter().find(|path| !root.join(path).exists()) {
        return Err(format!("{} names {gone}, which does not exist", list.display()));
    }
    let mut git = Command::new("git");
    git.args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]).current_dir(root);
    let listed = output(&mut git)?;
    let files = listed.split('\0').filter(|path| root.join(path).is_file());
    Ok(files.filter(|path| !unchecked.contains(path)).map(str::to_owned).collect())
}

fn by_folder<'a>(files: &[&'a str]) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut folders: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for file in files {
        let folder = file.rsplit_once('/').map_or(".", |(folder, _)| folder);
        folders.entry(folder).or_default().push(*file);
    }
    folders
}

fn python_tool(context: &Context, module: &str) -> Result<Command, String> {
    let requirements = context.root.join(FOLDER).join("requirements.txt");
    let mut command = Command::new(python_environment(context, "linters", &requirements)?);
    command.args(["-m", module]).current_dir(&context.root);
    Ok(command)
}

fn ruff(context: &Context, files: &[&str]) -> Result<(), String> {
    run_to_end(python_tool(context, "ruff")?.args(["check", "--quiet", "--no-cache"]).args(files))
}

/// Folder by folder, since two of them may have modules of one name.
fn mypy(context: &Context, files: &[&str]) -> Result<(), String> {
    by_folder(files).values().try_for_each(|files| {
        let mut mypy = python_tool(context, "mypy")?;
        mypy.args(["--disallow-untyped-defs", "--ignore-missing-imports", "--cache-dir"]);
        run_to_end(mypy.arg(context.target.join("ci/mypy")).args(files))
    })
}

/// Returns the folder in which the tools for JavaScript are installed.
fn node_tools(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("npm", "npm")?;
    let folder = context.target.join("ci/linters-node");
    std::fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    for file in ["package.json", "eslint.config.mjs"] {
        let copied = std::fs::copy(context.root.join(FOLDER).join(file), folder.join(file));
        copied.map_err(|error| format!("{file}: {error}"))?;
    }
    output(Command::new("npm").args(["install", "--silent", "--no-audit"]).current_dir(&folder))?;
    Ok(folder)
}

fn eslint(context: &Context, files: &[&str]) -> Result<(), String> {
    let tools = node_tools(context)?;
    let mut eslint = Command::new(tools.join("node_modules/.bin/eslint"));
    eslint.args(["--max-warnings", "0", "--config"]).arg(tools.join("eslint.config.mjs"));
    run_to_end(eslint.args(files).current_dir(&context.root))
}

/// The scripts of all folders named `page` are served side by side, and import one another so. The
/// libraries of examples are among the tools, for their types.
fn tsc(context: &Context, files: &[&str]) -> Result<(), String> {
    let tools = node_tools(context)?;
    let whole = |path: &&str| context.root.join(path);
    let folders = by_folder(files);
    let pages: Vec<_> = folders.keys().filter(|path| path.ends_with("/page")).map(whole).collect();
    let files: Vec<_> = files.iter().map(whole).collect();
    let options = serde_json::json!({ "rootDirs": pages, "paths": { "*": ["./node_modules/*"] } });
    let settings = serde_json::json!({ "compilerOptions": options, "files": files });
    let project = tools.join("tsconfig.json");
    let written = std::fs::write(&project, settings.to_string());
    written.map_err(|error| format!("{}: {error}", project.display()))?;
    let mut tsc = Command::new(tools.join("node_modules/.bin/tsc"));
    tsc.args(["--noEmit", "--strict", "--allowJs", "--checkJs", "--skipLibCheck"]);
    tsc.args(["--target", "es2022", "--module", "preserve", "--project"]).arg(project);
    run_to_end(tsc.current_dir(&context.root))
}

/// Tests of scripts that need no browser.
fn node_tests(context: &Context, files: &[&str]) -> Result<(), String> {
    ensure_installed("node", "nodejs")?;
    run_to_end(Command::new("node").arg("--test").args(files).current_dir(&context.root))
}

/// It looks at whole packages.
fn go_vet(context: &Context, files: &[&str]) -> Result<(), String> {
    ensure_installed("go", "golang-go")?;
    by_folder(files).keys().try_for_each(|folder| {
        // It compiles all imported packages, but needs only their types.
        let mut vet = Command::new("go");
        vet.args(["vet", "-gcflags=all=-N -l -dwarf=false", "."]).env("CGO_ENABLED", "0");
        run_to_end(vet.current_dir(context.root.join(folder)))
    })
}

fn shellcheck(context: &Context, files: &[&str]) -> Result<(), String> {
    ensure_installed("shellcheck", "shellcheck")?;
    run_to_end(Command::new("shellcheck").args(files).current_dir(&context.root))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linters_look_at_tests_and_type_checkers_do_not() {
        let files = ["examples/a.py", "examples/tests/b.py", "xtask/clients/c.py", "examples/d.js"];
        let files = files.map(str::to_owned);
        let chosen = |name| TOOLS.iter().find(|tool| tool.name == name).map(|it| it.choose(&files));
        assert_eq!(chosen("ruff").map(|files| files.len()), Some(3));
        assert_eq!(chosen("mypy"), Some(vec!["examples/a.py"]));
        assert_eq!(chosen("tsc"), Some(vec!["examples/d.js"]));
        assert_eq!(chosen("shellcheck"), Some(Vec::new()));
    }
}
