//! Parses the commands of a replication connection (PostgreSQL's manual, "Streaming Replication
//! Protocol"). They have a grammar of their own. All other queries of such a connection are SQL.

use crate::Lsn;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationCommand {
    IdentifySystem,
    CreateSlot { name: String, is_temporary: bool, plugin: String, snapshot: SlotSnapshot },
    DropSlot { name: String, waits: bool },
    Start { name: String, from: Lsn, options: Vec<(String, Option<String>)> },
}

/// What becomes of the snapshot at which a new slot begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotSnapshot {
    Export,
    Use,
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandError {
    Syntax(String),
    /// Names what is not built.
    Unsupported(&'static str),
}

type Result<T> = std::result::Result<T, CommandError>;

const PHYSICAL: CommandError = CommandError::Unsupported("Physical replication");
const TWO_PHASE: CommandError = CommandError::Unsupported("Two-phase decoding");

/// The rest of a command.
struct Words<'a>(&'a str);

impl ReplicationCommand {
    /// `None` if the text is no such command.
    #[must_use]
    pub fn parse(text: &str) -> Option<Result<ReplicationCommand>> {
        let mut words = Words(text);
        let command = match words.plain().to_ascii_uppercase().as_str() {
            "IDENTIFY_SYSTEM" => Ok(ReplicationCommand::IdentifySystem),
            "CREATE_REPLICATION_SLOT" => create(&mut words),
            "DROP_REPLICATION_SLOT" => words
                .name()
                .map(|name| ReplicationCommand::DropSlot { name, waits: words.take("wait") }),
            "START_REPLICATION" => start(&mut words),
            "ALTER_REPLICATION_SLOT" => Err(CommandError::Unsupported("ALTER_REPLICATION_SLOT")),
            "BASE_BACKUP" | "TIMELINE_HISTORY" | "READ_REPLICATION_SLOT" | "UPLOAD_MANIFEST" => {
                Err(PHYSICAL)
            }
            _ => return None,
        };
        words.take_sign(';');
        Some(command.and_then(|it| if words.0.trim().is_empty() { Ok(it) } else { words.fail() }))
    }
}

fn create(words: &mut Words<'_>) -> Result<ReplicationCommand> {
    let (name, is_temporary) = (words.name()?, words.take("temporary"));
    words.expect_logical()?;
    let (plugin, mut snapshot) = (words.name()?, SlotSnapshot::Export);
    let mut options = words.options()?;
    // Before version 15, options were single words.
    for (word, option, value) in [
        ("export_snapshot", "snapshot", "export"),
        ("noexport_snapshot", "snapshot", "nothing"),
        ("use_snapshot", "snapshot", "use"),
        ("two_phase", "two_phase", "on"),
    ] {
        options.extend(words.take(word).then(|| (option.to_owned(), Some(value.to_owned()))));
    }
    for (option, value) in &options {
        match (option.as_str(), value.as_deref()) {
            ("snapshot", Some("export")) => snapshot = SlotSnapshot::Export,
            ("snapshot", Some("use")) => snapshot = SlotSnapshot::Use,
            ("snapshot", Some("nothing")) => snapshot = SlotSnapshot::Nothing,
            // Each slot survives failovers.
            ("failover", _) | ("two_phase", Some("false" | "off" | "0")) => {}
            ("two_phase", _) => return Err(TWO_PHASE),
            _ => return Err(CommandError::Syntax(format!("unrecognized option \"{option}\""))),
        }
    }
    Ok(ReplicationCommand::CreateSlot { name, is_temporary, plugin, snapshot })
}

fn start(words: &mut Words<'_>) -> Result<ReplicationCommand> {
    if !words.take("slot") {
        return Err(PHYSICAL);
    }
    let name = words.name()?;
    words.expect_logical()?;
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    let halves = words.plain().split_once('/').and_then(|(high, low)| half(high).zip(half(low)));
    let Some((high, low)) = halves else { return words.fail() };
    Ok(ReplicationCommand::Start { name, from: Lsn(high << 32 | low), options: words.options()? })
}

