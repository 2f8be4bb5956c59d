//! The image as a service container. CI systems set its variables, but not all can set its command.

use std::ffi::OsString;

use local_cluster::member_process::DEV_VARIABLES;

/// Turns the image's command, a bare `start`, into `dev` if `QUORATE_DEV_LISTEN` is set.
pub(in crate::commands) fn translate(
    mut arguments: Vec<OsString>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> Vec<OsString> {
    let own = |name: &str| variable(&format!("{DEV_VARIABLES}{name}"));
    let is_bare_start = arguments.len() == 2 && arguments[1] == "start";
    let Some(listen) = own("LISTEN").filter(|_| is_bare_start) else { return arguments };
    arguments.truncate(1);
    arguments.extend(["dev", "--nodes=1", "--restart"].map(OsString::from));
    for (option, value) in [
        ("--listen", Some(listen)),
        ("--advertise-host", own("ADVERTISE_HOST")),
        ("--named-listener", own("NAMED_LISTENER")),
        ("--init", own("INIT")),
        ("--data-dir", variable("QUORATE_DATA_DIR")),
    ] {
        arguments.extend(value.into_iter().flat_map(|value| [option.into(), value]));
    }
    arguments
}
