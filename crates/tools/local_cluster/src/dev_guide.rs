//! The commands that `quorate dev` suggests. They work as printed, in the current shell and
//! directory, whichever member is down.
//!
//! Not here: when they are printed (`dev_cluster`).

use std::path::{Path, PathBuf};

use admin::status_report::{MemberStatus, StatusReport};
use clients::local_certificates::LocalCertificates;

use crate::cluster_users;
use crate::local_member::LocalMember;
use crate::member_process::{MemberSpec, Server, on_path};
use crate::port_plan::MemberAddresses;

/// Default directory of `quorate dev`.
const DATA_DIR: &str = "quorate-data";

/// The facts that all suggested commands need.
pub(crate) struct Guide<'a> {
    pub(crate) server: &'a Server,
    /// As the user typed it.
    pub(crate) data_dir: &'a Path,
    pub(crate) certificates: Option<&'a LocalCertificates>,
    pub(crate) root_password: Option<&'a str>,
}

impl Guide<'_> {
    /// Commands to try out, one in each line. `leader` is the leader's process id, if known.
    pub(crate) fn examples(&self, report: &StatusReport, leader: Option<u32>) -> Vec<String> {
        let reached = self.endpoints(report) + &self.access();
        let mut lines = vec![
            format!("{} put greeting hello --endpoints {reached}", self.program()),
            format!("etcdctl --endpoints={reached} get greeting"),
            format!("{} status --endpoints {reached}", self.program()),
        ];
        let leads = |member: &&MemberStatus| member.role == "leader";
        if let (Some(leads), Some(id)) = (report.members.iter().find(leads), leader) {
            let kill = format!("kill -9 {id}");
            let (name, then) = (&leads.name, after_a_loss(&report.members));
            lines.push(format!("{kill:<17}  kills {name}, the leader; {then}"));
        }
        lines
    }

    /// A command for each of the other protocols that this member serves.
    pub(crate) fn clients(&self, member: &MemberAddresses) -> Vec<String> {
        let authority = self.certificates.map(|files| shell_path(&files.authority));
        let access = authority.zip(self.root_password);
        let root = cluster_users::ROOT;
        let example = |(protocol, address): (&str, &str)| {
            let (host, port) = address.rsplit_once(':')?;
            Some(match (protocol, &access) {
                ("kafka", None) => format!("echo hello | kcat -b {address} -t greetings -P"),
                ("kafka", Some((authority, password))) => format!(
                    "echo hello | kcat -b {address} -t greetings -P -X security.protocol=SASL_SSL \
                     -X sasl.mechanisms=PLAIN -X sasl.username={root} -X sasl.password={password} \
                     -X ssl.ca.location={authority}"
                ),
                ("postgres", None) => {
                    format!("psql -h {host} -p {port} -U postgres -c 'select version()'")
                }
                ("postgres", Some((authority, password))) => format!(
                    "PGPASSWORD={password} PGSSLMODE=verify-ca PGSSLROOTCERT={authority} psql \
                     -h {host} -p {port} -U {root} -d postgres -c 'select version()'"
                ),
                ("redis", _) => {
                    format!("{} incr visitors", self.redis_cli(port, self.root_password))
                }
                ("temporal", None) => format!("temporal workflow list --address {address}"),
                _ => return None,
            })
        };
        member.by_name().filter_map(example).collect()
    }

    /// What to do with a clone. `user` is set if authentication is on.
    pub(crate) fn clone_hints(&self, member: &MemberSpec, user: Option<&str>) -> String {
        let login = user.map(|user| format!(" --user {user}")).unwrap_or_default();
        let (program, reached) =
            (self.program(), format!("--endpoints {}{login}", member.addresses.etcd()));
        let mut text = format!(
            "\nThe clone is ready. Data is in {}. Now, for example:\n\n",
            self.data_dir.display()
        );
        text.push_str(&format!("  {program} status {reached}\n"));
        for (protocol, address) in member.addresses.by_name() {
            let Some((host, port)) = address.rsplit_once(':') else { continue };
            let (name, ask) = user.map_or(("postgres", ""), |user| (user, " --askpass"));
            text.push_str(&match protocol {
                "postgres" => format!("  psql postgresql://{name}@{address}/postgres\n"),
                "redis" => format!("  redis-cli -h {host} -p {port}{login}{ask}\n"),
                "s3" => format!("  aws --endpoint-url http://{address} s3 ls\n"),
                _ => continue,
            });
        }
        if user.is_some() {
            text.push_str("\nAuthentication is on, with the users and passwords of the backup.\n");
        }
        if member.data_dir.join("frozen").exists() {
            text.push_str("\nIt is frozen: nothing expires and no timer fires until\n");
            text.push_str(&format!("  {program} thaw {reached}\n"));
        }
        text.extend(self.console(&member.addresses).map(|url| format!("\nconsole: {url}\n")));
        text + "\nCtrl-C stops the clone."
    }

    /// The command that declares an available database, if this member serves Redis' clients.
    pub(crate) fn declaration(&self, member: &MemberAddresses) -> Option<String> {
        let (_, port) = member.redis()?.rsplit_once(':')?;
        // A page shows the command, so it does not hold the password.
        let file = self.data_dir.join(cluster_users::ROOT_PASSWORD_FILE);
        let password = format!("\"$(cat {})\"", shell_path(&std::path::absolute(file).ok()?));
        Some(format!(
            "{} config set database-8 'available w=1'",
            self.redis_cli(port, Some(&password))
        ))
    }

    /// The URL of this member's console, if it serves one.
    pub(crate) fn console(&self, member: &MemberAddresses) -> Option<String> {
        let scheme = if self.certificates.is_some() { "https" } else { "http" };
        member.web().map(|address| format!("{scheme}://{address}"))
    }

    /// The command by which another node joins, or replaces the named one.
    pub(crate) fn join(
        &self,
        report: &StatusReport,
        place: &LocalMember,
        replaced: Option<&str>,
    ) -> String {
        let (from, access) = (self.endpoints(report), self.access());
        let replace = replaced.map(|name| format!(" --replace {}", shell_word(name)));
        let name = shell_word(&place.name);
        let data_dir = shell_path(&self.data_dir.join(&place.name));
        let listeners = place.addresses.by_name();
        let listeners = listeners.map(|(of, address)| format!(" --{of} {}", shell_word(address)));
        let tls = self.certificates.map(LocalCertificates::arguments).unwrap_or_default();
        let tls = tls.iter().map(|word| format!(" {}", shell_word(word)));
        format!(
            "{} join --from {from}{access}{} --name {name} --data-dir {data_dir}{}{}{}",
            self.program(),
            replace.unwrap_or_default(),
            listeners.collect::<String>(),
            tls.collect::<String>(),
            self.options()
        )
    }

    /// The command that starts a member again.
    pub(crate) fn start(&self, member: &MemberSpec) -> String {
        let Server::Quorate { .. } = self.server else {
            let (program, arguments) = member.command_line(self.server);
            let words = arguments.iter().map(|word| shell_word(word));
            return [shell_path(&program)].into_iter().chain(words).collect::<Vec<_>>().join(" ");
        };
        let data_dir = shell_path(&member.data_dir);
        format!("{} start --data-dir {data_dir}{}", self.program(), self.options())
    }

    /// The command that starts the whole cluster again.
    pub(crate) fn again(&self) -> String {
        let is_usual = self.data_dir == Path::new(DATA_DIR);
        let data_dir = (!is_usual).then(|| format!(" --data-dir {}", shell_path(self.data_dir)));
        let etcd = match self.server {
            Server::Quorate { .. } | Server::Lab { .. } => None,
            Server::Etcd { binary } => Some(format!(" --etcd-binary {}", shell_path(binary))),
        };
        let words: String = data_dir.into_iter().chain(etcd).collect();
        format!("{} dev{words}{}", self.program(), self.options())
    }

    /// The options of all members. No directory records them, and `dev` has the same ones.
    fn options(&self) -> String {
        let Server::Quorate { options, .. } = self.server else { return String::new() };
        options.iter().map(|word| format!(" {}", shell_word(word))).collect()
    }

    fn redis_cli(&self, port: &str, password: Option<&str>) -> String {
        let Some((files, password)) = self.certificates.zip(password) else {
            return format!("redis-cli -p {port}");
        };
        let (authority, root) = (shell_path(&files.authority), cluster_users::ROOT);
        format!("redis-cli -p {port} --tls --cacert {authority} --user {root} --pass {password}")
    }

    /// This program, as the shell finds it.
    fn program(&self) -> String {
        let own = match self.server {
            Server::Quorate { binary, .. } => binary.clone(),
            _ => std::env::current_exe().unwrap_or_else(|_| "quorate".into()),
        };
        let installed = on_path("quorate").and_then(|path| path.canonicalize().ok());
        let own = if installed.as_ref() == Some(&own) { PathBuf::from("quorate") } else { own };
        shell_path(&own)
    }

    /// The addresses of all running members, so that no command depends on a single one.
    fn endpoints(&self, report: &StatusReport) -> String {
        let scheme = if self.certificates.is_some() { "https://" } else { "" };
        let running = report.members.iter().filter(|member| member.runs());
        let endpoints = running.map(|member| format!("{scheme}{}", member.endpoint));
        endpoints.collect::<Vec<_>>().join(",")
    }

    /// The options for TLS and login.
    fn access(&self) -> String {
        let authority = self.certificates.map(|files| shell_path(&files.authority));
        let authority = authority.map(|path| format!(" --cacert={path}"));
        let user = self.root_password.map(|word| format!(" --user={}:{word}", cluster_users::ROOT));
        authority.into_iter().chain(user).collect()
    }
}

