//! Stock clients of PostgreSQL against a local cluster: drivers, object mappers and their
//! migrations, `pg_dump` in both directions, and public test files.
//!
//! The programs are in `xtask/clients/postgres`, in each client's own language.

use std::path::Path;
use std::process::Command;

use super::Context;
use super::client_cluster::ClientCluster;
use super::client_suites::{bounded, python_program, told};
use super::shell::{ensure_installed, output, run_to_end};
use super::tally::Tally;

/// psycopg 3 and asyncpg.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, "psycopg", || python_program(context, "postgres", "with_psycopg.py"));
    run(context, tally, "asyncpg", || python_program(context, "postgres", "with_asyncpg.py"));
}

/// Passwords and TLS, at nodes that demand both.
pub(super) fn login(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program(context, "postgres", "with_login.py")?;
        let cluster = ClientCluster::start_secured(context, "postgres-secured")?;
        let directory = context.target.join("ci").join("postgres-secured");
        let password = std::fs::read_to_string(directory.join("root-password"));
        let password = password.map_err(|error| format!("the root user's password: {error}"))?;
        checks.env("PGSSLROOTCERT", directory.join("tls/ca.pem"));
        checks.env("PGUSER", "root").env("PGPASSWORD", password.trim());
        checks.args(addresses(&cluster));
        told(tally, "login", &mut checks)?;
        cluster.stop()
    };
    if let Err(why) = run() {
        tally.fail("login: the suite runs to its end", &why);
    }
}

/// SQLAlchemy and Alembic.
pub(super) fn sqlalchemy(context: &Context, tally: &mut Tally) {
    run(context, tally, "SQLAlchemy", || python_program(context, "postgres", "with_sqlalchemy.py"));
}

/// Django, with the tests of a small site.
pub(super) fn django(context: &Context, tally: &mut Tally) {
    run(context, tally, "Django", || python_program(context, "postgres", "with_django.py"));
}

/// Schema changes while clients at all nodes write, and once more while a node is killed.
pub(super) fn migrations(context: &Context, tally: &mut Tally) {
    let program = || python_program(context, "postgres", "with_migrations.py");
    run(context, tally, "migrations", program);
    let mut run = || {
        let mut checks = program()?;
        let cluster = ClientCluster::start(context, "postgres-migrations")?;
        let last = cluster.members.last().ok_or("the cluster has no node")?;
        checks.arg("--kill").arg(&last.process_id).args(addresses(&cluster));
        told(tally, "migrations", &mut checks)?;
        cluster.stop()
    };
    if let Err(why) = run() {
        tally.fail("migrations: the suite runs to its end", &why);
    }
}

/// PostgreSQL's JDBC driver.
pub(super) fn java(context: &Context, tally: &mut Tally) {
    run(context, tally, "JDBC", || {
        let mut checks = bounded(Path::new("java"));
        checks.arg("-cp").arg(jdbc_driver(context)?.join("*"));
        checks.arg(context.root.join("xtask/clients/postgres/java/src/main/java/Checks.java"));
        Ok(checks)
    });
}

/// Fetches the driver, and returns the directory with its jars.
pub(super) fn jdbc_driver(context: &Context) -> Result<std::path::PathBuf, String> {
    jars(context, "postgres/java", "postgres-java")
}

/// The folder `name`, with the dependencies of a project among the clients.
pub(super) fn jars(
    context: &Context,
    project: &str,
    name: &str,
) -> Result<std::path::PathBuf, String> {
    ensure_installed("javac", "default-jdk-headless")?;
    ensure_installed("mvn", "maven")?;
    let packages = context.target.join("ci").join(name);
    let mut copy = Command::new("mvn");
    copy.args(["--batch-mode", "--quiet", "dependency:copy-dependencies", "--file"]);
    copy.arg(context.root.join("xtask/clients").join(project).join("pom.xml"));
    output(copy.arg(format!("-DoutputDirectory={}", packages.display())))?;
    Ok(packages)
}

