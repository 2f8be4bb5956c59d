//! Routes: the page's files, `GET /scene`, and `POST /load`, `/fault` and `/heal`.
//!
//! Invariant: no request of a foreign page gets an answer, and only the files need no key.

use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::board::{Load, Turn};
use super::experiment::{self, FaultRequest};
use super::limits::BODY_BYTES_MAX;
use super::scene::Scene;
use super::stage::Stage;

/// Says why a request with these headers may come from a foreign web page, if so. The nodes' ports
/// have the same rules.
pub type ForeignPageCheck = fn(&HeaderMap, &Uri) -> Option<&'static str>;

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLES: &str = "text/css; charset=utf-8";

/// A row of [`FILES`] for a file of the console, whose look the page has. Its path is the one by
/// which the page's sources import it, since a browser drops each `..` above the root.
macro_rules! of_console {
    ($name:literal, $kind:expr) => {
        (
            concat!("/host/web/page/", $name),
            $kind,
            include_str!(concat!("../../../../host/web/page/", $name)),
        )
    };
}

/// Path, type and content.
const FILES: [(&str, &str, &str); 9] = [
    ("/", "text/html; charset=utf-8", include_str!("../../page/break_it.html")),
    ("/break_it.css", STYLES, include_str!("../../page/break_it.css")),
    ("/break_it.js", SCRIPT, include_str!("../../page/break_it.js")),
    ("/lanes.js", SCRIPT, include_str!("../../page/lanes.js")),
    ("/ring.js", SCRIPT, include_str!("../../page/ring.js")),
    of_console!("console.css", STYLES),
    of_console!("components.js", SCRIPT),
    of_console!("format.js", SCRIPT),
    of_console!("icon.svg", "image/svg+xml"),
];

const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// A status, and one sentence.
type Refusal = (StatusCode, String);

pub(super) fn all(stage: Arc<Stage>, key: String, check: ForeignPageCheck) -> Router {
    let calls = Router::new()
        .route("/scene", get(scene))
        .route("/load", post(load))
        .route("/fault", post(fault))
        .route("/heal", post(heal))
        .route_layer(from_fn_with_state(Arc::from(format!("Bearer {key}")), require_key))
        .with_state(stage);
    let with_file = |routes: Router, (path, kind, content): (&str, &'static str, &'static str)| {
        routes.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], content) }))
    };
    let routes = FILES.into_iter().fold(calls, with_file);
    routes.layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).layer(from_fn_with_state(check, guard))
}

async fn guard(State(check): State<ForeignPageCheck>, request: Request, next: Next) -> Response {
    if let Some(sentence) = check(request.headers(), request.uri()) {
        return (StatusCode::FORBIDDEN, sentence).into_response();
    }
    let mut response = next.run(request).await;
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn require_key(State(expected): State<Arc<str>>, request: Request, next: Next) -> Response {
    let given = request.headers().get(header::AUTHORIZATION).map_or(&[][..], HeaderValue::as_bytes);
    // The time of the comparison does not reveal how much of the key is right.
    let difference = given.iter().zip(expected.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b));
    if given.len() != expected.len() || difference != 0 {
        let sentence = "the key is missing or old: open the address that quorate dev has printed";
        return (StatusCode::FORBIDDEN, sentence).into_response();
    }
    next.run(request).await
}

async fn scene(State(stage): State<Arc<Stage>>) -> impl IntoResponse {
    let (mut board, now) = (stage.board(), stage.now());
    board.on_poll(now);
    let scene = serde_json::to_string(&Scene::of(&board, &stage.cast, now));
    ([(header::CONTENT_TYPE, "application/json")], scene.expect("it has no maps"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LoadRequest {
    on: bool,
}

async fn load(State(stage): State<Arc<Stage>>, body: String) -> Result<(), Refusal> {
    match parse::<LoadRequest>(&body)?.on {
        true => stage.board().start_load(stage.now()),
        false => stage.board().load = Load::Off,
    }
    Ok(())
}

async fn fault(State(stage): State<Arc<Stage>>, body: String) -> Result<(), Refusal> {
    let FaultRequest { fault, member: name } = parse(&body)?;
    let member = stage.members().into_iter().find(|(_, spec)| spec.name == name);
    let Some((member, _)) = member else {
        return Err((StatusCode::BAD_REQUEST, format!("{name:?} is no node of this quorate dev")));
    };
    experiment::begin(stage, fault, member).await.map_err(|why| (StatusCode::CONFLICT, why))
}

async fn heal(State(stage): State<Arc<Stage>>) {
    let mut board = stage.board();
    if board.turn == Turn::Taken {
        board.turn = Turn::HealWanted;
    }
}

fn parse<T: DeserializeOwned>(body: &str) -> Result<T, Refusal> {
    let refusal = |error| (StatusCode::BAD_REQUEST, format!("not a request of the page: {error}"));
    serde_json::from_str(body).map_err(refusal)
}