/// What happens to writes if a running voter is killed.
fn after_a_loss(members: &[MemberStatus]) -> String {
    let voters = members.iter().filter(|member| member.voter);
    let (all, left) = (voters.clone().count(), voters.filter(|member| member.runs()).count() - 1);
    match all {
        1 => "it is the only node: start it again, and everything is back".to_owned(),
        _ if left > all / 2 => "the others take over".to_owned(),
        _ => format!("writes wait until it is back: {left} of {all} nodes are no majority"),
    }
}

fn shell_path(path: &Path) -> String {
    shell_word(&path.display().to_string())
}

/// Quotes a text as one word for the shell.
pub fn shell_word(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.:,=".contains(&byte);
    match !text.is_empty() && text.bytes().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(roles: &[&'static str]) -> StatusReport {
        let members = roles.iter().zip(1..).map(|(role, number)| MemberStatus {
            name: format!("n{number}"),
            endpoint: format!("127.0.0.1:{number}"),
            role,
            voter: true,
            ..MemberStatus::default()
        });
        StatusReport { members: members.collect() }
    }

    fn server() -> Server {
        let binary = PathBuf::from("/my programs/quorate");
        Server::Quorate { binary, options: vec!["--enable-faults".to_owned()] }
    }

    #[test]
    fn no_command_needs_the_member_that_the_line_before_kills() {
        let data_dir = Path::new("quorate-data");
        let server = server();
        let guide = Guide { server: &server, data_dir, certificates: None, root_password: None };
        let three = report(&["leader", "follower", "unreachable", "follower"]);
        let lines = guide.examples(&three, Some(7));
        let every = "127.0.0.1:1,127.0.0.1:2,127.0.0.1:4";
        assert_eq!(
            lines[0],
            format!("'/my programs/quorate' put greeting hello --endpoints {every}")
        );
        assert_eq!(lines[2], format!("'/my programs/quorate' status --endpoints {every}"));
        let wait = "writes wait until it is back: 2 of 4 nodes are no majority";
        assert_eq!(lines[3], format!("kill -9 7          kills n1, the leader; {wait}"));
        let place = LocalMember::planned(5, 0).expect("a place");
        assert!(
            guide.join(&three, &place, None).contains(&format!(" join --from {every} --name n5"))
        );
    }

    #[test]
    fn every_protocol_has_an_example_with_the_member_s_own_port() {
        let (server, data_dir) = (server(), Path::new("quorate-data"));
        let guide = Guide { server: &server, data_dir, certificates: None, root_password: None };
        let mut place = LocalMember::planned(2, 0).expect("a place");
        place.addresses.clients[2].clear();
        let examples = guide.clients(&place.addresses);
        let kcat = "echo hello | kcat -b 127.0.0.1:19092 -t greetings -P";
        let temporal = "temporal workflow list --address 127.0.0.1:17233";
        assert_eq!(examples, [kcat, "redis-cli -p 16379 incr visitors", temporal]);
        assert_eq!(guide.console(&place.addresses).as_deref(), Some("http://127.0.0.1:12385"));
    }

    #[test]
    fn what_a_loss_means_depends_on_all_voters() {
        let after = |roles: &[&'static str]| after_a_loss(&report(roles).members);
        assert_eq!(after(&["leader", "follower", "follower"]), "the others take over");
        assert!(after(&["leader", "follower"]).ends_with("1 of 2 nodes are no majority"));
        assert!(after(&["leader", "follower", "unreachable"]).starts_with("writes wait"));
        assert!(after(&["leader"]).starts_with("it is the only node"));
        let mut learning = report(&["leader", "follower", "learner"]).members;
        learning[2].voter = false;
        assert!(after_a_loss(&learning).starts_with("writes wait"));
    }

    #[test]
    fn a_command_that_is_shown_can_be_pasted() {
        let server = server();
        let data_dir = Path::new("/my data");
        let guide = Guide { server: &server, data_dir, certificates: None, root_password: None };
        let again = "'/my programs/quorate' dev --data-dir '/my data' --enable-faults";
        assert_eq!(guide.again(), again);
        let LocalMember { addresses, .. } = LocalMember::planned(1, 0).expect("a place");
        let place = LocalMember { name: "it's mine".to_owned(), addresses };
        let join = guide.join(&report(&["leader"]), &place, Some("n 2"));
        let expected = [
            r"'/my programs/quorate' join --from 127.0.0.1:1 --replace 'n 2' --name 'it'\''s mine'",
            r"--data-dir '/my data/it'\''s mine'",
            "--etcd 127.0.0.1:2379 --kafka 127.0.0.1:9092 --postgres 127.0.0.1:5433",
            "--redis 127.0.0.1:6379 --sentinel 127.0.0.1:7379 --temporal 127.0.0.1:7233",
            "--web 127.0.0.1:2385 --redis-cluster 127.0.0.1:7000 --s3 127.0.0.1:9000",
            "--peer 127.0.0.1:2380 --admin 127.0.0.1:2381 --enable-faults",
        ];
        assert_eq!(join, expected.join(" "));
        let spec = MemberSpec {
            name: place.name,
            addresses: place.addresses,
            data_dir: data_dir.join("n1"),
            initial_cluster: Vec::new(),
            certificates: None,
        };
        let start = "'/my programs/quorate' start --data-dir '/my data/n1' --enable-faults";
        assert_eq!(guide.start(&spec), start);
    }

    #[test]
    fn a_secure_cluster_tells_a_joiner_all_that_it_needs() {
        let file = |name| Path::new("/my data/tls").join(name);
        let certificates = LocalCertificates {
            authority: file("ca.pem"),
            member: file("member.pem"),
            member_key: file("member-key.pem"),
        };
        let (server, data_dir) = (server(), Path::new("/my data"));
        let certificates = Some(&certificates);
        let root_password = Some("secret");
        let guide = Guide { server: &server, data_dir, certificates, root_password };
        let place = LocalMember::planned(4, 0).expect("a place");
        let secure = guide.join(&report(&["leader"]), &place, None);
        for words in [
            " --from https://127.0.0.1:1 --cacert='/my data/tls/ca.pem' --user=root:secret",
            " --cert-file '/my data/tls/member.pem'",
            " --peer-key-file '/my data/tls/member-key.pem'",
            " --peer-trusted-ca-file '/my data/tls/ca.pem'",
        ] {
            assert!(secure.contains(words), "{secure}");
        }
    }
}
