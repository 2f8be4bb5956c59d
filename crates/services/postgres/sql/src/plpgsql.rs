//! Programs: functions, procedures and triggers that users write in SQL or PL/pgSQL, and blocks of
//! their own.
//!
//! A program runs within the statement that calls it, and waits where it is. Each of its own
//! statements restarts alone (`context::inner_statements`). Only the end of a transaction
//! divides it (`procedure`). Not here: how a call finds its function (`bind::program_call`), and
//! when triggers fire (`write::triggers`).

mod appending;
pub(crate) mod builtin_triggers;
mod call_stack;
mod code;
mod compiler;
mod conditions;
pub(crate) mod cursors;
mod domains;
mod embedded;
mod exceptions;
mod frame;
pub(crate) mod inlining;
mod interpreter;
pub(crate) mod procedure;
mod search_trigger;
pub(crate) mod trigger;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;
use sql_types::value::derivation::Derivation;

use self::call_stack::CallStack;
use self::code::Program;
use self::embedded::Planned;
pub(crate) use self::embedded::run_for_rows;
use self::frame::Frame;
use crate::access::{Principal, Privileges};
use crate::activity::{Activity, StatementCost};
use crate::bind::Fields;
use crate::catalog::routine::{Language, Volatility};
use crate::catalog::{Catalog, Routine, descriptor_key};
use crate::context::Context;
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::outside::Outside;
use crate::plan::ProgramCall;
use crate::settings::PostgresVersion;

const READS_STATISTICS: &str = "pg_read_all_stats";

/// Compiled functions, and plans of their statements. All are for one catalog.
#[derive(Default)]
pub(crate) struct Programs {
    catalog: Weak<Catalog>,
    /// The search paths and roles that functions have run with.
    environments: Vec<(Arc<[String]>, Arc<Principal>)>,
    /// By the environment, the function, and the type and collation that a call has settled. For a
    /// trigger, the type is that of its rows.
    compiled: BTreeMap<(usize, u32, u32, Derivation), Arc<Program>>,
    /// By the environment and the statement.
    plans: BTreeMap<(usize, u64), Planned>,
    /// Of what is kept, about.
    memory: usize,
    /// Who has written the functions that are running, the innermost last.
    authors: Vec<Author>,
    calls: CallStack,
    /// How many triggers are running, each within the one before.
    triggers: usize,
    /// Where the stack was when the session went on.
    stack: usize,
}

#[derive(Clone, Debug)]
struct Author {
    name: Arc<str>,
    /// Whoever uses the view, default or check around the call has not written the call.
    is_hidden: bool,
    /// The function is not VOLATILE.
    only_reads: bool,
}

impl Programs {
    pub(crate) fn may_only_read(&self) -> bool {
        self.authors.last().is_some_and(|author| author.only_reads)
    }

    /// Whether a function, procedure or trigger runs. A DO block is none.
    pub(crate) fn is_in_routine(&self) -> bool {
        !self.authors.is_empty()
    }

    /// Whether any program runs.
    pub(crate) fn is_running(&self) -> bool {
        !self.calls.is_empty()
    }

    pub(crate) fn author_names(&self) -> impl Iterator<Item = &str> {
        self.authors.iter().map(|author| &*author.name)
    }

    fn renew(&mut self, catalog: &Arc<Catalog>) {
        let is_current = self.catalog.as_ptr() == Arc::as_ptr(catalog)
            && self.environments.len() < limits::CACHED_PRINCIPALS
            && self.plans.len() < limits::PROGRAM_PLANS
            && self.memory < limits::CACHED_BYTES;
        if !is_current {
            self.catalog = Arc::downgrade(catalog);
            self.forget_compiled();
        }
    }

    /// Frees the programs and plans that it keeps for later calls.
    pub(crate) fn forget_compiled(&mut self) {
        self.environments.clear();
        self.compiled.clear();
        self.plans.clear();
        self.memory = 0;
    }

    /// The session goes on here, on whatever thread.
    pub(crate) fn note_stack(&mut self) {
        self.stack = stack_place();
    }

    pub(crate) fn triggers(&self) -> usize {
        self.triggers
    }

    /// What it takes between two statements, about.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }
}

impl Context {
    /// Refuses what the authors of the running functions may not do by themselves: nobody's rights
    /// are lent to them. `check` asks for one author.
    pub(crate) fn refuse_lent_rights(
        &self,
        what: &str,
        check: impl Fn(&dyn Outside) -> Result<(), Error>,
    ) -> Result<()> {
        for author in &self.programs.authors {
            if author.is_hidden {
                let message = format!(
                    "{what} cannot run within a view, default, check or index: it would run with \
                     the rights of whoever uses them"
                );
                return refuse(state::INSUFFICIENT_PRIVILEGE, message);
            }
            if *author.name == *self.user {
                continue;
            }
            let Some(outside) = self.outside.for_author(&author.name) else {
                let message = format!(
                    "{what} cannot run within a function of another user, \"{}\": it would lend \
                     your rights",
                    author.name
                );
                return refuse(state::INSUFFICIENT_PRIVILEGE, message);
            };
            check(&*outside)?;
        }
        Ok(())
    }

