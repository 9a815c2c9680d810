//! Answers the one request of a connection.

use std::{convert::Infallible, time::Duration};

use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{ALLOW, CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use runtime::admin::AdminContext;
use store::space::Space;
use supervision::Address;
use telemetry::{HTTP_REQUESTS_ANSWERED, prometheus};
use tokio::net::TcpStream;

use crate::readiness;

/// The largest head of a request, in bytes. This is the smallest limit that hyper allows. hyper also allows at most 100 fields.
const MAX_HEAD: usize = 8_192;

/// Added to `http.ready_timeout`, in case the readiness actor is being restarted.
const RESTART_MARGIN: Duration = Duration::from_secs(1);

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const METRICS: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

#[derive(Clone)]
pub(crate) struct HealthEndpoints {
    pub(crate) context: AdminContext,
    pub(crate) readiness: Address<readiness::Msg>,
}

impl HealthEndpoints {
    /// Answers one request and closes the connection. The caller limits the time.
    pub(crate) async fn serve(&self, stream: TcpStream) -> hyper::Result<()> {
        let service = service_fn(|request| async move {
            let response = self.respond(request).await;
            HTTP_REQUESTS_ANSWERED.count(1);
            Ok::<_, Infallible>(response)
        });
        http1::Builder::new()
            .header_read_timeout(None)
            .max_buf_size(MAX_HEAD)
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service)
            .await
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<String> {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "use GET");
            response
                .headers_mut()
                .insert(ALLOW, HeaderValue::from_static("GET,HEAD"));
            return response;
        }
        match request.uri().path() {
            "/healthz" => text(StatusCode::OK, "ok"),
            "/startupz" | "/readyz" if self.context.running().is_err() => {
                text(StatusCode::SERVICE_UNAVAILABLE, "the server is still starting")
            }
            "/startupz" => text(StatusCode::OK, "started"),
            "/readyz" => self.ready().await,
            "/metrics" => {
                let mut response = Response::new(prometheus::render());
                response.headers_mut().insert(CONTENT_TYPE, METRICS);
                response
            }
            _ => text(
                StatusCode::NOT_FOUND,
                "not found; there are /healthz, /readyz, /startupz and /metrics",
            ),
        }
    }

    async fn ready(&self) -> Response<String> {
        if let Some(why) = self.context.unready() {
            return text(StatusCode::SERVICE_UNAVAILABLE, &why);
        }

        // A node that is low on disk space reports that it is not ready, if other nodes have room for new mail. It still serves whoever
        // connects.
        let others_have_room = self.context.cluster_state(|state| !state.is_space_low) == Some(true);
        if others_have_room && self.context.store.space(0) == Space::Low {
            return text(StatusCode::SERVICE_UNAVAILABLE, "disk low");
        }

        let limit = self.context.config().http.ready_timeout + RESTART_MARGIN;
        match self.readiness.call(limit, readiness::Msg::Test).await {
            Ok(Ok(())) => text(StatusCode::OK, "ready"),
            Ok(Err(why)) => text(StatusCode::SERVICE_UNAVAILABLE, &why),
            Err(_) => text(StatusCode::SERVICE_UNAVAILABLE, "the store cannot be tested now"),
        }
    }
}

fn text(status: StatusCode, line: &str) -> Response<String> {
    let mut response = Response::new(format!("{line}\n"));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, TEXT);
    response
}
