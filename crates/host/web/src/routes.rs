//! Routes: the table of rights of the web port, and what each route answers.
//!
//! Invariant: a request reaches a handler only through a row of [`ROUTES`].

use crate::documents::socket::{self, Address};
use crate::documents::tickets;
use crate::front_end::Visit;
use crate::guard::Pages;
use crate::refusal::{Refusal, json, json_response, json_text};
use crate::visibility::{Rights, Viewer, Visible};
use crate::{files, guard, login, query};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use node::audit::Actor;
use node::{Answered, Answers, NodeHandle, Page, Question, WebConfig, WebPart};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Caller;

/// Who may use a route while authentication is on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Right {
    Anyone,
    /// Any user. Answers are filtered by the user's permissions.
    User,
    /// A client with a ticket for the document, which the WebSocket checks.
    Ticket,
}

#[derive(Clone, Copy)]
enum Handler {
    Frame,
    File,
    Login,
    Session,
    Report,
    Tickets,
    YWebsocket,
    Hocuspocus,
}

impl Handler {
    fn is_served(self, config: &WebConfig) -> bool {
        match self {
            Handler::Login => true,
            Handler::Frame | Handler::File | Handler::Session | Handler::Report => {
                config.serves(WebPart::Console)
            }
            Handler::Tickets | Handler::YWebsocket | Handler::Hocuspocus => {
                config.serves(WebPart::Documents)
            }
        }
    }
}

/// A path that ends in `*` stands for all that begin so.
const ROUTES: [(Method, &str, Right, Handler); 8] = [
    (Method::GET, "/", Right::Anyone, Handler::Frame),
    (Method::GET, "/console/*", Right::Anyone, Handler::File),
    (Method::POST, "/api/login", Right::Anyone, Handler::Login),
    (Method::GET, "/api/session", Right::User, Handler::Session),
    (Method::GET, "/api/report/*", Right::User, Handler::Report),
    (Method::POST, "/api/tickets", Right::User, Handler::Tickets),
    (Method::GET, "/yjs/*", Right::Ticket, Handler::YWebsocket),
    (Method::GET, "/hocuspocus/*", Right::Ticket, Handler::Hocuspocus),
];

/// Answers any request.
pub(crate) async fn answer(State(visit): State<Visit>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let (method, uri, mut caller) = (head.method.clone(), head.uri.clone(), None);
    let served = serve(&visit, head, body, &mut caller).await;
    if let Some(reason) = served.as_ref().err().and_then(|refusal| denial(refusal, uri.path())) {
        // The query may have a ticket.
        let actor = Actor::of(login::PROTOCOL, caller.as_ref(), Some(visit.from));
        actor.denied(&format!("{method} {}", uri.path()), reason);
    }
    let mut response = served.into_response();
    guard::add_headers(response.headers_mut());
    response
}

/// The reason for the audit log. A login has its own event, and the console asks for its session
/// to learn whether it needs one.
fn denial<'a>(refusal: &'a Refusal, path: &str) -> Option<&'a str> {
    match refusal {
        _ if *refusal == login::WRONG => None,
        _ if *refusal == login::NO_TOKEN && path == "/api/session" => None,
        Refusal::NotLoggedIn(reason) => Some(reason),
        Refusal::Forbidden(reason) => Some(reason),
        Refusal::Invalid(_) | Refusal::NotFound(_) | Refusal::Unavailable(_) => None,
    }
}

