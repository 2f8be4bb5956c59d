//! Homes: databases move between groups, while their sessions follow them.
//!
//! Beside the database of all other clients there is a *tenant*. Its visitors keep a role, a
//! prepared statement and a temporary table in their sessions, and look for each row that they have
//! sent. Its rows also go to the outbox. Its schema changes, and it serves as a template.

use super::connection::{Connection, MAIN, Member};
use super::ledger::{Fate, Fates, ONCE, SharedLedger, Stop};
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use determinism::{MILLISECOND, Rng};
use sql::state;
use std::sync::Arc;

pub(super) const TENANT: &str = "tenant";
const KEPT: &str = "a session keeps its state";
const DEFINED: &str = "a session sees an acknowledged schema change";

/// Mean nanoseconds between two statements of a block.
const PAUSE: u64 = 60 * MILLISECOND;

/// Nothing makes a token unique, so a statement that runs twice shows.
const TABLES: &str = "create table visits (id bigserial primary key, token bigint);
    create role visitor;
    grant all on visits, visits_id_seq to visitor";
const PREPARE: &str = "prepare visit as insert into visits (token) values ($1)";

/// What the tenant's clients were told.
#[derive(Default)]
pub(super) struct Tenant {
    pub(super) exists: bool,
    has_tables: bool,
    has_feed: bool,
    /// By token.
    fates: Fates,
    /// Views and copies are numbered together.
    last_number: u64,
    /// The last view that was acknowledged.
    view: Option<u64>,
}

/// What a session was told to keep.
#[derive(Default)]
pub(super) struct Habits {
    has_statement: bool,
    /// `None` after an error.
    has_role: Option<bool>,
    has_temporary_table: bool,
    /// The setting `app.mark`.
    pub(super) mark: Option<u64>,
}

/// Runs a statement whose object may be there from an earlier attempt.
pub(super) async fn create(connection: &mut Connection, statement: &str) -> Result<(), Stop> {
    let repeated = [state::DUPLICATE_TABLE, state::DUPLICATE_DATABASE, state::DUPLICATE_OBJECT];
    match connection.query(statement).await {
        Err(error) if !repeated.contains(&error.code) => Err(error.into()),
        _ => Ok(()),
    }
}

/// In a session of the main database.
pub(super) async fn create_tenant(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    create(connection, &format!("create database {TENANT}")).await?;
    ledger.lock().tenant.exists = true;
    Ok(())
}

/// Moves one of the two databases.
pub(super) async fn move_database(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    let database = if ledger.lock().tenant.exists { rng.pick(&[MAIN, TENANT]) } else { MAIN };
    connection.query(&format!("alter database {database} move")).await?;
    ledger.reach(Mark::DatabaseMoved);
    Ok(())
}

/// Copies the tenant, from a session of the main database. Audits, moves and drops the copy.
pub(super) async fn copy_tenant(
    (member, connection): (&Arc<Member>, &mut Connection),
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    if !ledger.lock().tenant.has_tables {
        return Ok(());
    }
    let (copy, before) =
        (format!("copy_{}", next_number(ledger)), ledger.lock().tenant.fates.clone());
    connection.query(&format!("create database {copy} template {TENANT}")).await?;
    if rng.flip() {
        connection.query(&format!("alter database {copy} move")).await?;
    }
    check_tokens(&mut member.connect(&copy).await?, &before).await?;
    ledger.reach(Mark::TemplateCopied);
    connection.query(&format!("drop database {copy}")).await?;
    Ok(())
}

/// Runs a few statements in a session of the tenant.
pub(super) async fn visit(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
    has_feeds: bool,
) -> Result<(), Stop> {
    if !ledger.lock().tenant.has_tables {
        create(connection, TABLES).await?;
        ledger.lock().tenant.has_tables = true;
    }
    if has_feeds && !ledger.lock().tenant.has_feed {
        set_role(connection, false).await?;
        create(connection, "create changefeed visits for table visits").await?;
        ledger.lock().tenant.has_feed = true;
    }
    if !connection.habits.has_statement {
        connection.query("deallocate all").await?;
        connection.query(PREPARE).await?;
        connection.habits.has_statement = true;
    }
    check_habits(connection, ledger).await?;
    match rng.below(20) {
        0 | 1 => set_role(connection, rng.flip()).await,
        2 => change_temporary_table(connection, rng.below(3) == 0).await,
        3 | 4 => create_view(connection, ledger).await,
        5 => audit_tenant(connection, ledger).await,
        6..=11 => insert_in_block(connection, ledger, rng).await,
        _ => {
            let token = new_token(ledger);
            commit(connection, ledger, &format!("execute visit({token})"), &[token]).await
        }
    }
}

/// In a session of the tenant.
pub(super) async fn audit_tenant(
    connection: &mut Connection,
    ledger: &SharedLedger,
) -> Result<(), Stop> {
    if !ledger.lock().tenant.has_tables {
        return Ok(());
    }
    let before = ledger.lock().tenant.fates.clone();
    check_tokens(connection, &before).await
}