    /// What this node's sessions do, as far as the user and the authors of the running functions
    /// may know it.
    pub(crate) fn activity(&self) -> Vec<Activity> {
        self.concealed(self.outside.activity(crate::Reach::All))
    }

    /// The same for sessions of any node.
    pub(crate) fn concealed(&self, mut sessions: Vec<Activity>) -> Vec<Activity> {
        self.outside.conceal(&mut sessions, self.reach(READS_STATISTICS));
        let role = self.set_role();
        for session in &mut sessions {
            let is_foreign = role.as_ref().is_some_and(|role| !role.inherits(&session.user));
            if (is_foreign && session.process_id != self.process_id)
                || !self.authors_see(&session.user)
            {
                session.hide();
            }
        }
        sessions
    }

    /// What statements have cost, if all of them may know it.
    pub(crate) fn statement_costs(&self) -> Vec<StatementCost> {
        let reach = self.reach(READS_STATISTICS);
        let is_allowed = self.set_role().is_none() && self.authors_see("");
        if is_allowed { self.outside.statements(reach) } else { Vec::new() }
    }

    /// The current role, unless it is the login or may read all statistics. Tenants that share a
    /// login must not see each other through the login's permissions.
    fn set_role(&self) -> Option<Principal> {
        let name = self.settings.current_user();
        let role = (name != self.user).then(|| self.roles.known.principal(name));
        role.filter(|role| !role.reads_all_statistics())
    }

    fn authors_see(&self, user: &str) -> bool {
        let others = self.programs.authors.iter().filter(|author| *author.name != *self.user);
        others
            .map(|author| self.outside.for_author(&author.name))
            .all(|outside| outside.is_some_and(|outside| outside.sees(user)))
    }

    /// The owner of a new function or trigger. A function of another user may have written it, so
    /// it would pass for the session's own.
    pub(crate) fn owner_of_new_code(&self) -> Result<String> {
        match self.programs.authors.iter().find(|author| *author.name != *self.user) {
            None => Ok(self.user.clone()),
            Some(author) => {
                let message = format!(
                    "functions and triggers cannot be created within a function of another user, \
                     \"{}\": they would run with your rights",
                    author.name
                );
                refuse(state::INSUFFICIENT_PRIVILEGE, message)
            }
        }
    }

    /// Runs for a trigger, whose owner chose function and arguments.
    fn as_trigger_of<T>(
        &mut self,
        owner: &str,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let name = Arc::from(owner);
        self.programs.authors.push(Author { name, is_hidden: false, only_reads: false });
        self.programs.triggers += 1;
        let result = inside(self);
        self.programs.triggers -= 1;
        self.programs.authors.pop();
        result
    }

    /// The number of the current search path and role. Forgets what was made for another catalog.
    fn environment(&mut self) -> Result<usize> {
        let (principal, path) = (self.principal()?, &self.settings.search_path);
        self.programs.renew(&self.known_catalog);
        let all = &mut self.programs.environments;
        let known = all.iter().position(|one| one.0 == *path && Arc::ptr_eq(&one.1, &principal));
        Ok(known.unwrap_or_else(|| {
            all.push((path.clone(), principal));
            all.len() - 1
        }))
    }

    /// The compiled body of a function.
    fn program(&mut self, routine: &Routine) -> Result<Arc<Program>> {
        self.program_over(routine, None)
    }

    /// The same with the type of a trigger's rows.
    fn program_over(&mut self, routine: &Routine, rows: Option<u32>) -> Result<Arc<Program>> {
        let settled_for = rows.unwrap_or(routine.settled_for);
        let key = (self.environment()?, routine.oid, settled_for, routine.collation);
        if let Some(known) = self.programs.compiled.get(&key) {
            return Ok(known.clone());
        }
        let mut program = compile(self, routine)?;
        rows.into_iter().for_each(|rows| program.settle_rows(rows));
        let program = Arc::new(program);
        self.programs.memory += program.memory;
        self.programs.compiled.insert(key, program.clone());
        Ok(program)
    }

    /// The role that a function runs as, unless it is the caller's. A user with the permission to
    /// write can put its code beneath any owner's, so that code never gets the owner's privileges.
    fn role_within<'a>(&mut self, routine: &'a Routine) -> Option<&'a str> {
        if routine.runs_as_owner {
            return Some(routine.access.owner());
        }
        let author = self.settings.has_definer().then(|| self.roles.principal(&routine.owner))?;
        let is_lent = !author.is_member_of(self.settings.current_user());
        (author.permissions.writes && is_lent).then_some(&routine.owner)
    }

    /// Runs within the function of an author, with the settings that belong to it.
    fn within<T>(
        &mut self,
        routine: &Routine,
        is_hidden: bool,
        inside: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let taken = self.programs.stack.abs_diff(stack_place());
        if self.programs.authors.len() >= limits::PROGRAM_DEPTH || taken > limits::STACK_BYTES {
            return Err(Error::new(state::TOO_COMPLEX, "stack depth limit exceeded")
                .hint("Functions call each other too deeply.")
                .into());
        }
        self.with_set_clauses(&routine.settings, |context| {
            let only_reads = routine.volatility != Volatility::Volatile;
            let name = Arc::from(&*routine.owner);
            context.programs.authors.push(Author { name, is_hidden, only_reads });
            let run = |context: &mut Self| match context.role_within(routine) {
                Some(role) => context.as_owner(role, inside),
                None => inside(context),
            };
            let result = if only_reads { run(context) } else { context.keeping_snapshot(run) };
            context.programs.authors.pop();
            result
        })
    }
}

