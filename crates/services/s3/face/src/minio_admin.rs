//! MinIO's admin API, which `mc admin` calls. It is not built: the error names Quorate's command
//! for the same job.
//!
//! Its paths are also those of objects in a bucket named `minio`, and these stay usable.

use crate::refusal::Refusal;
use crate::wire::head::Head;

/// By the beginning of a call's path. The first match counts.
const COMMANDS: &[(&[&str], &str)] = &[
    (&["add-user"], "quorate user add, and then quorate access-key add or import"),
    (&["remove-user"], "quorate user delete"),
    (&["list-users"], "quorate user list"),
    (&["user-info", "accountinfo"], "quorate user show"),
    (&["add-service-account", "import-iam"], "quorate access-key add or import"),
    (&["delete-service-account", "set-user-status"], "quorate access-key remove"),
    (&["update-service-account"], "quorate access-key remove and add"),
    (
        &["list-service-accounts", "list-access-keys", "info-service-account", "info-access-key"],
        "quorate access-key list",
    ),
    (&["add-canned-policy"], "quorate role add and quorate role grant"),
    (&["remove-canned-policy"], "quorate role delete"),
    (&["list-canned-policies", "groups"], "quorate role list"),
    (&["info-canned-policy", "group"], "quorate role show"),
    (
        &["idp/builtin/policy/attach", "set-user-or-group-policy", "update-group-members"],
        "quorate user grant-role",
    ),
    (&["idp/builtin/policy/detach", "set-group-status"], "quorate user revoke-role"),
    (&["idp/builtin/policy-entities"], "quorate user show"),
    (&["set-bucket-quota"], "quorate buckets quota"),
    (&["get-bucket-quota", "datausageinfo"], "quorate buckets"),
    (&["heal/", "background-heal"], "quorate buckets check"),
    (&["info", "storageinfo", "healthinfo", "pools/list", "pools/status"], "quorate status"),
    (&["pools"], "quorate drain and quorate member remove"),
    (&["rebalance"], "quorate shards"),
    (&["export-iam", "export-bucket-metadata"], "quorate snapshot save"),
    (&["site-replication", "set-remote-target", "list-remote-targets"], "quorate standby"),
    (
        &["config", "get-config-kv", "set-config-kv", "del-config-kv", "help-config-kv"],
        "the options of quorate start",
    ),
];

/// Whether MinIO's admin library has sent the request, which then is not about an object.
pub(crate) fn is_client(head: &Head) -> bool {
    head.header("user-agent").is_some_and(|agent| agent.contains("madmin-go/"))
}

/// The answer to a request that has the path of an admin call.
pub(crate) fn refusal(head: &Head) -> Option<Refusal> {
    if head.is_virtual_hosted || head.bucket != "minio" {
        return None;
    }
    let (version, call) = head.name.strip_prefix("admin/v")?.split_once('/')?;
    version.parse::<u8>().ok()?;
    let found = COMMANDS.iter().find(|(calls, _)| calls.iter().any(|one| call.starts_with(one)));
    let advice = match found {
        Some((_, command)) => format!("use {command}"),
        None => "quorate --help lists its own commands".to_owned(),
    };
    let text = format!("Quorate does not support MinIO's admin API: {advice}");
    Some(Refusal::new("NotImplemented", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_gets_its_own_command_and_objects_get_none() {
        let text = |path: &str| {
            let request = hyper::Request::get(path).body(()).expect("it is sound");
            refusal(&Head::of(request.into_parts().0).expect("it is sound")).map(|it| it.text)
        };
        for (calls, command) in COMMANDS {
            for call in *calls {
                let found = text(&format!("/minio/admin/v3/{call}")).expect(call);
                assert!(found.ends_with(&format!(": use {command}")), "{call}: {found}");
            }
        }
        assert!(text("/minio/admin/v4/trace").is_some_and(|text| text.contains("--help")));
        for path in ["/web/admin/v3/info", "/minio/admin/videos/a", "/minio/admin"] {
            assert_eq!(text(path), None, "{path}");
        }
    }
}
