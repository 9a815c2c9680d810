//! Decides whether, and after how long, a request is retried.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use bytes::Bytes;
use hyper::{HeaderMap, Request, Response, StatusCode, header::RETRY_AFTER};
use message::time::Timestamp;
use store::blob::BucketError;
use supervision::{Backoff, with_jitter};
use tokio::time::{sleep, timeout};

use super::{S3Client, describe, error_code, now, unavailable};

/// The wait after the first failure. It doubles with each further failure.
const FIRST_BACKOFF: Duration = Duration::from_millis(150);
const MAX_BACKOFF: Duration = Duration::from_secs(3);

/// Attempts without a response after which a mail client is told that the bucket is down.
const MAX_UNANSWERED: u32 = 3;
/// The number of attempts with a server error after which a mail client is told that the bucket is down. Often only some servers of
/// a bucket fail.
const MAX_SERVER_ERRORS: u32 = 5;

/// A temporary failure of a request, which may be retried.
struct Failure {
    reason: String,
    /// The most attempts for a caller that does not wait out failures.
    max_attempts: u32,
}

impl S3Client {
    /// Sends a request until it gets a final response. `bytes` is the size of the expected body.
    pub(super) async fn send(
        &self,
        request: Request<Bytes>,
        bytes: usize,
    ) -> Result<(StatusCode, Bytes), BucketError> {
        let result = self.send_within_timeout(&request, bytes).await;
        // Try again with a fresh timeout: one frozen connection uses up the whole timeout, and must not end a job of hours.
        if result.is_err() && self.waits_out_failures() {
            return self.send_within_timeout(&request, bytes).await;
        }
        result
    }

    /// Whether temporary failures are retried until the timeout. Not if the bucket has never answered: its URL is then probably
    /// wrong, which the operator wants to hear at once.
    fn waits_out_failures(&self) -> bool {
        self.is_patient && self.has_answered.load(Relaxed)
    }

    async fn send_within_timeout(
        &self,
        request: &Request<Bytes>,
        bytes: usize,
    ) -> Result<(StatusCode, Bytes), BucketError> {
        let mut last_reason = None;
        let attempts = async {
            let backoff = Backoff::new(FIRST_BACKOFF, MAX_BACKOFF);
            let mut failures = 0;
            loop {
                let failure = match self.attempt(request.clone(), bytes).await {
                    Ok(response) => return Ok((response.status(), response.into_body())),
                    Err(failure) => failure,
                };
                failures += 1;
                if failures >= failure.max_attempts && !self.waits_out_failures() {
                    return Err(unavailable(failure.reason));
                }
                last_reason = Some(failure.reason);

                sleep(with_jitter(backoff.wait_after(failures), 0.5)).await;
            }
        };
        if let Ok(result) = timeout(self.timeout, attempts).await {
            return result;
        }

        // Drop the idle connections, too, because they may lead to the same frozen server.
        self.idle().clear();
        Err(match last_reason {
            Some(reason) => unavailable(format!("{reason}, until bucket.timeout")),
            None => unavailable("no answer within bucket.timeout"),
        })
    }

    async fn attempt(&self, request: Request<Bytes>, bytes: usize) -> Result<Response<Bytes>, Failure> {
        let slot = self.throttle.slot().await;
        let response = match self.exchange(request, bytes).await {
            Ok(response) => response,
            Err(error) => {
                self.idle().clear();
                return Err(Failure {
                    reason: error.to_string(),
                    max_attempts: MAX_UNANSWERED,
                });
            }
        };
        self.has_answered.store(true, Relaxed);

        let max_attempts = if is_throttled(&response) {
            slot.refused(retry_after(response.headers(), now()));
            u32::MAX
        } else if is_temporary(&response) {
            MAX_SERVER_ERRORS
        } else {
            slot.served();
            return Ok(response);
        };
        Err(Failure {
            reason: describe(response.status(), response.body()),
            max_attempts,
        })
    }
}

fn is_throttled(response: &Response<Bytes>) -> bool {
    match response.status() {
        StatusCode::TOO_MANY_REQUESTS => true,
        // A bare 503 comes from a proxy whose servers are down.
        StatusCode::SERVICE_UNAVAILABLE => {
            response.headers().contains_key(RETRY_AFTER) || error_code(response.body()).is_some()
        }
        _ => false,
    }
}

fn is_temporary(response: &Response<Bytes>) -> bool {
    match response.status() {
        StatusCode::REQUEST_TIMEOUT => true,
        // Amazon S3 sends its timeout with 400.
        StatusCode::BAD_REQUEST => error_code(response.body()).as_deref() == Some("RequestTimeout"),
        StatusCode::NOT_IMPLEMENTED => false,
        status => status.is_server_error(),
    }
}

/// The wait that `Retry-After` asks for. The field has either seconds or a date. RFC 9110 §10.2.3
fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    Some(Timestamp::parse_rfc5322(value)?.since(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_seconds_or_a_date() {
        let now = Timestamp::parse_rfc3339("1999-12-31T23:59:50Z").unwrap();
        for (value, seconds) in [
            ("7", Some(7)),
            ("Fri, 31 Dec 1999 23:59:59 GMT", Some(9)),
            ("Fri, 31 Dec 1999 20:00:00 GMT", Some(0)),
            ("soon", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, value.parse().unwrap());
            assert_eq!(
                retry_after(&headers, now),
                seconds.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
