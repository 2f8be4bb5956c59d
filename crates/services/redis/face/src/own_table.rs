//! The commands that concern a connection, and what COMMAND DOCS tells of them.

use crate::subscribing::is_subscription;
use redis_commands::Docs;

pub(crate) struct OwnCommand {
    /// In lower case.
    pub(crate) name: &'static str,
    /// Number of arguments with the name. Negative: at least as many.
    pub(crate) arity: i8,
    pub(crate) docs: Docs,
}

const fn row(name: &'static str, arity: i8) -> OwnCommand {
    OwnCommand { name, arity, docs: Docs { group: "", since: "", summary: "" } }
}

/// Sorted by name.
pub(crate) const OWN: &[OwnCommand] = &[
    row("acl", -2).docs("server", "6.0.0", "Tells of users and categories of commands"),
    row("asking", 1).docs("cluster", "3.0.0", "Does nothing: no node answers ASK"),
    row("auth", -2).docs("connection", "1.0.0", "Logs in"),
    row("bgrewriteaof", 1).docs("server", "1.0.0", "Does nothing: every write is saved already"),
    row("bgsave", -1).docs("server", "1.0.0", "Does nothing: every write is saved already"),
    row("client", -2).docs("connection", "2.4.0", "Tells of connections and manages them"),
    row("cluster", -2).docs("cluster", "3.0.0", "Tells of the slots, on the port of the cluster"),
    row("command", -1).docs("server", "2.8.13", "Tells of commands"),
    row("debug", -2).docs("server", "1.0.0", "Is refused"),
    row("discard", 1).docs("transactions", "2.0.0", "Gives up a transaction"),
    row("echo", 2).docs("connection", "1.0.0", "Answers with the given text"),
    row("exec", 1).docs("transactions", "1.2.0", "Runs the commands of a transaction"),
    row("hello", -1).docs("connection", "6.0.0", "Chooses the version of the protocol"),
    row("info", -1).docs("server", "1.0.0", "Tells of the node and its work"),
    row("lastsave", 1).docs("server", "1.0.0", "Tells when everything was saved last"),
    row("latency", -2).docs("server", "2.8.13", "Tells of latencies, which are not watched here"),
    row("module", -2).docs("server", "4.0.0", "Lists modules, of which there are none"),
    row("multi", 1).docs("transactions", "1.2.0", "Begins a transaction"),
    row("ping", -1).docs("connection", "1.0.0", "Answers at once"),
    row("psubscribe", -2).docs("pubsub", "2.0.0", "Listens to channels that fit patterns"),
    row("pubsub", -2).docs("pubsub", "2.8.0", "Tells of channels and their listeners"),
    row("punsubscribe", -1).docs("pubsub", "2.0.0", "No longer listens to patterns"),
    row("quit", -1).docs("connection", "1.0.0", "Ends the connection"),
    row("readonly", 1).docs("cluster", "3.0.0", "Changes nothing: every node answers reads"),
    row("readwrite", 1).docs("cluster", "3.0.0", "Changes nothing: every node takes writes"),
    row("reset", 1).docs("connection", "6.2.0", "Makes the connection as it was at first"),
    row("role", 1).docs("server", "2.8.12", "Tells that the node takes writes"),
    row("save", 1).docs("server", "1.0.0", "Does nothing: every write is saved already"),
    row("select", 2).docs("connection", "1.0.0", "Chooses a database"),
    row("sentinel", -2).docs("sentinel", "2.8.4", "Tells where the servers are"),
    row("slowlog", -2).docs("server", "2.2.12", "Tells which requests have taken long"),
    row("ssubscribe", -2).docs("pubsub", "7.0.0", "Listens to channels of shards"),
    row("subscribe", -2).docs("pubsub", "2.0.0", "Listens to channels"),
    row("sunsubscribe", -1).docs("pubsub", "7.0.0", "No longer listens to channels of shards"),
    row("time", 1).docs("server", "2.6.0", "Tells the time"),
    row("unsubscribe", -1).docs("pubsub", "2.0.0", "No longer listens to channels"),
    row("unwatch", 1).docs("transactions", "2.2.0", "Forgets the watched keys"),
    row("wait", 3).docs("generic", "3.0.0", "Tells how many other nodes have all writes"),
    row("waitaof", 4).docs("generic", "7.2.0", "Tells how many nodes have all writes on disk"),
    row("watch", -2).docs(
        "transactions",
        "2.2.0",
        "Stops the next transaction if a key changes before",
    ),
];

impl OwnCommand {
    const fn docs(
        self,
        group: &'static str,
        since: &'static str,
        summary: &'static str,
    ) -> OwnCommand {
        OwnCommand { docs: Docs { group, since, summary }, ..self }
    }

    pub(crate) fn find(name: &str) -> Option<&'static OwnCommand> {
        OWN.iter().find(|command| command.name == name)
    }

    /// Whether it may have so many arguments, its name included.
    pub(crate) fn takes(&self, arguments: usize) -> bool {
        let least = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { arguments >= least } else { arguments == least }
    }

    pub(crate) fn needs_login(&self) -> bool {
        !["auth", "hello", "quit", "reset"].contains(&self.name)
    }

    /// Whether it can be queued between MULTI and EXEC. A login would change what others may do.
    pub(crate) fn can_be_queued(&self) -> bool {
        self.needs_login() && !is_subscription(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_sorted_and_no_other_commands_have_them() {
        assert!(OWN.is_sorted_by(|one, next| one.name < next.name));
        assert!(OWN.iter().all(|own| !own.docs.summary.is_empty()));
        assert!(OWN.iter().all(|own| redis_commands::find(own.name.as_bytes()).is_err()));
    }
}
