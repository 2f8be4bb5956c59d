//! Shows and changes client quotas, and how users log in, for `kafka-configs`.
//!
//! Not here: counting what clients take (`quotas`), and changing passwords (`quorate user`).

use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::groups::group_access::user_name;
use crate::limits::QUOTAS_MAX;
use crate::settings::cluster_settings::quota_name;
use crate::settings::quotas::{CONSUMED, Entity, PRODUCED, Part, Rates, burst_bytes, encode_rates};
use crate::wire::quota_messages::*;
use node::{Access, Mechanism, monotonic_now};
use std::time::Duration;
use topics::limits::NAME_BYTES_MAX;

const USER: &str = "user";
const CLIENT: &str = "client-id";
const ADDRESS: &str = "ip";
/// The name that Kafka gives to users who have not logged in.
const ANONYMOUS: &str = "ANONYMOUS";

/// Kafka's quotas that are not served.
const OTHERS: [&str; 3] =
    ["request_percentage", "controller_mutation_rate", "connection_creation_rate"];

/// Kafka's numbers for how a filter matches.
const EXACTLY: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

type Refused = (ErrorCode, String);

/// The name that a user's quota is for.
fn counted_as(who: &Identity) -> &str {
    Some(user_name(who)).filter(|name| !name.is_empty()).unwrap_or(ANONYMOUS)
}

fn describe_change(asked: &AlteredQuota) -> String {
    let mut action = "AlterClientQuotas".to_owned();
    for part in &asked.entity {
        action += &format!(" {}={}", part.entity_type, part.name.as_deref().unwrap_or("(default)"));
    }
    for change in &asked.changes {
        let value = if change.remove { "(none)".to_owned() } else { change.value.to_string() };
        action += &format!(" {}={value}", change.key);
    }
    action
}

