//! The login of a connection: who the client is, and what it is told at the beginning.

use super::{Connection, Ended};
use crate::accounts::NodeAccounts;
use crate::authentication::{Exchange, Failed, mechanisms};
use crate::cancellation::Registration;
use crate::connection::turns::now_micros;
use crate::limits::{LOGIN_BYTES_MAX, NEW_ACCOUNTS_WAIT};
use crate::message_reader::Received;
use crate::outside::OutsideTables;
use crate::wire::backend;
use crate::wire::frontend::FrontendMessage;
use crate::wire::startup_packet::Startup;
use bytes::Bytes;
use clocks::GroupId;
use keyspace::command::PermissionKind;
use node::Access;
use node::audit::Actor;
use sql::{Error, Login, Server, Session, SqlState, TransactionStatus, state};
use sql_tasks::{Answered, SessionRunner};
use std::sync::Arc;

const WRONG_PASSWORD: SqlState = SqlState("28P01");

/// How the server's own denials begin.
const DENIALS: [&str; 4] =
    ["permission denied", "must be ", "must have ", "new row violates row-level"];

impl Connection {
    pub(super) async fn log_in(
        &mut self,
        runner: &mut SessionRunner,
        startup: Startup,
        certified: Option<String>,
    ) -> Result<Box<Session>, Ended> {
        if startup.minor_version > 0 || !startup.protocol_options.is_empty() {
            backend::put_negotiate_version(&mut self.out, &startup.protocol_options);
        }
        self.user.clone_from(&startup.user);
        if self.node.is_guarded() {
            // Without a leader, the users that this node knows can still log in.
            let _ = self.node.read_barrier(GroupId::KEYSPACE, NEW_ACCOUNTS_WAIT).await;
            let revision = match certified {
                Some(user) if user == startup.user => self.node.accounts().revision(),
                _ => self.prove_password(&startup.user).await?,
            };
            self.set_caller(Some(self.node.proved(&startup.user, revision)));
        }
        self.count_as_user();
        self.database.clone_from(&startup.database);
        self.connects_by_privilege = self.check_access(PermissionKind::Read).is_err();
        if let Err(error) = self.check_access(PermissionKind::Read) {
            return Err(self.dismiss(error.code, &error.message).await);
        }
        self.number_process().await?;
        self.show_login();
        let mut session = self.new_session(runner, &startup.settings).await?;
        if startup.replicates {
            session.allow_replication();
        }
        let Answered { session, result } = runner.connect(self, session, now_micros()).await?;
        if let Err(error) = result {
            return Err(self.dismiss(error.code, &error.message).await);
        }
        if self.caller.is_some() {
            self.actor().logged_in(&format!("login to database {}", self.database));
        }
        backend::put_authentication_ok(&mut self.out);
        for (name, value) in session.reported_settings() {
            backend::put_setting(&mut self.out, name, &value);
        }
        let Registration { process_id, secret, .. } = self.registration;
        backend::put_cancel_key(&mut self.out, process_id, secret);
        backend::put_ready(&mut self.out, TransactionStatus::Idle);
        self.flush().await?;
        Ok(session)
    }

    /// Names who long statements are counted for.
    pub(super) fn count_as_user(&mut self) {
        self.counted_as = match (&self.caller, self.client()) {
            // A user name is not authenticated without accounts, so the address counts too.
            (None, Some(peer)) => format!("{} at {}", self.user, peer.ip()).into(),
            _ => self.user.as_str().into(),
        };
    }

    /// A session for the user and the database of this connection, which has not opened that yet.
    pub(super) async fn new_session(
        &mut self,
        runner: &SessionRunner,
        settings: &[(String, String)],
    ) -> Result<Box<Session>, Ended> {
        let random_key = match node::random_bytes() {
            Ok(key) => key,
            Err(error) => return Err(self.dismiss(state::IO_ERROR, &error.to_string()).await),
        };
        let login = Login {
            user: self.user.clone(),
            database: self.database.clone(),
            process_id: self.registration.process_id,
            session: self.registration.number,
            random_key,
        };
        let mut session = match Session::new(&login, settings, runner.session_locks()) {
            Ok(session) => Box::new(session),
            Err(error) => return Err(self.dismiss(error.code, &error.message).await),
        };
        session.set_clock(Box::new(now_micros));
        self.attach(&mut session, login.user);
        Ok(session)
    }

