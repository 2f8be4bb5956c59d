//! `$CONFIG_DIR` in the paths of a settings file, so that its folder can be copied anywhere. Other
//! relative paths begin at the current directory.

use std::path::Path;

use node::Settings;

pub(super) const CONFIG_DIR: &str = "$CONFIG_DIR";

/// Puts the folder of `file` in the place of a leading [`CONFIG_DIR`].
pub(super) fn expand(mut settings: Settings, file: &Path) -> Settings {
    let folder = file.parent().unwrap_or(file);
    let paths = [
        &mut settings.data_dir,
        &mut settings.initial_root_password_file,
        &mut settings.archive_key,
        &mut settings.cert_file,
        &mut settings.key_file,
        &mut settings.trusted_ca_file,
        &mut settings.client_crl_file,
        &mut settings.peer_cert_file,
        &mut settings.peer_key_file,
        &mut settings.peer_trusted_ca_file,
        &mut settings.peer_crl_file,
    ];
    for path in paths.into_iter().flatten() {
        if let Ok(rest) = path.strip_prefix(CONFIG_DIR) {
            *path = folder.join(rest);
        }
    }
    settings
}
