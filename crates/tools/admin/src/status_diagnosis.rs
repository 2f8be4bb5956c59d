//! A diagnosis as lines of text, between the table of members and the verdict. No line begins with
//! the bare name of a member, so scripts find a member's row in that table as before.

use std::fmt::{self, Write};

use diagnosis::{Finding, GroupState, Lag, MayRestart, Problem, Restart};

/// Writes rows with aligned columns.
pub(crate) fn table<const N: usize>(out: &mut impl Write, rows: &[[String; N]]) -> fmt::Result {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    for row in rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(widths) {
            write!(line, "{cell:<width$}  ")?;
        }
        writeln!(out, "{}", line.trim_end())?;
    }
    Ok(())
}

pub(crate) fn groups(out: &mut impl Write, groups: &[GroupState]) -> fmt::Result {
    if groups.is_empty() {
        return Ok(());
    }
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let lag = |member: &Lag| match member.lag {
        Some(lag) => format!("{}={lag}", member.name),
        None => format!("{}=?", member.name),
    };
    let lags = |group: &GroupState, of_copies: bool| {
        let members = group.members.iter().filter(|member| member.copy == of_copies);
        members.map(lag).collect::<Vec<_>>().join(" ")
    };
    let mut rows = vec![["GROUP", "SERVICE", "LEADER", "LAG"].map(str::to_owned)];
    rows.extend(groups.iter().map(|group| {
        [
            or_dash(group.group.map(|group| group.to_string())),
            group.service.clone(),
            or_dash(group.leader.clone()),
            lags(group, false),
        ]
    }));
    table(out, &rows)?;
    for group in groups.iter().filter(|group| group.members.iter().any(|member| member.copy)) {
        writeln!(out, "non-voting copies of {}: {}", group.service, lags(group, true))?;
    }
    Ok(())
}

/// Leaves out what the complaints of members have said.
pub(crate) fn findings(out: &mut impl Write, findings: &[Finding]) -> fmt::Result {
    for Finding { problem, cause, remedy, .. } in findings {
        match problem {
            Problem::Down | Problem::Alarm => {}
            Problem::Unreported => writeln!(out, "note: {cause}; {remedy}")?,
            _ => writeln!(out, "problem: {cause}; {remedy}")?,
        }
    }
    Ok(())
}

/// One line for all members with the same verdict and reason.
pub(crate) fn restarts(out: &mut impl Write, restarts: &[Restart]) -> fmt::Result {
    let mut left: Vec<&Restart> = restarts.iter().collect();
    while let Some(Restart { may_restart, reason, .. }) = left.first().copied() {
        let is_alike =
            |one: &mut &Restart| one.may_restart == *may_restart && one.reason == *reason;
        let names: Vec<&str> = left.extract_if(.., is_alike).map(|one| &*one.name).collect();
        let verdict = match may_restart {
            MayRestart::Yes if names.len() > 1 => "yes, one at a time".to_owned(),
            MayRestart::Yes => "yes".to_owned(),
            MayRestart::No => format!("no, {reason}"),
            MayRestart::Unknown => format!("unknown, {reason}"),
        };
        writeln!(out, "restart {} now? {verdict}", names.join(", "))?;
    }
    Ok(())
}