/// `pg`, known as node-postgres.
pub(super) fn javascript(context: &Context, tally: &mut Tally) {
    run(context, tally, "node-postgres", || {
        ensure_installed("npm", "npm")?;
        let sources = context.root.join("xtask/clients/postgres/javascript");
        let directory = context.scratch("postgres-javascript")?;
        // Node looks for packages beside the program.
        for file in ["package.json", "checks.js"] {
            let copied = std::fs::copy(sources.join(file), directory.join(file));
            copied.map_err(|error| format!("{file}: {error}"))?;
        }
        let mut install = Command::new("npm");
        output(install.args(["install", "--silent", "--no-audit"]).current_dir(&directory))?;
        let mut checks = bounded(Path::new("node"));
        checks.arg(directory.join("checks.js"));
        Ok(checks)
    });
}

/// The crate `sqlx`.
pub(super) fn rust(context: &Context, tally: &mut Tally) {
    run(context, tally, "sqlx", || {
        let target = context.target.join("ci").join("sqlx-client");
        let mut build = context.cargo(&["build", "--quiet", "--locked"]);
        build.current_dir(context.root.join("xtask/clients/postgres/rust"));
        run_to_end(build.arg("--target-dir").arg(&target))?;
        Ok(bounded(&target.join("debug").join("sqlx-checks")))
    });
}

/// Databases of a stock server move here by `pg_dump` and `psql`, and back.
pub(super) fn transfer(context: &Context, tally: &mut Tally) {
    run(context, tally, "pg_dump", || {
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
        python_program(context, "postgres", "with_pg_dump.py")
    });
}

/// Generated roles, grants and policies allow and deny what they do in PostgreSQL 15.
pub(super) fn privileges(context: &Context, tally: &mut Tally) {
    run(context, tally, "privileges", || {
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
        python_program(context, "postgres", "with_privileges.py")
    });
}

/// Statements that clients sent to PostgreSQL are answered as PostgreSQL 15 answers them. The logs
/// that hold them are kept outside the project.
pub(super) fn captures(context: &Context, tally: &mut Tally) {
    run(context, tally, "captures", || {
        let folder = context.captures.as_ref().ok_or(
            "say --captures FOLDER: a folder with logs of PostgreSQL 15, named cap.NAME, written \
             with log_statement=all and log_line_prefix='%a|%u|'",
        )?;
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
        let mut checks = python_program(context, "postgres", "with_captures.py")?;
        checks.arg(folder);
        Ok(checks)
    });
}

/// PostgreSQL's regression tests have as many equal answers as `docs/internals/testing.md` says.
pub(super) fn regression(context: &Context, tally: &mut Tally) {
    run(context, tally, "regression", || {
        let folder = context.regression.as_ref().ok_or(
            "say --regression FOLDER: src/test/regress of PostgreSQL 15's source, as in \
             `apt-get source postgresql-15`",
        )?;
        ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
        let mut checks = python_program(context, "postgres", "with_regression.py")?;
        checks.arg(folder);
        Ok(checks)
    });
}

/// Public test files, which are kept outside the project.
pub(super) fn sqllogictest(context: &Context, tally: &mut Tally) {
    run(context, tally, "sqllogictest", || {
        let folder = context.sqllogictests.as_ref().ok_or(
            "say --sqllogictests FOLDER: a folder with select1.test to select3.test, as in the \
             repository gregrahn/sqllogictest",
        )?;
        let mut checks = python_program(context, "postgres", "with_sqllogictest.py")?;
        checks.arg(folder);
        Ok(checks)
    });
}

/// Transactions whose rows move to another group meanwhile.
pub(super) fn moves(context: &Context, tally: &mut Tally) {
    run(context, tally, "moves", || python_program(context, "postgres", "with_moves.py"));
}

fn addresses(cluster: &ClientCluster) -> impl Iterator<Item = &str> {
    cluster.members.iter().filter_map(|member| member.postgres.as_deref())
}

/// Runs a program with the addresses of a fresh cluster.
pub(super) fn run(
    context: &Context,
    tally: &mut Tally,
    client: &str,
    prepare: impl FnOnce() -> Result<Command, String>,
) {
    let run = || {
        let mut checks = prepare()?;
        let cluster = ClientCluster::start(context, "postgres-clients")?;
        checks.args(addresses(&cluster));
        told(tally, client, &mut checks)?;
        cluster.stop()
    };
    if let Err(why) = run() {
        tally.fail(&format!("{client}: the suite runs to its end"), &why);
    }
}
