//! `quorate role`: roles and their permissions.

use admin::accounts::{Accounts, ROOT};
use admin::grants::{Grant, Resource, Right, RoleGrants};

use super::{Failure, at_cluster, say};
use crate::arguments::{GrantOptions, RoleOptions, RoleTask, WantedRight};

/// After a change of permissions, prints those that the role has then.
pub(super) fn run(options: RoleOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        match options.task {
            RoleTask::Add { role, if_not_exists } => {
                match Accounts::of(cluster).await?.add_role(&role).await {
                    Ok(()) => say(format!("added role {role}")),
                    Err(error) if if_not_exists && error.is_duplicate() => {
                        say(format!("role {role} exists already"));
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            RoleTask::Delete { role } => {
                Accounts::of(cluster).await?.delete_role(&role).await?;
                say(format!("deleted role {role}"));
            }
            RoleTask::List => Accounts::of(cluster).await?.roles().await?.iter().for_each(say),
            RoleTask::Show { role } => {
                let grants = RoleGrants::of(cluster, &role).await?;
                // The role root has its rights whether or not it was added.
                let listed = if role == ROOT { Vec::new() } else { grants.list().await? };
                show(&role, &listed);
            }
            RoleTask::Grant { of, right } => {
                let wanted = grant(&of, right)?;
                let grants = RoleGrants::of(cluster, &of.role).await?;
                grants.grant(wanted).await?;
                show(&of.role, &grants.list().await?);
            }
            RoleTask::Revoke { of, right } => {
                let unwanted = grant(&of, right)?;
                let grants = RoleGrants::of(cluster, &of.role).await?;
                grants.revoke(unwanted).await?;
                show(&of.role, &grants.list().await?);
            }
        }
        Ok(())
    })
}

fn grant(of: &GrantOptions, right: WantedRight) -> Result<Grant, Failure> {
    let resource = Resource::parse(&of.resource, of.range_end.as_deref());
    let only_keys = || Failure::Usage("--range-end is only for key:NAME".to_owned());
    let right = match right {
        WantedRight::Read => Right::Read,
        WantedRight::Write => Right::Write,
        WantedRight::Readwrite => Right::ReadWrite,
    };
    Ok(Grant { resource: resource.ok_or_else(only_keys)?, right })
}

fn show(role: &str, grants: &[Grant]) {
    if role == ROOT {
        say(format!("{role} may do everything"));
    } else if grants.is_empty() {
        say(format!("{role} allows nothing"));
    }
    for Grant { resource, right } in grants {
        let right = match right {
            Right::Read => "read",
            Right::Write => "write",
            Right::ReadWrite => "read and write",
        };
        say(format!("{role} may {right} {resource}"));
    }
}