impl Dispatch {
    /// Counts what a client has written or read. Returns how long it has to wait.
    pub(crate) fn throttle(
        &self,
        (who, client_id): (&Identity, &str),
        taken: (&'static str, usize),
    ) -> Duration {
        let (settings, user) = (self.shared.settings.get(), counted_as(who));
        self.shared.consumption.add(&settings.quotas, (user, client_id), taken, monotonic_now())
    }

    /// Most bytes of records that one answer may bring a client.
    pub(crate) fn consumed_at_once(&self, who: &Identity, client_id: &str) -> usize {
        let quotas = &self.shared.settings.get().quotas;
        burst_bytes(quotas, counted_as(who), client_id, CONSUMED).unwrap_or(usize::MAX)
    }

    fn require_root(&self, who: &Identity) -> Result<(), Refused> {
        let needs_root = self.node.is_guarded();
        if needs_root && self.node.accounts().require_root(who.as_ref()).is_err() {
            let why = "this needs the role root".to_owned();
            return Err((ErrorCode::ClusterAuthorizationFailed, why));
        }
        Ok(())
    }

    pub(crate) async fn describe_quotas(
        &self,
        request: DescribeQuotasRequest,
        who: &Identity,
    ) -> DescribeQuotasResponse {
        match self.find_quotas(&request, who).await {
            Ok(entries) => DescribeQuotasResponse {
                entries: Some(entries),
                ..DescribeQuotasResponse::default()
            },
            Err((error, why)) => DescribeQuotasResponse {
                error_code: error.into(),
                error_message: Some(why),
                ..DescribeQuotasResponse::default()
            },
        }
    }

    async fn find_quotas(
        &self,
        request: &DescribeQuotasRequest,
        who: &Identity,
    ) -> Result<Vec<DescribedQuota>, Refused> {
        self.require_root(who)?;
        let known = [USER, CLIENT, ADDRESS];
        if let Some(filter) =
            request.components.iter().find(|filter| !known.contains(&&*filter.entity_type))
        {
            let why = format!("there are no quotas for the type {}", filter.entity_type);
            return Err((ErrorCode::InvalidRequest, why));
        }
        let settings = self.current_settings().await;
        let settings = settings.map_err(|error| (error, "they cannot be read".to_owned()))?;
        let quotas = settings.quotas.0.iter().filter(|(entity, _)| is_asked_for(request, entity));
        let value = |(key, value): (&String, &f64)| QuotaValue { key: key.clone(), value: *value };
        let described = |(entity, rates): (&Entity, &Rates)| DescribedQuota {
            entity: shown(entity),
            values: rates.iter().map(value).collect(),
        };
        Ok(quotas.map(described).collect())
    }

    pub(crate) async fn alter_quotas(
        &self,
        request: AlterQuotasRequest,
        who: &Identity,
    ) -> AlterQuotasResponse {
        let _changing = self.shared.settings.changing.lock().await;
        let mut entries = Vec::with_capacity(request.entries.len());
        for asked in request.entries {
            let altered = match self.require_root(who) {
                Ok(()) => self.alter_quota(&asked, request.validate_only).await,
                Err(refused) => Err(refused),
            };
            let error = altered.as_ref().err().map(|(error, _)| *error);
            if !request.validate_only {
                self.audit_change(who, &describe_change(&asked), error);
            }
            let error = error.unwrap_or(ErrorCode::None);
            entries.push(QuotaError {
                error_code: error.into(),
                error_message: altered.err().map(|(_, why)| why),
                entity: asked.entity,
            });
        }
        AlterQuotasResponse { throttle_time_ms: 0, entries }
    }

    async fn alter_quota(&self, asked: &AlteredQuota, validate_only: bool) -> Result<(), Refused> {
        let entity = read(&asked.entity)?;
        let settings = self.current_settings().await;
        let settings = settings.map_err(|error| (error, "they cannot be read".to_owned()))?;
        let mut rates = settings.quotas.0.get(&entity).cloned().unwrap_or_default();
        for change in &asked.changes {
            check(change)?;
            if change.remove {
                rates.remove(&change.key);
            } else {
                rates.insert(change.key.clone(), change.value);
            }
        }
        let is_new = !settings.quotas.0.contains_key(&entity);
        if is_new && settings.quotas.0.len() >= QUOTAS_MAX {
            let why = format!("there are {QUOTAS_MAX} quotas already");
            return Err((ErrorCode::InvalidRequest, why));
        }
        if validate_only {
            return Ok(());
        }
        let record = (!rates.is_empty()).then(|| encode_rates(&rates));
        let kept = self.keep_setting(quota_name(&entity), record).await;
        kept.map_err(|error| (error, "the quota may not have been changed".to_owned()))
    }

    /// How users may log in by SCRAM. Passwords and keys are never shown.
    pub(crate) fn describe_scram(
        &self,
        request: DescribeScramRequest,
        who: &Identity,
    ) -> DescribeScramResponse {
        if let Err((error, why)) = self.require_root(who) {
            return DescribeScramResponse {
                error_code: error.into(),
                error_message: Some(why),
                ..DescribeScramResponse::default()
            };
        }
        let accounts = self.node.accounts();
        let asked = request.users.filter(|users| !users.is_empty());
        let asked = asked.map(|users| users.into_iter().map(|user| user.name).collect());
        let all = || accounts.user_names().map(str::to_owned).collect::<Vec<String>>();
        let describe = |user: String| {
            let credential = |(number, mechanism)| {
                let (verifier, _) = self.node.verifier(&user, mechanism).ok()?;
                let iterations = i32::try_from(verifier.iterations).unwrap_or(i32::MAX);
                Some(ScramCredential { mechanism: number, iterations })
            };
            let mechanisms = [(1, Mechanism::Sha256), (2, Mechanism::Sha512)];
            let credentials: Vec<_> = mechanisms.into_iter().filter_map(credential).collect();
            let is_missing = credentials.is_empty();
            ScramOfUser {
                error_code: match is_missing {
                    true => ErrorCode::ResourceNotFound.into(),
                    false => 0,
                },
                error_message: is_missing.then(|| format!("{user} cannot log in by SCRAM")),
                user,
                credentials,
            }
        };
        let results = asked.unwrap_or_else(all).into_iter().map(describe).collect();
        DescribeScramResponse { results, ..DescribeScramResponse::default() }
    }
}

fn is_asked_for(request: &DescribeQuotasRequest, entity: &Entity) -> bool {
    let part = |kind: &str| match kind {
        USER => &entity.user,
        CLIENT => &entity.client,
        _ => &Part::Any,
    };
    let matches = |filter: &QuotaFilter| match (part(&filter.entity_type), filter.match_type) {
        (Part::Named(name), EXACTLY) => Some(name) == filter.name.as_ref(),
        (Part::Others, DEFAULT) | (Part::Named(_) | Part::Others, SPECIFIED) => true,
        _ => false,
    };
    let is_filtered =
        |kind: &str| request.components.iter().any(|filter| filter.entity_type == kind);
    let is_more = |kind: &str| *part(kind) != Part::Any && !is_filtered(kind);
    request.components.iter().all(matches)
        && !(request.strict && (is_more(USER) || is_more(CLIENT)))
}

fn shown(entity: &Entity) -> Vec<QuotaEntity> {
    let parts = [(USER, &entity.user), (CLIENT, &entity.client)];
    let shown = |(kind, part): (&str, &Part)| {
        let name = match part {
            Part::Any => return None,
            Part::Others => None,
            Part::Named(name) => Some(name.clone()),
        };
        Some(QuotaEntity { entity_type: kind.to_owned(), name })
    };
    parts.into_iter().filter_map(shown).collect()
}

fn read(parts: &[QuotaEntity]) -> Result<Entity, Refused> {
    let invalid = |why: &str| Err((ErrorCode::InvalidRequest, why.to_owned()));
    let mut entity = Entity::default();
    for part in parts {
        let own = match &*part.entity_type {
            USER => &mut entity.user,
            CLIENT => &mut entity.client,
            ADDRESS => {
                let why = "quotas for addresses are not supported".to_owned();
                return Err((ErrorCode::UnsupportedVersion, why));
            }
            _ => return invalid("a quota is for a user, a client-id or both"),
        };
        let is_long = part.name.as_ref().is_some_and(|name| name.len() > NAME_BYTES_MAX);
        if *own != Part::Any || is_long || part.name.as_deref() == Some("") {
            return invalid("a name of the quota is missing, too long, or there twice");
        }
        *own = part.name.clone().map_or(Part::Others, Part::Named);
    }
    if entity == Entity::default() {
        invalid("a quota names a user or client-id")
    } else {
        Ok(entity)
    }
}

fn check(change: &QuotaChange) -> Result<(), Refused> {
    let key = &*change.key;
    if OTHERS.contains(&key) {
        let why = format!("{key} is not supported, only {PRODUCED} and {CONSUMED}");
        return Err((ErrorCode::UnsupportedVersion, why));
    }
    if ![PRODUCED, CONSUMED].contains(&key) {
        return Err((ErrorCode::InvalidRequest, format!("Invalid configuration key {key}")));
    }
    let is_rate = change.value.is_finite() && change.value >= 1.0;
    if !change.remove && !is_rate {
        let why = format!("{key} is at least one byte a second, not {}", change.value);
        return Err((ErrorCode::InvalidRequest, why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(kind: &str, name: Option<&str>) -> QuotaEntity {
        QuotaEntity { entity_type: kind.to_owned(), name: name.map(str::to_owned) }
    }

    #[test]
    fn filters_choose_quotas_as_kafka_does() {
        let of = |parts: &[QuotaEntity]| read(parts).expect("it is sound");
        let ann = of(&[entity(USER, Some("ann"))]);
        let both = of(&[entity(USER, Some("ann")), entity(CLIENT, None)]);
        let others = of(&[entity(USER, None)]);
        let find = |match_type, name: Option<&str>, strict| {
            let (entity_type, name) = (USER.to_owned(), name.map(str::to_owned));
            let components = vec![QuotaFilter { entity_type, match_type, name }];
            let request = DescribeQuotasRequest { components, strict };
            [&ann, &both, &others].map(|entity| is_asked_for(&request, entity))
        };
        assert_eq!(find(EXACTLY, Some("ann"), false), [true, true, false]);
        assert_eq!(find(EXACTLY, Some("ann"), true), [true, false, false]);
        assert_eq!(find(DEFAULT, None, true), [false, false, true]);
        assert_eq!(find(SPECIFIED, None, false), [true, true, true]);
        assert_eq!(shown(&both), [entity(USER, Some("ann")), entity(CLIENT, None)]);
        let wrong = [vec![], vec![entity("team", None)], vec![entity(USER, None); 2]];
        assert!(wrong.iter().all(|parts| read(parts).is_err()));
    }
}
