//! Storage budgets, as operators see and change them.

use etcd_api::quorate::budgets_client::BudgetsClient;
use etcd_api::quorate::{BudgetUsage, ListBudgetsRequest, SetBudgetRequest};

use crate::buckets::size;
use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;
use crate::topic_lists::table;

/// A thousand topics with the longest names in each group fit.
const REPLY_BYTES_MAX: usize = 128 << 20;

/// A table of the usage and the budgets of services and resources.
pub async fn list(cluster: TargetCluster<'_>) -> Result<String, CommandError> {
    let client = BudgetsClient::new(cluster.channel().await?);
    let mut client = client.max_decoding_message_size(REPLY_BYTES_MAX);
    let budgets = client.list_budgets(ListBudgetsRequest {}).await?.into_inner().budgets;
    let row = |budget: BudgetUsage| {
        let if_set = |text: String| budget.limit.map_or("-".to_owned(), |_| text);
        [
            budget.name.escape_debug().to_string(),
            size(budget.used) + if budget.counting { " (counting)" } else { "" },
            budget.limit.map_or("none".to_owned(), size),
            if_set(budget.policy),
            if_set(budget.rejected.to_string()),
            if_set(budget.evicted.to_string()),
        ]
    };
    let head = ["NAME", "USED", "LIMIT", "POLICY", "REJECTED", "EVICTED"].map(String::from);
    Ok(table(&[head].into_iter().chain(budgets.into_iter().map(row)).collect::<Vec<_>>()))
}

/// Without a limit in bytes, the budget is removed. Without a policy, it keeps its own.
pub async fn set(
    cluster: TargetCluster<'_>,
    name: &str,
    limit: Option<u64>,
    policy: Option<&str>,
) -> Result<(), CommandError> {
    let (name, policy) = (name.to_owned(), policy.unwrap_or_default().to_owned());
    let mut client = BudgetsClient::new(cluster.channel().await?);
    client.set_budget(SetBudgetRequest { name, limit, policy }).await?;
    Ok(())
}