impl<'a> Words<'a> {
    /// The next word without quotes, which may be empty.
    fn plain(&mut self) -> &'a str {
        let rest = self.0.trim_start();
        let is_part = |letter: char| letter.is_alphanumeric() || "_$/".contains(letter);
        let (word, after) = rest.split_at(rest.find(|it| !is_part(it)).unwrap_or(rest.len()));
        self.0 = after;
        word
    }

    fn take(&mut self, word: &str) -> bool {
        let mut ahead = Words(self.0);
        let is_there = ahead.plain().eq_ignore_ascii_case(word);
        if is_there {
            *self = ahead;
        }
        is_there
    }

    fn take_sign(&mut self, sign: char) -> bool {
        self.0.trim_start().strip_prefix(sign).map(|rest| self.0 = rest).is_some()
    }

    fn expect_logical(&mut self) -> Result<()> {
        if self.take("logical") { Ok(()) } else { Err(PHYSICAL) }
    }

    /// The text within these quotes, if they follow. Two of them stand for one.
    fn quoted(&mut self, quote: char) -> Result<Option<String>> {
        if !self.take_sign(quote) {
            return Ok(None);
        }
        let mut text = String::new();
        loop {
            let Some((part, rest)) = self.0.split_once(quote) else { return self.fail() };
            text.push_str(part);
            self.0 = rest.strip_prefix(quote).unwrap_or(rest);
            if !rest.starts_with(quote) {
                return Ok(Some(text));
            }
            text.push(quote);
        }
    }

    fn name(&mut self) -> Result<String> {
        let name = self.quoted('"')?.unwrap_or_else(|| self.plain().to_ascii_lowercase());
        if name.is_empty() { self.fail() } else { Ok(name) }
    }

    /// `(name 'value', …)`, or nothing.
    fn options(&mut self) -> Result<Vec<(String, Option<String>)>> {
        let mut options = Vec::new();
        if !self.take_sign('(') {
            return Ok(options);
        }
        loop {
            let name = self.name()?;
            let plain = |words: &mut Self| Some(words.plain().to_ascii_lowercase());
            let value = self.quoted('\'')?.or_else(|| plain(self).filter(|it| !it.is_empty()));
            options.push((name, value));
            if self.take_sign(')') {
                return Ok(options);
            }
            if !self.take_sign(',') {
                return self.fail();
            }
        }
    }

    fn fail<T>(&self) -> Result<T> {
        Err(CommandError::Syntax(format!("syntax error at \"{:.40}\"", self.0.trim())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_subscribers_are_read() {
        let parse = |text| ReplicationCommand::parse(text).expect("it is a command");
        let create = |is_temporary, snapshot| {
            let (name, plugin) = ("a\"b".to_owned(), "pgoutput".to_owned());
            Ok(ReplicationCommand::CreateSlot { name, is_temporary, plugin, snapshot })
        };
        assert_eq!(
            parse(r#"CREATE_REPLICATION_SLOT "a""b" LOGICAL pgoutput (SNAPSHOT 'use', FAILOVER)"#),
            create(false, SlotSnapshot::Use)
        );
        assert_eq!(
            parse(
                r#"create_replication_slot "a""b" TEMPORARY LOGICAL "pgoutput" NOEXPORT_SNAPSHOT;"#
            ),
            create(true, SlotSnapshot::Nothing)
        );
        let options = vec![("names".to_owned(), Some("\"p\",it's".to_owned())), ("x".into(), None)];
        assert_eq!(
            parse(r#"START_REPLICATION SLOT S LOGICAL 1A/2b ("names" '"p",it''s', x)"#),
            Ok(ReplicationCommand::Start { name: "s".into(), from: Lsn(0x1a_0000_002b), options })
        );
        assert_eq!(parse("START_REPLICATION 0/0"), Err(PHYSICAL));
        assert_eq!(parse("CREATE_REPLICATION_SLOT s LOGICAL pgoutput TWO_PHASE"), Err(TWO_PHASE));
        assert!(matches!(parse("DROP_REPLICATION_SLOT \"s"), Err(CommandError::Syntax(_))));
        assert!(matches!(parse("IDENTIFY_SYSTEM now"), Err(CommandError::Syntax(_))));
        assert_eq!(ReplicationCommand::parse("select 1"), None);
    }
}
