//! Requests to the certificate authority.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use config::{AcmeChallenge, Config};
use connection::tls::Certificate;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, header};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, CertificateIdentifier, ChallengeType, Error,
    HttpClient, Identifier, NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use message::time::Timestamp;
use operation_schema::Problem;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use runtime::admin::AdminContext;
use serde_json::Value;
use store::{
    key::{
        SYSTEM_TENANT,
        acme::{ACME_ACCOUNTS, ACME_CHALLENGES},
    },
    record::acme::{AcmeAccount, KeyAuthorization},
};
use tokio::time::sleep;
use x509_parser::extensions::ParsedExtension;

use crate::{challenge::MAX_TOKEN, dns_challenge, https::send, inventory::ManagedName};

/// The backoff and the timeout for polling the state of an order.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(180));

/// The client for the configured ACME certificate authority, for one order.
#[derive(Clone)]
pub(crate) struct Authority {
    context: AdminContext,
    config: Arc<Config>,
    retry_after: Arc<OnceLock<Duration>>,
}

impl Authority {
    pub(crate) fn new(context: &AdminContext) -> Self {
        Self {
            context: context.clone(),
            config: context.config(),
            retry_after: Arc::default(),
        }
    }

    pub(crate) fn directory(&self) -> String {
        self.config.acme.directory.to_string()
    }

    /// How long the authority has asked us to wait when it refused a request. RFC 8555 §6.6
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        self.retry_after.get().copied()
    }

    /// Obtains a certificate for a private key. Returns the chain in PEM, too.
    pub(crate) async fn order(
        &self,
        managed: &ManagedName,
        key: &str,
    ) -> Result<(String, Certificate), Problem> {
        let name = managed.name.as_str();
        let mut order = self.new_order(managed).await?;
        self.authorize(&mut order, name).await?;
        let mut params = CertificateParams::new([name.to_owned()])?;
        params.distinguished_name = DistinguishedName::new();
        order
            .finalize_csr(params.serialize_request(&KeyPair::from_pem(key)?)?.der())
            .await?;
        let chain = order.poll_certificate(&POLLING).await?;
        match Certificate::read(chain.as_bytes(), key.as_bytes())? {
            certificate if certificate.covers(name) => Ok((chain, certificate)),
            _ => Err(Problem::failed(
                "the authority has sent a certificate for another name",
            )),
        }
    }

    async fn account(&self) -> Result<Account, Problem> {
        let builder = Account::builder_with_http(Box::new(self.clone()));
        if let Some(stored) = self
            .context
            .read_saved(ACME_ACCOUNTS, SYSTEM_TENANT, &self.directory())
            .await?
        {
            return Ok(builder
                .from_credentials(serde_json::from_slice(stored.0.as_bytes())?)
                .await?);
        }
        let contact = self
            .config
            .acme
            .contact
            .as_ref()
            .map(|address| format!("mailto:{address}"));
        let contact = contact.as_deref();
        let new = NewAccount {
            contact: contact.as_slice(),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let (account, credentials) = builder.create(&new, self.directory(), None).await?;
        let record = AcmeAccount(serde_json::to_string(&credentials)?);
        self.context
            .save(ACME_ACCOUNTS, SYSTEM_TENANT, &self.directory(), Some(&record))
            .await?;
        Ok(account)
    }

    async fn new_order(&self, managed: &ManagedName) -> Result<Order, Problem> {
        let name = managed.name.as_str();
        let (account, names) = (self.account().await?, [Identifier::Dns(name.to_owned())]);
        // Name the certificate that this order replaces, because replacements are exempt from rate limits (RFC 9773 §5). The authority
        // may support no replacements, or may not know the old certificate.
        if let Some(old) = managed
            .kind
            .installed(&self.context, name)
            .as_ref()
            .and_then(identifier)
        {
            let order = account.new_order(&NewOrder::new(&names).replaces(old)).await;
            if order.is_ok() || self.retry_after().is_some() {
                return Ok(order?);
            }
        }
        let order = account.new_order(&NewOrder::new(&names)).await;
        if let Err(Error::Api(problem)) = &order
            && problem.r#type.as_deref() == Some("urn:ietf:params:acme:error:accountDoesNotExist")
        {
            // Forget the stored ACME account, so that the next attempt creates a new one.
            self.context
                .save(ACME_ACCOUNTS, SYSTEM_TENANT, &self.directory(), None)
                .await?;
        }
        Ok(order?)
    }

    /// Proves control of the name, unless the authority remembers an earlier proof.
    async fn authorize(&self, order: &mut Order, name: &str) -> Result<(), Problem> {
        let (context, method) = (&self.context, self.config.acme.challenge);
        let not_offered = || Problem::failed(format!("the authority does not offer {method}"));
        let mut authorizations = order.authorizations();
        let mut authorization = authorizations.next().await.ok_or_else(not_offered)??;
        if authorization.status == AuthorizationStatus::Valid {
            return Ok(());
        }
        let challenge = authorization.challenge(match method {
            AcmeChallenge::TlsAlpn => ChallengeType::TlsAlpn01,
            AcmeChallenge::Http => ChallengeType::Http01,
            AcmeChallenge::Dns => ChallengeType::Dns01,
        });
        let mut challenge = challenge
            .filter(|it| it.token.len() <= MAX_TOKEN)
            .ok_or_else(not_offered)?;
        let answer = challenge.key_authorization();
        let token = match method {
            AcmeChallenge::Http => challenge.token.clone(),
            _ => name.to_owned(),
        };
        if method == AcmeChallenge::Dns {
            dns_challenge::present(&self.config, name, &answer.dns_value()).await?;
            sleep(self.config.acme.dns_delay).await;
            if let Err(error) =
                dns_challenge::await_name_servers(&self.config, name, &answer.dns_value()).await
            {
                dns_challenge::clean_up(&self.config, name, &answer.dns_value()).await;
                return Err(error);
            }
        } else {
            let record = KeyAuthorization(answer.as_str().to_owned());
            context
                .save(ACME_CHALLENGES, SYSTEM_TENANT, &token, Some(&record))
                .await?;
        }
        let validated = match challenge.set_ready().await {
            Ok(()) => validation(order).await,
            Err(why) => Err(why.into()),
        };
        match method {
            AcmeChallenge::Dns => dns_challenge::clean_up(&self.config, name, &answer.dns_value()).await,
            _ => context.save(ACME_CHALLENGES, SYSTEM_TENANT, &token, None).await?,
        }
        validated
    }

    /// When to renew a certificate, if the authority makes suggestions. RFC 9773 §4
    pub(crate) async fn suggested_time(
        &self,
        certificate: &Certificate,
    ) -> Result<Option<Timestamp>, Problem> {
        let directory = self.get(&self.directory()).await?;
        let (Some(Value::String(url)), Some(id)) = (directory.get("renewalInfo"), identifier(certificate))
        else {
            return Ok(None);
        };
        let info = self.get(&format!("{url}/{id}")).await?;
        let time = |path| Timestamp::parse_rfc3339(info.pointer(path)?.as_str()?);
        let window = time("/suggestedWindow/start").zip(time("/suggestedWindow/end"));
        let (start, end) = window
            .filter(|(start, end)| start < end && *end < certificate.period().1)
            .ok_or_else(|| Problem::failed("the authority suggests no usable time for the renewal"))?;
        // Pick a time within the suggested window by the last byte of the certificate's signature, which is random but the same at each
        // check.
        let random = certificate.der().last().copied().unwrap_or_default();
        Ok(Some(start + end.since(start) / 256 * u32::from(random)))
    }

    async fn get(&self, url: &str) -> Result<Value, Problem> {
        let request = Request::get(url).header(header::USER_AGENT, "Angarium");
        let response = send(&self.config, request.body(Full::default())?).await?;
        Ok(serde_json::from_slice(response.body())?)
    }
}