/// Where the stack is, about.
#[inline(never)]
fn stack_place() -> usize {
    let here = 0_u8;
    std::ptr::from_ref(&here).addr()
}

fn compile(context: &mut Context, routine: &Routine) -> Result<Program> {
    match routine.language {
        Language::PlPgSql => compiler::compile(context, Some(routine), &routine.body),
        Language::Sql => compiler::compile_sql(context, routine),
    }
}

/// Finds mistakes in a new function, as far as PostgreSQL does.
pub(crate) fn check(context: &mut Context, routine: &Routine) -> Result<()> {
    let program = compile(context, routine)?;
    if routine.language == Language::Sql {
        if program.code.is_empty() && routine.result.oid != oid::VOID {
            let result =
                context.catalog()?.shown_type(routine.result, &context.settings.search_path);
            let message = format!("return type mismatch in function declared to return {result}");
            let merge = if context.version() == PostgresVersion::V17 { "/MERGE" } else { "" };
            let kinds = format!("SELECT or INSERT/UPDATE/DELETE{merge} RETURNING");
            let detail = format!("Function's final statement must be {kinds}.");
            return Err(Error::new(state::INVALID_FUNCTION_DEFINITION, message)
                .detail(detail)
                .into());
        }
        Frame::new(Arc::new(program)).check_statements(context)?;
    }
    Ok(())
}

/// Runs DO.
pub(crate) fn run_block(context: &mut Context, body: &str) -> Result<()> {
    context.catalog()?;
    let program = Arc::new(compiler::compile(context, None, body)?);
    context.running(program.clone(), |context| Frame::new(program).run(context).map(drop))
}

/// Computes a call of a stored function.
pub(crate) fn call(
    call: &ProgramCall,
    arguments: Vec<Datum>,
    context: &mut Context,
) -> Result<Datum> {
    context.charge(10)?;
    if call.routine.access.acl.is_some() {
        context.require(Privileges::EXECUTE, call.routine.securable())?;
    }
    domains::check_arguments(&call.routine, &arguments, context)?;
    if call.routine.strict && arguments.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }
    run_routine(&call.routine, arguments, call.is_kept, context)
}

/// Runs a function or procedure. One that returns a set returns an array.
pub(crate) fn run_routine(
    routine: &Arc<Routine>,
    arguments: Vec<Datum>,
    is_kept: bool,
    context: &mut Context,
) -> Result<Datum> {
    context.refuse_if_sampling()?;
    depend_on(routine, context)?;
    context.within(routine, is_kept, |context| {
        let program = context.program(routine)?;
        let mut frame = Frame::new(program);
        frame.shape = Shape::of(routine, context)?;
        frame.sees_earlier = context.programs.may_only_read() && context.statement.run.sees_earlier;
        frame.begin(arguments);
        context.running(frame.program.clone(), |context| {
            let returned = frame.run(context)?;
            // A query without rows gives NULL, whatever the domain says.
            let has_value =
                routine.language != Language::Sql || routine.returns_set || frame.row_count > 0;
            let result = frame.result(routine, returned, context)?;
            if has_value {
                domains::check_result(routine, &result, context)?;
            }
            Ok(result)
        })
    })
}

/// Has the commit refused if the function has changed by then.
fn depend_on(routine: &Routine, context: &mut Context) -> Result<()> {
    if context.is_temporary(routine) {
        return Ok(());
    }
    let key = descriptor_key(context.known_catalog.database, routine.oid);
    context.get(&key, sql_transactions::Check::AtCommit)?;
    context.note_called(routine.oid);
    Ok(())
}

/// What a function returns, or each row of it.
#[derive(Clone, Debug)]
enum Shape {
    Value(DataType),
    Record(Fields),
    /// Whatever the caller names.
    Open,
    /// The same in the language SQL, whose query may select the whole record as one column.
    OpenInSql,
}

impl Shape {
    fn of(routine: &Routine, context: &mut Context) -> Result<Self> {
        let fields = context.catalog()?.result_fields(routine);
        Ok(match fields {
            Some(fields) => Self::Record(fields),
            None if routine.result.oid != oid::RECORD => Self::Value(routine.result),
            None if routine.language == Language::Sql => Self::OpenInSql,
            None => Self::Open,
        })
    }
}
