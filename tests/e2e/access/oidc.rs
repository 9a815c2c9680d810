//! The log-in through an OpenID provider.

use std::{
    collections::HashMap,
    fs,
    sync::{Arc, Mutex},
};

use aws_lc_rs::{
    digest::{SHA256, digest},
    signature::{Ed25519KeyPair, KeyPair as _},
};
use data_encoding::{BASE64_MIME, BASE64URL_NOPAD as BASE64};
use testdns::{Authority, web_server_with};
use testkit::Home;

use super::*;

type Fields = HashMap<String, String>;

fn fields(form: &str) -> Fields {
    form_urlencoded::parse(form.as_bytes()).into_owned().collect()
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

/// A server and its provider.
struct Setup {
    node: Node,
    issuer: String,
    /// The last authorization request and its ID token, until the code is used.
    pending: Arc<Mutex<Option<(Fields, String)>>>,
}

/// What the provider answers.
fn answer(request: &str, pending: &mut Option<(Fields, String)>) -> Value {
    let url = |path| format!("https://127.0.0.1:{{port}}{path}");
    if request.starts_with("GET /.well-known/openid-configuration ") {
        return json!({"issuer": url(""), "jwks_uri": url("/keys"), "authorization_endpoint": url("/auth"), "token_endpoint": url("/token")});
    }
    if request.starts_with("GET /keys ") {
        return json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key(1).public_key().as_ref())}]});
    }
    let form = fields(request.split_once("\r\n\r\n").unwrap().1);
    let challenge = BASE64.encode(digest(&SHA256, form["code_verifier"].as_bytes()).as_ref());
    let is_right = |asked: &Fields| {
        (&asked["code_challenge"], &asked["redirect_uri"]) == (&challenge, &form["redirect_uri"])
            && [&form["code"], &form["client_id"], &form["client_secret"]] == ["a b", "mail", "s&t"]
    };
    match pending.take() {
        Some((asked, token)) if is_right(&asked) => json!({"id_token": token}),
        _ => json!({"error": "invalid_grant"}),
    }
}

impl Setup {
    async fn start() -> Result<Self> {
        Self::start_with(&[]).await
    }

    async fn start_with(settings: &[&str]) -> Result<Self> {
        let (authority, pending) = (Authority::new(), Arc::new(Mutex::new(None)));
        let shared = Arc::clone(&pending);
        let respond = move |request: &str| {
            format!(
                "HTTP/1.1 200 OK\r\n\r\n{}",
                answer(request, &mut shared.lock().unwrap())
            )
        };
        let issuer = format!(
            "https://127.0.0.1:{}",
            web_server_with(&authority, "127.0.0.1", respond).await
        );
        let home = Home::new(&["outbound.dns=127.0.0.1:1"]).await?;
        let (ca, secret) = (home.path().join("ca.pem"), home.path().join("secret"));
        let pem = BASE64_MIME.encode(authority.certificate());
        fs::write(
            &ca,
            format!("-----BEGIN CERTIFICATE-----\n{pem}-----END CERTIFICATE-----\n"),
        )?;
        fs::write(&secret, "s&t")?;
        home.set(&[
            &format!("oidc.issuer={issuer}"),
            &format!("oidc.ca_file={}", ca.display()),
            &format!("oidc.client_secret=file:{}", secret.display()),
            "oidc.client_id=mail",
            r#"oidc.roles=["cn=admins=operator", "desk=help-desk default", "web=domain-admin example.org"]"#,
        ]);
        home.set(settings);
        Ok(Self {
            node: Node::start(&home).await?,
            issuer,
            pending,
        })
    }

    /// Logs in at the provider, whose ID token has one claim changed. Returns the browser and the path to which it is sent back.
    async fn authorize(&self, claim: &str, value: Value, seed: u8) -> Result<(Http, String)> {
        self.authorize_with("", claim, value, seed).await
    }

    async fn authorize_with(
        &self,
        query: &str,
        claim: &str,
        value: Value,
        seed: u8,
    ) -> Result<(Http, String)> {
        let web = self.node.web()?;
        let response = web.get(&format!("/api/v1/session/oidc{query}")).await?;
        let query = response
            .header("location")
            .unwrap()
            .strip_prefix(&format!("{}/auth?", self.issuer));
        let asked = fields(query.context("not sent to the provider")?);
        let mut claims = json!({"iss": self.issuer, "aud": "mail", "exp": u32::MAX, "sub": "7", "nonce": asked["nonce"], "groups": ["desk"]});
        claims[claim] = value;
        let signed = [json!({"alg": "EdDSA"}), claims]
            .map(|part| BASE64.encode(part.to_string().as_bytes()))
            .join(".");
        let token = format!(
            "{signed}.{}",
            BASE64.encode(key(seed).sign(signed.as_bytes()).as_ref())
        );
        let path = asked["redirect_uri"].strip_prefix(&web.origin()).unwrap();
        let path = format!("{path}?code=a+b&state={}", asked["state"]);
        *self.pending.lock().unwrap() = Some((asked, token));
        Ok((web.cookie(response.cookie().unwrap()), path))
    }
}

/// The browser after its return, if it is logged in.
async fn come_back((web, path): (Http, String)) -> Result<Option<Http>> {
    let response = web.get(&path).await?;
    let cookie = response.cookie().filter(|cookie| cookie.starts_with("angarium="));
    assert_eq!(
        response.header("location"),
        Some(cookie.map_or("/?login=failed", |_| "/"))
    );
    Ok(cookie.map(|cookie| web.cookie(cookie).header("sec-fetch-site", "same-origin")))
}