/// Waits until the authority has checked the answer to the challenge.
async fn validation(order: &mut Order) -> Result<(), Problem> {
    if order.poll_ready(&POLLING).await? == OrderStatus::Ready {
        return Ok(());
    }
    if let Some(mut authorization) = order.authorizations().next().await.transpose()?
        && let Some(why) = authorization
            .refresh()
            .await?
            .challenges
            .iter()
            .find_map(|it| it.error.clone())
    {
        return Err(why.into());
    }
    Err(Problem::failed(
        "the authority has refused the order without a reason",
    ))
}

/// The identifier by which ACME Renewal Information names a certificate. RFC 9773 §4.1
fn identifier(certificate: &Certificate) -> Option<CertificateIdentifier<'static>> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate.der()).ok()?;
    let issuer = parsed
        .iter_extensions()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(issuer) => issuer.key_identifier.as_ref(),
            _ => None,
        })?;
    Some(CertificateIdentifier::new(
        issuer.0.into(),
        parsed.raw_serial().into(),
    ))
}

impl HttpClient for Authority {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let authority = self.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let response = send(
                &authority.config,
                Request::from_parts(head, body.to_bytes().into()),
            )
            .await;
            let (parts, body) = response
                .map_err(|why| Error::Other(why.message.into()))?
                .into_parts();
            let seconds = || {
                parts
                    .headers
                    .get(header::RETRY_AFTER)?
                    .to_str()
                    .ok()?
                    .parse()
                    .ok()
            };
            if let Some(seconds) = seconds().filter(|_| !parts.status.is_success()) {
                authority.retry_after.get_or_init(|| Duration::from_secs(seconds));
            }
            Ok(BytesResponse {
                parts,
                body: Box::new(body),
            })
        })
    }
}