fn next_number(ledger: &SharedLedger) -> u64 {
    let tenant = &mut ledger.lock().tenant;
    tenant.last_number += 1;
    tenant.last_number
}

fn new_token(ledger: &SharedLedger) -> u64 {
    let token = next_number(ledger);
    ledger.lock().tenant.fates.insert(token, Fate::Unknown);
    token
}

async fn set_role(connection: &mut Connection, has_role: bool) -> Result<(), Stop> {
    connection.habits.has_role = None;
    let statement = if has_role { "set role visitor" } else { "reset role" };
    // The session is not idle between this commit and the next transaction.
    connection.query(&format!("begin; {statement}; commit and chain")).await?;
    connection.habits.has_role = Some(has_role);
    connection.pause(PAUSE).await;
    connection.query("rollback").await?;
    Ok(())
}

async fn change_temporary_table(connection: &mut Connection, is_wanted: bool) -> Result<(), Stop> {
    connection.habits.has_temporary_table = false;
    connection.query("discard temp").await?;
    if is_wanted {
        connection.query("create temporary table notes (id int)").await?;
        connection.habits.has_temporary_table = true;
    }
    Ok(())
}

async fn create_view(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    set_role(connection, false).await?;
    let number = next_number(ledger);
    connection.query(&format!("create view view_{number} as select 1")).await?;
    ledger.lock().tenant.view = Some(number);
    check_habits(connection, ledger).await
}

async fn check_habits(connection: &mut Connection, ledger: &SharedLedger) -> Result<(), Stop> {
    let view = ledger.lock().tenant.view.map_or("visits".to_owned(), |it| format!("view_{it}"));
    let select = format!("select current_user, to_regclass('notes'), to_regclass('{view}')");
    let row = connection.query(&select).await?.rows.remove(0);
    let Habits { has_role, has_temporary_table, .. } = connection.habits;
    let invariant = match &row[..] {
        [user, ..] if has_role.is_some_and(|has_role| has_role != (user == "visitor")) => KEPT,
        [_, notes, _] if has_temporary_table && notes == "null" => KEPT,
        [.., view] if view == "null" => DEFINED,
        _ => return Ok(()),
    };
    Err(Violation { invariant, detail: format!("`{select}` has returned {row:?}") }.into())
}

/// Like many clients, it sends the rest of its block after an error.
async fn insert_in_block(
    connection: &mut Connection,
    ledger: &SharedLedger,
    rng: &mut Rng,
) -> Result<(), Stop> {
    let tokens = [new_token(ledger), new_token(ledger)];
    connection.query("begin").await?;
    let mut sent = Ok(());
    for token in tokens {
        connection.pause(rng.exponential(PAUSE)).await;
        let answer = connection.query(&format!("execute visit({token}); notify visits")).await;
        sent = sent.and(answer.map(drop));
    }
    connection.pause(rng.exponential(PAUSE)).await;
    if sent.is_ok() && rng.below(4) > 0 {
        return commit(connection, ledger, "commit", &tokens).await;
    }
    ledger.lock().tenant.fates.extend(tokens.map(|token| (token, Fate::Absent)));
    Ok(sent?)
}

/// Sends the statement that commits these tokens, and then looks for them at once.
async fn commit(
    connection: &mut Connection,
    ledger: &SharedLedger,
    statement: &str,
    tokens: &[u64],
) -> Result<(), Stop> {
    let answer = connection.query(statement).await;
    let fate = match &answer {
        Ok(_) => Fate::Present,
        Err(error) if [state::COMPLETION_UNKNOWN, state::ADMIN_SHUTDOWN].contains(&error.code) => {
            Fate::Unknown
        }
        Err(_) => Fate::Absent,
    };
    ledger.lock().tenant.fates.extend(tokens.iter().map(|token| (*token, fate)));
    answer?;
    ledger.reach(Mark::SqlWritten);
    audit_tenant(connection, ledger).await
}

/// The fates are those from before the rows are read.
async fn check_tokens(connection: &mut Connection, fates: &Fates) -> Result<(), Stop> {
    let rows = connection.query("select token from visits order by token").await?.rows;
    let tokens: Vec<u64> = rows.iter().map(|row| row[0].parse().expect("it is a bigint")).collect();
    let is_wrong = |(token, fate): &(&u64, &Fate)| match fate {
        Fate::Present => tokens.binary_search(token).is_err(),
        Fate::Absent => tokens.binary_search(token).is_ok(),
        Fate::Unknown => false,
    };
    let detail =
        match (tokens.windows(2).find(|pair| pair[0] == pair[1]), fates.iter().find(is_wrong)) {
            (Some(pair), _) => format!("visit {} is there twice", pair[0]),
            (None, Some((token, fate))) => format!("visit {token} should be {fate:?}"),
            (None, None) => return Ok(()),
        };
    Err(Violation { invariant: ONCE, detail }.into())
}
