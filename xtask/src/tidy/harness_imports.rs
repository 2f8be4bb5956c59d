//! Imports of the test harness: only the commands that test a cluster may have them.
//!
//! The layers know whole crates. The command line needs the harness
//! for two commands, so this rule looks at files.

use super::Violation;
use super::source_tree::SourceTree;

/// The commands that are tests. Their files are named `COMMAND.rs` and `COMMAND_options.rs`.
const COMMANDS: [&str; 2] = ["chaos", "failover"];

/// Every other source file of the product that names the harness.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (path, file) in tree.rust_files().filter(|(path, _)| is_other_product_code(path)) {
        let imports = |line: &str| line.contains("harness::") || line.contains("use harness");
        if let Some(at) = file.masked.lines().position(imports) {
            violations.push(Violation {
                rule: "harness-import",
                path: path.to_owned(),
                line: at + 1,
                subject: "-".to_owned(),
                measure: 0,
                message: format!("only the commands {} may import harness", COMMANDS.join(", ")),
            });
        }
    }
    violations
}

fn is_other_product_code(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path).trim_end_matches(".rs");
    path.starts_with("crates/")
        && path.contains("/src/")
        && !path.starts_with("crates/proof/")
        && !COMMANDS.contains(&name.trim_end_matches("_options"))
}