#[tokio::test]
async fn groups_become_roles_and_tokens_end_with_them() -> Result<()> {
    let setup = Setup::start().await?;
    let mut tokens = Vec::new();
    for (groups, role) in [
        (json!(["desk", "cn=admins"]), "operator"),
        (json!(["other", "desk"]), "help-desk"),
        (json!("web"), "domain-admin"),
    ] {
        let browser = come_back(setup.authorize("groups", groups, 1).await?)
            .await?
            .context(role)?;
        if let Some(earlier) = tokens.last() {
            assert_eq!(status(earlier).await?, 401);
        }
        let token = mint(&setup.node, &browser, json!({"name": "x"})).await?;
        assert_eq!(who(&token).await?["role"], role);
        tokens.push(token);
    }
    assert!(
        come_back(setup.authorize("groups", json!(["other"]), 1).await?)
            .await?
            .is_none()
    );
    assert_eq!(status(&tokens[2]).await?, 401);
    setup.node.stop().await
}

#[tokio::test]
async fn a_login_returns_to_its_slot() -> Result<()> {
    let setup = Setup::start().await?;
    let (web, path) = setup.authorize_with("?slot=2", "sub", json!("7"), 1).await?;

    let response = web.get(&path).await?;
    assert_eq!(response.header("location"), Some("/?slot=2"));
    assert!(response.cookie().unwrap().starts_with("angarium-2="));
    let repeated = web.get(&path).await?;
    assert_eq!(repeated.header("location"), Some("/?login=failed&slot=2"));
    setup.node.stop().await
}

#[tokio::test]
async fn forged_and_foreign_logins_are_refused() -> Result<()> {
    let setup = Setup::start().await?;
    for (claim, value, seed) in [
        ("nonce", json!("other"), 1),
        ("nonce", Value::Null, 1),
        ("aud", json!("other"), 1),
        ("azp", json!("other"), 1),
        ("iss", json!("https://other.test"), 1),
        ("exp", json!(1), 1),
        ("sub", json!("signed with another key"), 2),
    ] {
        assert!(
            come_back(setup.authorize(claim, value, seed).await?)
                .await?
                .is_none(),
            "{claim}"
        );
    }
    let (victim, _) = setup.authorize("sub", json!("victim"), 1).await?;
    let (attacker, path) = setup.authorize("sub", json!("attacker"), 1).await?;
    for browser in [victim, setup.node.web()?] {
        assert!(come_back((browser, path.clone())).await?.is_none());
    }
    assert!(come_back((attacker, path)).await?.is_some());
    setup.node.stop().await
}

#[tokio::test]
async fn the_provider_stands_in_for_a_required_second_factor() -> Result<()> {
    let setup = Setup::start_with(&["oidc.account_claim=email"]).await?;
    setup.node.run("second-factor require --grace 0s").await?;

    let (web, path) = setup
        .authorize_with("?page=mail", "email", json!(ALICE), 1)
        .await?;
    let response = web.get(&path).await?;
    let alice = setup.node.web()?.cookie(response.cookie().context("no cookie")?);
    alice.get("/jmap/session").await?.expect(200)?;
    assert_eq!(who(&alice).await?["totp_deadline"], Value::Null);

    let with_password = browser(&setup.node, ALICE).await?;
    with_password.get("/jmap/session").await?.expect(401)?;

    setup
        .node
        .run(&format!("account password {ALICE} --no-password"))
        .await?;
    assert_eq!(status(&alice).await?, 401);
    setup.node.stop().await
}

#[tokio::test]
async fn a_new_login_of_the_same_user_at_the_provider_is_a_proof() -> Result<()> {
    let setup = Setup::start().await?;
    let (web, path) = setup.authorize("email", json!("desk@elsewhere.test"), 1).await?;
    let session = web.get(&path).await?.cookie().context("no cookie")?.to_owned();
    let page = web.header("sec-fetch-site", "same-origin").cookie(&session);
    setup.node.advance_clock(proof::STALE);
    let refusal = page.post(TOKENS, json!({"name": "x"})).await?.expect(403)?;
    assert_eq!(refusal["proofs"], json!(["provider"]));

    for (claim, value, outcome) in [
        ("sub", json!("8"), "failed"),
        ("auth_time", json!(1), "failed"),
        ("sub", json!("7"), "done"),
    ] {
        let (web, path) = setup.authorize_with("?proof=true", claim, value, 1).await?;
        let asked = setup.pending.lock().unwrap().as_ref().unwrap().0.clone();
        assert_eq!(
            (asked["prompt"].as_str(), asked["max_age"].as_str()),
            ("login", "0")
        );

        let response = web.with_another_cookie(&session).get(&path).await?;
        assert_eq!(
            response.header("location").unwrap(),
            format!("/account?proof={outcome}")
        );
        let proved = page.with_another_cookie(response.cookie().unwrap_or("none=none"));
        let expected = if outcome == "done" { 201 } else { 403 };
        proved
            .post(TOKENS, json!({"name": "x"}))
            .await?
            .expect(expected)?;
    }

    let (web, path) = setup
        .authorize_with("?proof=true", "groups", json!([]), 1)
        .await?;
    let response = web.with_another_cookie(&session).get(&path).await?;
    assert_eq!(response.header("location"), Some("/account?proof=failed"));
    assert_eq!(status(&page).await?, 401, "the user has left the group");
    setup.node.stop().await
}