    pub(super) fn actor(&self) -> Actor {
        Actor::new("postgres", &self.user, self.client())
    }

    /// Writes an audit event if an error for the client is a denial.
    pub(super) fn audit_error(&self, what: &str, error: &Error) {
        if error.code == state::INSUFFICIENT_PRIVILEGE {
            // A function may raise it with any text, such as stored values.
            let is_ours = DENIALS.iter().any(|beginning| error.message.starts_with(beginning));
            let reason = if is_ours { &error.message } else { "insufficient privilege" };
            self.actor().denied(&format!("{what} in database {}", self.database), reason);
        }
    }

    /// Writes an audit event if the error that ends a connection is a denial.
    pub(super) fn audit_dismissal(&self, error: &Error) {
        match error.code {
            WRONG_PASSWORD => self.actor().wrong_password(),
            code if code.0.starts_with("28") => self.actor().login_denied(&error.message),
            _ => self.audit_error("session", error),
        }
    }

    /// Gives a new session the node's accounts, memory, files and snapshots.
    fn attach(&mut self, session: &mut Session, user: String) {
        let (node, caller) = (self.node.clone(), Arc::clone(&self.shared_caller));
        let has_tls = self
            .guest
            .as_ref()
            .map_or_else(|| self.stream.cipher().is_some(), |guest| guest.has_tls);
        let server = Server { version: self.shared.version, has_tls };
        session.set_server(server, self.stream.local().map(|address| address.port()));
        session.set_accounts(Arc::new(NodeAccounts(self.node.clone())));
        self.shared.equip(&self.node, session);
        session.set_catalogs(Arc::clone(&self.shared.catalogs));
        session.set_statistics(Arc::clone(&self.shared.statistics));
        let shared = Arc::clone(&self.shared);
        self.registration.show(|shown| {
            shown.iter_mut().for_each(|shown| shown.progress = Some(session.progress()))
        });
        let (number, inbox) = (self.registration.number, Arc::clone(&self.inbox));
        let runtime = tokio::runtime::Handle::current();
        let outside = OutsideTables { node, caller, shared, user, session: number, inbox, runtime };
        session.set_outside(Arc::new(outside));
        self.registration.attach(session.interrupter());
    }

    /// Gives the session a process id that no other one of the cluster has.
    async fn number_process(&mut self) -> Result<(), Ended> {
        let numbered = self.shared.sessions.number_processes(&self.host, &self.shared.tables);
        match numbered.await {
            Ok(block) => {
                self.registration.renumber(block);
                Ok(())
            }
            Err(why) => Err(self.dismiss(state::IO_ERROR, &why).await),
        }
    }

    /// Returns the revision of the accounts that the password was checked against.
    async fn prove_password(&mut self, user: &str) -> Result<u64, Ended> {
        let end_point = self.end_point.take();
        backend::put_sasl_mechanisms(&mut self.out, mechanisms(end_point.as_deref()));
        let chosen = self.password_message().await?;
        let proved = match Exchange::begin(&self.node, user, end_point.as_deref(), chosen) {
            Ok((exchange, answer)) => {
                backend::put_sasl_continue(&mut self.out, &answer);
                exchange.finish(&self.password_message().await?)
            }
            Err(failed) => Err(failed),
        };
        match proved {
            Ok((signature, revision)) => {
                backend::put_sasl_final(&mut self.out, &signature);
                Ok(revision)
            }
            Err(Failed(Some(why))) => Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await),
            Err(Failed(None)) => {
                let why = format!("password authentication failed for user \"{user}\"");
                Err(self.dismiss(WRONG_PASSWORD, &why).await)
            }
        }
    }

    async fn password_message(&mut self) -> Result<Bytes, Ended> {
        self.flush().await?;
        match self.receive(LOGIN_BYTES_MAX).await? {
            Some(Received { message: FrontendMessage::Password(content), .. }) => Ok(content),
            Some(_) => {
                let why = "expected password response";
                Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await)
            }
            None => Err(Ended("the client left during the login".to_owned())),
        }
    }
}
