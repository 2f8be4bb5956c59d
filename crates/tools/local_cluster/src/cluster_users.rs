//! Turns authentication on in a local cluster. Creates the user root with a random password, and
//! keeps that beside the members' data for later starts.
//!
//! Every step can be repeated.

use std::io::Read;
use std::path::Path;

pub use admin::accounts::ROOT;
use clients::client_access::{ClientAccess, Transport};
use clients::local_certificates::write_secret;
use etcd_api::authpb::UserAddOptions;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::{AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest};
use tonic::Status;

/// Lies in the directory of the cluster.
pub(crate) const ROOT_PASSWORD_FILE: &str = "root-password";

/// Time limit of one step.
const STEP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// The root password in `directory`. Draws one if there is none.
///
/// # Errors
/// One sentence about the file.
pub fn root_password(directory: &Path) -> Result<String, String> {
    let path = directory.join(ROOT_PASSWORD_FILE);
    if let Ok(password) = std::fs::read_to_string(&path) {
        return Ok(password.trim_end().to_owned());
    }
    let password = random_secret()?;
    write_secret(&path, &format!("{password}\n"))?;
    Ok(password)
}

/// 96 random bits, in hexadecimal.
pub(crate) fn random_secret() -> Result<String, String> {
    let cannot = |error: std::io::Error| format!("cannot read /dev/urandom: {error}");
    let mut bytes = [0; 12];
    let mut random = std::fs::File::open("/dev/urandom").map_err(cannot)?;
    random.read_exact(&mut bytes).map_err(cannot)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Adds the user root and turns authentication on, through the member at `address`.
///
/// The cluster must be capable of it (`LocalCluster::await_all_capable`).
///
/// # Errors
/// One sentence about the step that failed.
pub async fn enable(access: &ClientAccess, address: &str, password: &str) -> Result<(), String> {
    let mut client: AuthClient<Transport> =
        AuthClient::new(access.channel(address, STEP_TIMEOUT).await?);
    let failed = |step: &str, status: &Status| format!("{step}: {}", status.message());
    let add = AuthUserAddRequest {
        name: ROOT.to_owned(),
        password: password.to_owned(),
        options: Some(UserAddOptions { no_password: false }),
        ..AuthUserAddRequest::default()
    };
    match client.user_add(add).await {
        Ok(_) => {}
        Err(status) if status.message().ends_with("user name already exists") => {}
        Err(status) => return Err(failed("the root user cannot be added", &status)),
    }
    let grant = AuthUserGrantRoleRequest { user: ROOT.to_owned(), role: ROOT.to_owned() };
    // Granting the role again is no error.
    let granted = client.user_grant_role(grant).await;
    granted.map_err(|status| failed("the root role cannot be granted", &status))?;
    let enabled = client.auth_enable(AuthEnableRequest {}).await;
    enabled.map(drop).map_err(|status| failed("authentication cannot be turned on", &status))
}
