//! `quorate budget`: what services and their resources store, and how much they may.

use admin::buckets::size;
use admin::budgets;

use super::{Failure, at_cluster, say};
use crate::arguments::{BudgetOptions, BudgetTask};

pub(super) fn run(options: &BudgetOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        match &options.task {
            None | Some(BudgetTask::List) => say(budgets::list(cluster).await?.trim_end()),
            Some(BudgetTask::Set { name, limit, evict }) => {
                budgets::set(cluster, name, Some(*limit), evict.as_deref()).await?;
                let policy = evict.as_ref().map(|policy| format!(", with the policy {policy}"));
                say(format!("{name} may hold {}{}", size(*limit), policy.unwrap_or_default()));
            }
            Some(BudgetTask::Remove { name }) => {
                budgets::set(cluster, name, None, None).await?;
                say(format!("removed the budget of {name}"));
            }
        }
        Ok(())
    })
}
