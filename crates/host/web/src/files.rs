//! Files: the frame's HTML, and the scripts and style sheets of all services. They hold no data, so
//! they need no login.

use crate::refusal::Refusal;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use node::{NodeHandle, PageFile};

macro_rules! embedded {
    ($folder:literal, $name:literal) => {
        PageFile { name: $name, text: include_str!(concat!($folder, $name)) }
    };
}

/// The files of the frame and of the console's own pages.
pub(crate) const OWN: &[PageFile] = &[
    embedded!("../page/", "api.js"),
    embedded!("../page/", "chronicle.js"),
    embedded!("../page/", "cluster.js"),
    embedded!("../page/", "components.js"),
    embedded!("../page/", "console.css"),
    embedded!("../page/", "format.js"),
    embedded!("../page/", "frame.js"),
    embedded!("../page/", "icon.svg"),
    embedded!("../page/", "login.js"),
    embedded!("../page/", "space.js"),
    embedded!("../page/", "time.css"),
    embedded!("../page/", "time.js"),
    embedded!("../page/", "time_chart.js"),
    embedded!("../../../proof/viewer/page/", "timeline.css"),
    embedded!("../../../proof/viewer/page/", "timeline.js"),
];

pub(crate) fn frame() -> Response {
    ([(CONTENT_TYPE, "text/html; charset=utf-8")], include_str!("../page/index.html"))
        .into_response()
}

pub(crate) fn named(node: &NodeHandle, name: &str) -> Result<Response, Refusal> {
    let file = node.console_parts().flat_map(|part| part.files).find(|file| file.name == name);
    let file = file.ok_or_else(|| Refusal::NotFound(format!("there is no file {name:?}")))?;
    let content_type = match extension(name) {
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(([(CONTENT_TYPE, content_type)], file.text).into_response())
}

pub(crate) fn is_style(name: &str) -> bool {
    extension(name) == "css"
}

fn extension(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(_, extension)| extension)
}