/// Leaves the user in `identified`, once it is known.
async fn serve(
    visit: &Visit,
    head: Parts,
    body: Body,
    identified: &mut Option<Caller>,
) -> Result<Response, Refusal> {
    let method = if head.method == Method::HEAD { Method::GET } else { head.method.clone() };
    let routed = route(&visit.port.config, &method, head.uri.path());
    let is_socket = matches!(routed, Ok((Right::Ticket, ..)));
    guard::admit(visit, &head, if is_socket { Pages::OfApplications } else { Pages::Own })?;
    let (right, handler, rest) = routed?;
    let caller = match right {
        Right::Anyone | Right::Ticket => None,
        Right::User => login::caller(&visit.node, &head.headers)?,
    };
    identified.clone_from(&caller);
    match handler {
        Handler::Frame => Ok(files::frame()),
        Handler::File => files::named(&visit.node, rest),
        Handler::Login => visit.port.logins.log_in(&visit.node, visit.from, body).await,
        Handler::Session => Ok(json(&session(visit, caller.as_ref()))),
        Handler::Report => {
            let parameters = query::parameters(head.uri.query().unwrap_or_default())?;
            report(visit, Question { name: rest.to_owned(), parameters }, caller).await
        }
        Handler::Tickets => tickets::issue(&visit.node, caller, body).await,
        Handler::YWebsocket => {
            let address = Address::of_y_websocket(rest, head.uri.query())?;
            socket::upgrade(visit, head, address).await
        }
        Handler::Hocuspocus => {
            let address = Address::of_hocuspocus(rest)?;
            socket::upgrade(visit, head, address).await
        }
    }
}

/// Also returns what the `*` stands for.
fn route<'a>(
    config: &WebConfig,
    method: &Method,
    path: &'a str,
) -> Result<(Right, Handler, &'a str), Refusal> {
    let rows = ROUTES.into_iter().filter(|row| row.0 == method && row.3.is_served(config));
    let mut matching = rows.filter_map(|(_, pattern, right, handler)| {
        let rest = match pattern.strip_suffix('*') {
            Some(prefix) => path.strip_prefix(prefix),
            None => (path == pattern).then_some(""),
        };
        Some((right, handler, rest?))
    });
    matching.next().ok_or_else(|| Refusal::NotFound(format!("there is no {method} {path}")))
}

/// What the frame needs before it shows a page.
fn session(Visit { node, port, .. }: &Visit, caller: Option<&Caller>) -> Value {
    let mut pages: Vec<&Page> = node.console_parts().flat_map(|part| part.pages).collect();
    pages.sort_by_key(|page| page.order);
    let names = node.console_parts().flat_map(|part| part.files).map(|file| file.name);
    let styles: Vec<&str> = names.filter(|name| files::is_style(name)).collect();
    let rules = node.console_parts().flat_map(|part| part.questions);
    json!({
        "user": Viewer { node, caller }.name(),
        "guarded": caller.is_some(),
        "node": node.identity().name,
        "addresses": addresses(node),
        "temporal_ui": port.config.temporal_ui,
        "pages": pages,
        "styles": styles,
        "questions": rules.map(|rule| rule.name).collect::<Vec<_>>(),
    })
}

/// Where clients reach this member, by protocol. A member's rack and region are stored beside
/// these, and have no port.
fn addresses(node: &NodeHandle) -> BTreeMap<String, String> {
    let known = node.cluster().and_then(|core| core.addresses(node.member_id()));
    let known = known.unwrap_or_default().into_iter();
    known.filter(|one| one.address.contains(':')).map(|one| (one.face, one.address)).collect()
}

async fn report(
    Visit { node, port, .. }: &Visit,
    question: Question,
    caller: Option<Caller>,
) -> Result<Response, Refusal> {
    let unknown = || Refusal::NotFound(format!("there is no question {:?}", question.name));
    let (asker, asked) = (node.clone(), question.clone());
    let answers: Arc<Answers> = match node.rule_of(&question).ok_or_else(unknown)? {
        Answered::ForCaller => Arc::new(node.ask_here(question, caller.clone()).await?),
        Answered::Here(shared_for) => {
            let asking = async move { asker.ask_here(asked, Some(Caller::Cluster)).await };
            port.answers.get(question, shared_for, asking).await?
        }
        Answered::Everywhere(shared_for) => {
            let asking = async move { asker.ask_everywhere(&asked).await };
            port.answers.get(question, shared_for, asking).await?
        }
    };
    let text = json_text(&Visible::answers(&answers, &Viewer { node, caller: caller.as_ref() }));
    port.replies.hold(node.memory(), text).map(json_response)
}
