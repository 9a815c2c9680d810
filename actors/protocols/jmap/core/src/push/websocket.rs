//! Requests and push over a WebSocket. RFC 8887
//!
//! The task of a WebSocket answers its requests in order. It ends with its connection, whose input then ends.
//!
//! Supervised by `/web/jmap_websockets` (temporary). When the actor dies, the WebSocket is closed. A request that changes something
//! is still completed, but not answered.

use bytes::Bytes;
use directory::credentials::connections::CredentialEnd;
use futures_util::{SinkExt as _, StreamExt as _};
use http_listener::{
    http::{self, Request, Response},
    request_limits::Admission,
    streams::{StreamKind, Streams},
    websocket::{CLIENT_LIMIT, PING_INTERVAL, accept_websocket},
};
use hyper::{
    header::SEC_WEBSOCKET_PROTOCOL,
    upgrade::{OnUpgrade, Upgraded},
};
use hyper_util::rt::TokioIo;
use jmap::{JmapRequest, JsonObject, MethodArguments, RequestError, parse_json};
use operation_schema::{Problem, ProblemKind, Scope};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error as SocketError,
        protocol::{
            CloseFrame, Message, Role, WebSocketConfig,
            frame::{
                Frame,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};

use super::{
    event_source::{OpenStream, open_stream},
    states::{StateWatch, is_bounded, state_change},
};
use crate::{api, call::JmapCall, error::Result};

/// The initial size of the read buffer, in bytes. The buffers grow to the largest message that is read and the largest frame that
/// is written, and keep that size.
const READ_BUFFER: usize = 256;
const MAX_FRAME: usize = 16 << 10;

/// Marks the [`Streams`] that supervises JMAP's WebSockets. The server must have that supervisor among its services.
#[non_exhaustive]
pub struct JmapWebSocket;

impl StreamKind for JmapWebSocket {
    const CLASS: &'static str = "jmap_websocket";
}

struct JmapSocket {
    call: JmapCall,
    /// While push is enabled: the watch, and the types that the client wants.
    push: Option<(StateWatch, Option<Vec<String>>)>,
    /// The request whose response is being sent.
    answering: Option<Admission>,
    end_of_login: CredentialEnd,
    _open: OpenStream,
}

pub(crate) fn respond(call: &JmapCall, mut request: Request) -> Result<Response> {
    let is_basic = call.caller().credential.is_none();
    // A page cannot set Authorization for a WebSocket: the browser has added a password that it remembers.
    if request.head.headers.contains_key("origin")
        && is_basic
        && !http_listener::login::is_same_origin(&request)
    {
        return Err(Problem::not_allowed(
            "this WebSocket is not for pages of another origin",
        ));
    }
    let protocols = request.head.headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let mut protocols = protocols.flat_map(|list| list.to_str().unwrap_or_default().split(','));
    if !protocols.any(|protocol| protocol.trim() == "jmap") {
        return Err(Problem::malformed("expected Sec-WebSocket-Protocol: jmap"));
    }
    let (mut response, upgrade) = accept_websocket(&mut request)?;
    http::set(&mut response, SEC_WEBSOCKET_PROTOCOL, "jmap");
    let socket = JmapSocket {
        call: call.clone(),
        push: None,
        answering: None,
        end_of_login: call.end_of_login()?,
        _open: open_stream(call)?,
    };

    let admin = call.admin();
    let streams = admin.service::<Streams<JmapWebSocket>>()?;
    streams
        .start(
            admin.ids.id(),
            call.caller().to_string(),
            Box::pin(socket.run(upgrade)),
        )
        .map_err(|_| Problem::unavailable("no WebSocket can be opened now"))?;
    Ok(response)
}

impl JmapSocket {
    async fn run(mut self, upgrade: OnUpgrade) {
        let Ok(upgraded) = upgrade.await else { return };
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER)
            .max_frame_size(Some(api::LARGE_BODY))
            .max_message_size(Some(api::LARGE_BODY))
            .write_buffer_size(0);
        let socket = WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config));
        let mut socket = Box::pin(socket).await;
        let (mut heard, mut next_ping) = (Instant::now(), Instant::now() + PING_INTERVAL);
        let code = loop {
            let answer = tokio::select! {
                // Reading also answers pings, and the client's close frame.
                read = socket.next() => {
                    let answer = match read {
                        Some(Ok(Message::Text(text))) => Box::pin(self.answer(text.into())).await,
                        Some(Ok(Message::Binary(_))) => break CloseCode::Unsupported,
                        Some(Ok(_)) => Ok(None),
                        Some(Err(SocketError::Capacity(_))) => break CloseCode::Size,
                        Some(Err(_)) | None => break CloseCode::Protocol,
                    };
                    heard = Instant::now();
                    answer
                }
                () = woken(self.push.as_ref()) => Box::pin(self.state_change()).await,
                () = self.end_of_login.wait() => break CloseCode::Policy,
                () = sleep_until(next_ping) => match heard.elapsed() < CLIENT_LIMIT {
                    true => {
                        next_ping = Instant::now() + PING_INTERVAL;
                        self.call.check_login().map(|()| Some(Message::Ping(Bytes::new())))
                    }
                    false => break CloseCode::Away,
                },
            };
            match answer {
                Ok(None) => {}
                Ok(Some(message)) => {
                    match Box::pin(timeout(CLIENT_LIMIT, send(&mut socket, message))).await {
                        Ok(Ok(())) => {}
                        Ok(Err(_)) | Err(_) => return,
                    }
                }
                Err(why) if matches!(why.kind, ProblemKind::Unauthorized) => break CloseCode::Policy,
                Err(_) => break CloseCode::Error,
            }
            self.answering = None;
        };
        let close = Message::Close(Some(CloseFrame {
            code,
            reason: "".into(),
        }));
        drop(Box::pin(timeout(CLIENT_LIMIT, socket.send(close))).await);
    }

    /// An error closes the WebSocket.
    async fn answer(&mut self, text: Bytes) -> Result<Option<Message>> {
        let value = api::parse(&self.call, text, parse_json).await?;
        let id = value
            .as_ref()
            .ok()
            .and_then(|value| value["id"].as_str())
            .map(str::to_owned);
        let answer = match value {
            Ok(value) => self.dispatch(value, id.as_deref()).await,
            Err(why) => Ok(Err(RequestError::NotJson(why.to_string()))),
        };
        let mut error = match answer {
            Ok(Ok(message)) => return Ok(message),
            Ok(Err(why)) => why.to_json(400),
            Err(why) if matches!(why.kind, ProblemKind::Unauthorized) => return Err(why),
            Err(why) => http::problem_details(&why),
        };
        if let Value::Object(members) = &mut error {
            members.insert("@type".to_owned(), "RequestError".into());
            members.insert("requestId".to_owned(), id.into());
        }
        Ok(Some(Message::text(error.to_string())))
    }

    async fn dispatch(
        &mut self,
        mut value: Value,
        id: Option<&str>,
    ) -> Result<Result<Option<Message>, RequestError>> {
        let (call, invalid) = (&self.call, |why: &str| {
            Ok(Err(RequestError::NotRequest(why.to_owned())))
        });
        let admission = self
            .answering
            .insert(call.client.login.admit(call.context(), call.admin())?);
        if let Some(why) = call.admin().unready() {
            return Err(Problem::unavailable(format!("this node is not ready: {why}")));
        }
        call.client.directory.catch_up().await?;
        call.directory().require_loaded(call.tenant)?;
        match value.get("@type").and_then(Value::as_str) {
            Some("Request") => {
                let request = JmapRequest::from_json(value).and_then(|it| api::check_capabilities(call, it));
                let request = match request {
                    Ok(request) => request,
                    Err(why) => return Ok(Err(why)),
                };
                let head = [("@type", "Response")]
                    .into_iter()
                    .chain(id.map(|id| ("requestId", id)));
                let head = JsonObject::from_iter(head.map(|(name, value)| (name.to_owned(), json!(value))));
                Ok(Ok(Some(Message::text(
                    api::run(call, request, head, admission, None).await?,
                ))))
            }
            Some("WebSocketPushEnable") => {
                call.require(Scope::MailRead)?;
                let members = value.as_object_mut().map(std::mem::take).unwrap_or_default();
                let mut args = MethodArguments::new(members, call.created_ids());
                let (Ok(types), Ok(known)) = (
                    args.take::<Vec<String>>("dataTypes"),
                    args.take::<String>("pushState"),
                ) else {
                    return invalid("dataTypes is a list of strings, and pushState a string");
                };
                if !is_bounded(types.as_deref()) {
                    return invalid("dataTypes is too long");
                }
                call.audit("events", Scope::MailRead).await?;
                let mut watch = StateWatch::new(call.clone(), known.as_deref())?;
                if known.is_none() {
                    watch.changes().await?;
                }
                self.push = Some((watch, types));
                self.state_change().await.map(Ok)
            }
            Some("WebSocketPushDisable") => {
                self.push = None;
                Ok(Ok(None))
            }
            _ => invalid("expected the @type Request, WebSocketPushEnable or WebSocketPushDisable"),
        }
    }

    async fn state_change(&mut self) -> Result<Option<Message>> {
        self.call.check_login()?;
        let Some((watch, types)) = &mut self.push else {
            return Ok(None);
        };
        let mut change = state_change(&watch.changes().await?, types.as_deref());
        if let Some(Value::Object(members)) = &mut change {
            members.insert("pushState".to_owned(), watch.push_state().into());
        }
        Ok(change.map(|change| Message::text(change.to_string())))
    }
}

async fn send(socket: &mut WebSocketStream<TokioIo<Upgraded>>, message: Message) -> Result<(), SocketError> {
    let Message::Text(text) = message else {
        return socket.send(message).await;
    };
    let (mut rest, mut kind) = (Bytes::from(text), Data::Text);
    while !rest.is_empty() {
        let piece = rest.split_to(rest.len().min(MAX_FRAME));
        socket
            .send(Message::Frame(Frame::message(
                piece,
                OpCode::Data(kind),
                rest.is_empty(),
            )))
            .await?;
        kind = Data::Continue;
    }
    Ok(())
}

async fn woken<T>(push: Option<&(StateWatch, T)>) {
    match push {
        Some((watch, _)) => watch.woken().await,
        None => std::future::pending().await,
    }
}
