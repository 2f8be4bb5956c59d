//! The slots of Redis Cluster: their groups, and moves between these. Members answer on the port
//! of the cluster, whose address they tell through etcd's.
//!
//! Invariant: no other cluster gets a request that changes something.

use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::first_answering::Answering;
use clients::redis_connection::{Answer, RedisConnection};
use serde::{Deserialize, Serialize};

use crate::advertised;
use crate::topic_lists::table;

const TIMEOUT: Duration = Duration::from_secs(10);
const MOVE_INTERVAL: Duration = Duration::from_millis(100);
/// Runs of slots that a line of the table shows.
const SHOWN_RUNS: usize = 4;

/// Slots are written as in `0-63,128-191`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotReport {
    pub cluster: String,
    /// Empty until a client has used the slots.
    pub groups: Vec<SlotGroup>,
    /// The slots that began again without keys.
    pub lost: String,
    /// The slots that wait until all groups have told what they have of them.
    pub repaired: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotGroup {
    pub group: u32,
    pub leader: Option<String>,
    /// Of 64 slots each.
    pub ranges: u32,
    pub slots: String,
    /// `None` if the group does not answer.
    pub keys: Option<u64>,
    pub moving: Vec<Leaving>,
}

/// Slots that are to leave a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaving {
    pub slots: String,
    pub to: u32,
}

/// A connection to the port of the cluster at some member.
pub struct SlotContact(RedisConnection);

impl SlotContact {
    /// Connects to the first member that answers: at `given` addresses, or else at those that the
    /// members tell.
    ///
    /// # Errors
    /// One sentence: no member answers, or none has the port.
    pub async fn open(
        access: &ClientAccess,
        endpoints: &[String],
        given: &[String],
    ) -> Result<SlotContact, String> {
        let (mut addresses, mut cluster) = (given.to_vec(), None);
        if given.is_empty() {
            let asked = Answering::find(access, endpoints, TIMEOUT).await?;
            let status = asked.client.status().await.map_err(|error| error.to_string())?;
            cluster = status.header.map(|header| format!("{:016x}", header.cluster_id));
            addresses = advertised::addresses(&asked, "redis-cluster").await;
        }
        let mut errors = Vec::new();
        for address in &addresses {
            let opened = async {
                let mut contact = SlotContact(RedisConnection::open_by(access, address).await?);
                let found = contact.report().await?.cluster;
                match cluster.as_ref().is_none_or(|wanted| *wanted == found) {
                    true => Ok(contact),
                    false => Err("it belongs to another cluster".to_owned()),
                }
            };
            match opened.await {
                Ok(contact) => return Ok(contact),
                Err(why) => errors.push(format!("{address}: {why}")),
            }
        }
        Err(match errors.is_empty() {
            true => "no node tells of a port for Redis Cluster: start the nodes with \
                     --redis-cluster, or give its address here"
                .to_owned(),
            false => format!("no node tells of its slots: {}", errors.join("; ")),
        })
    }

    async fn ask(&mut self, words: &[&str]) -> Result<String, String> {
        match self.0.ask(&[&["CLUSTER"], words].concat()).await? {
            Answer::Text(text) => Ok(text),
            Answer::Refused(why) => Err(why.trim_start_matches("ERR ").to_owned()),
            other => Err(format!("the node answers {other:?}")),
        }
    }

    /// # Errors
    /// One sentence, as for the other functions.
    pub async fn report(&mut self) -> Result<SlotReport, String> {
        let text = self.ask(&["GROUPS"]).await?;
        serde_json::from_str(&text).map_err(|error| format!("its report is unreadable: {error}"))
    }

    /// Returns once the slots from `first` to `last` have arrived. The move goes on if the caller
    /// does not wait.
    ///
    /// # Errors
    /// Also if the slots are wanted elsewhere meanwhile.
    pub async fn move_slots(&mut self, first: u16, last: u16, to: u32) -> Result<(), String> {
        self.ask(&["MOVESLOTS", &first.to_string(), &last.to_string(), &to.to_string()]).await?;
        let count = |slots: &str| -> u32 {
            let shared =
                runs(slots).map(|(from, to)| (to.min(last) + 1).saturating_sub(from.max(first)));
            shared.map(u32::from).sum()
        };
        loop {
            let report = self.report().await;
            let report =
                report.map_err(|why| format!("{why}; the move continues: see quorate slots"))?;
            let target = report.groups.iter().filter(|group| group.group == to);
            let arrived: u32 = target.map(|group| count(&group.slots)).sum();
            let moving = report.groups.iter().flat_map(|group| &group.moving);
            if moving.map(|leaving| count(&leaving.slots)).sum::<u32>() == 0 {
                return match arrived > u32::from(last - first) {
                    true => Ok(()),
                    false => {
                        Err("another plan has replaced this move: see quorate slots".to_owned())
                    }
                };
            }
            tokio::time::sleep(MOVE_INTERVAL).await;
        }
    }

    /// # Errors
    /// See [`SlotContact::report`].
    pub async fn forget_losses(&mut self) -> Result<(), String> {
        self.ask(&["FORGETLOSSES"]).await.map(drop)
    }
}

/// Reads `FIRST-LAST`.
#[must_use]
pub fn run(text: &str) -> Option<(u16, u16)> {
    let (first, last) = text.split_once('-')?;
    Some((first.parse().ok()?, last.parse().ok()?))
}

fn runs(slots: &str) -> impl Iterator<Item = (u16, u16)> {
    slots.split(',').filter_map(run)
}

fn shortened(slots: &str) -> String {
    let all: Vec<&str> = slots.split(',').collect();
    match all.len().checked_sub(SHOWN_RUNS) {
        Some(more @ 1..) => format!("{} and {more} more", all[..SHOWN_RUNS].join(",")),
        _ => slots.to_owned(),
    }
}

/// One line of JSON.
#[must_use]
pub fn to_json(report: &SlotReport) -> String {
    serde_json::to_string(report).expect("names and numbers")
}

/// One line for each group.
#[must_use]
pub fn show(report: &SlotReport) -> String {
    if report.groups.is_empty() {
        return "there are no slots yet: the first client of Redis Cluster founds their groups"
            .into();
    }
    let mut rows = vec![["GROUP", "LEADER", "SLOTS", "KEYS", "MOVING"].map(String::from)];
    rows.extend(report.groups.iter().map(|group| {
        let moving =
            group.moving.iter().map(|one| format!("{} to {}", shortened(&one.slots), one.to));
        [
            group.group.to_string(),
            group.leader.clone().unwrap_or_else(|| "none".to_owned()),
            if group.slots.is_empty() { "none".to_owned() } else { shortened(&group.slots) },
            group.keys.map_or_else(|| "?".to_owned(), |keys| keys.to_string()),
            moving.collect::<Vec<_>>().join("; "),
        ]
    }));
    let mut text = table(&rows).trim_end().to_owned();
    if !report.repaired.is_empty() {
        text += &format!("\nslots {} are served once all groups answer", report.repaired);
    }
    if !report.lost.is_empty() {
        text += &format!(
            "\nthe keys of slots {} are lost; quorate slots forget-losses ends this note",
            report.lost
        );
    }
    text
}
