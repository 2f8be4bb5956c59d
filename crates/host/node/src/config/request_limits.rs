//! Limits on client requests, under etcd's names; 0 means the default. Each member checks only its
//! own clients' requests; it applies whatever other members accepted.

use super::Settings;

/// Highest possible limit on a request's size: an entry of the log must fit one frame between
/// members. etcd warns above 10 MiB.
pub const REQUEST_BYTES_MOST: usize = 14 << 20;
/// Highest possible limit on the operations of a transaction.
pub const TRANSACTION_OPERATIONS_MOST: usize = 1 << 14;

/// Limits on client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// Encoded size of a request.
    pub request_bytes: usize,
    /// Comparisons of a transaction, and operations in each of its branches.
    pub transaction_operations: usize,
    /// Simultaneous calls on one connection; `None`: the face's default.
    pub concurrent_streams: Option<u32>,
    /// Whether to refuse changes of members as etcd's strict check does; `None`: the default.
    pub strict_reconfigurations: Option<bool>,
}

impl Default for RequestLimits {
    /// etcd's defaults.
    fn default() -> RequestLimits {
        RequestLimits {
            request_bytes: 1_572_864,
            transaction_operations: 128,
            concurrent_streams: None,
            strict_reconfigurations: None,
        }
    }
}

impl RequestLimits {
    pub(super) fn of(settings: &Settings) -> Result<RequestLimits, String> {
        let default = RequestLimits::default();
        let within = |name, set: Option<u64>, default: usize, most: usize| match set {
            None | Some(0) => Ok(default),
            Some(set) => {
                let fits = usize::try_from(set).ok().filter(|set| *set <= most);
                fits.ok_or_else(|| format!("{name} is {set}; it must be at most {most}"))
            }
        };
        Ok(RequestLimits {
            request_bytes: within(
                "max-request-bytes",
                settings.max_request_bytes,
                default.request_bytes,
                REQUEST_BYTES_MOST,
            )?,
            transaction_operations: within(
                "max-txn-ops",
                settings.max_txn_ops,
                default.transaction_operations,
                TRANSACTION_OPERATIONS_MOST,
            )?,
            concurrent_streams: settings.max_concurrent_streams.filter(|streams| *streams > 0),
            strict_reconfigurations: settings.strict_reconfig_check,
        })
    }
}
