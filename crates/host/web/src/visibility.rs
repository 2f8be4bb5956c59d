//! Visibility: writes an answer as JSON, without the objects that the viewer may not see.
//!
//! An object names the permissions that it needs in `needs` (`node::Answered`). Invariant: a
//! `needs` that is not understood hides its object. The shared answer is not copied.

use keyspace::command::PermissionKind;
use node::{Access, Answers, MemberAnswer, MissingAnswer, NodeHandle};
use serde::{Serialize, Serializer};
use serde_json::Value;
use store::Caller;

const NEEDS: &str = "needs";
const OWNER: &str = "owner";

/// What the filter asks about a viewer.
pub(crate) trait Rights {
    /// `None` while authentication is off.
    fn name(&self) -> Option<&str>;

    fn may_use(&self, resource: &str, kind: PermissionKind) -> bool;
}

/// The user of a request, with the permissions that this member knows now.
pub(crate) struct Viewer<'a> {
    pub(crate) node: &'a NodeHandle,
    pub(crate) caller: Option<&'a Caller>,
}

impl Rights for Viewer<'_> {
    fn name(&self) -> Option<&str> {
        match self.caller? {
            Caller::User { name, .. } => Some(name),
            Caller::Cluster => None,
        }
    }

    fn may_use(&self, resource: &str, kind: PermissionKind) -> bool {
        self.node.may_use(self.caller, resource, kind).is_ok()
    }
}

/// The part of a value that a viewer sees.
#[derive(Clone, Copy)]
pub(crate) struct Visible<'a> {
    value: &'a Value,
    viewer: &'a dyn Rights,
}

/// The reply to a question.
#[derive(Serialize)]
pub(crate) struct VisibleAnswers<'a> {
    node: &'a str,
    answers: Vec<VisibleAnswer<'a>>,
    missing: &'a [MissingAnswer],
}

#[derive(Serialize)]
struct VisibleAnswer<'a> {
    member: &'a str,
    id: &'a str,
    started_ms: u64,
    at_ms: u64,
    answer: Option<Visible<'a>>,
}

impl<'a> Visible<'a> {
    pub(crate) fn answers(all: &'a Answers, viewer: &'a dyn Rights) -> VisibleAnswers<'a> {
        let visible = |one: &'a MemberAnswer| VisibleAnswer {
            member: &one.member,
            id: &one.id,
            started_ms: one.started_ms,
            at_ms: one.at_ms,
            answer: Visible::of(&one.answer, viewer),
        };
        let answers = all.answers.iter().map(visible).collect();
        VisibleAnswers { node: &all.node, answers, missing: &all.missing }
    }

    /// `None` if the viewer may not see the value at all.
    fn of(value: &'a Value, viewer: &'a dyn Rights) -> Option<Visible<'a>> {
        let is_owner = || {
            let owner = value.get(OWNER).and_then(Value::as_str);
            owner.is_some() && owner == viewer.name()
        };
        let is_visible = value.get(NEEDS).is_none_or(|needs| is_met(needs, viewer) || is_owner());
        is_visible.then_some(Visible { value, viewer })
    }
}

fn is_met(needs: &Value, viewer: &dyn Rights) -> bool {
    match needs {
        Value::String(need) => match need.strip_prefix("write ") {
            Some(resource) => viewer.may_use(resource, PermissionKind::Write),
            None => viewer.may_use(need, PermissionKind::Read),
        },
        Value::Array(all) => all.iter().all(|one| is_met(one, viewer)),
        _ => false,
    }
}

impl Serialize for Visible<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let visible = |value| Visible::of(value, self.viewer);
        match self.value {
            Value::Array(items) => serializer.collect_seq(items.iter().filter_map(visible)),
            Value::Object(fields) => {
                let fields = fields.iter().filter(|(name, _)| *name != NEEDS);
                serializer
                    .collect_map(fields.filter_map(|(name, value)| Some((name, visible(value)?))))
            }
            plain => plain.serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Reads the topic `orders` and the group `billing`.
    struct Ann;

    impl Rights for Ann {
        fn name(&self) -> Option<&str> {
            Some("ann")
        }

        fn may_use(&self, resource: &str, kind: PermissionKind) -> bool {
            kind == PermissionKind::Read && ["topic:orders", "group:billing"].contains(&resource)
        }
    }

    fn seen(value: &Value) -> Value {
        serde_json::to_value(Visible::of(value, &Ann)).expect("it is JSON")
    }

    #[test]
    fn objects_are_hidden_at_any_depth() {
        let all = json!({
            "rows": [
                { "n": 1, "needs": "topic:orders", "more": [[{ "needs": "root" }]] },
                { "n": 2, "needs": "topic:wages" },
                { "n": 3, "needs": ["topic:orders", "group:billing"] },
                { "n": 4, "needs": ["topic:orders", "group:audit"] },
                { "n": 5, "needs": "write topic:orders" },
            ],
            "one": { "needs": "topic:wages" },
            "plain": 7,
        });
        assert_eq!(
            seen(&all),
            json!({ "rows": [{ "n": 1, "more": [[]] }, { "n": 3 }], "plain": 7 })
        );
        assert_eq!(seen(&json!({ "n": 1, "needs": "root" })), Value::Null);
    }

    #[test]
    fn owners_see_their_own_and_malformed_needs_hide() {
        let all = json!([
            { "owner": "ann", "needs": "root" },
            { "owner": "bob", "needs": "root" },
            { "owner": null, "needs": "root" },
            { "needs": null },
            { "needs": [7] },
        ]);
        assert_eq!(seen(&all), json!([{ "owner": "ann" }]));
    }
}
