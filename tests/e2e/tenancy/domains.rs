//! Domains that administrators of a tenant add, and their branding.

use base64ct::{Base64, Encoding as _};
use serde_json::json;
use testdns::DnsServer;
use testkit::Http;

use super::*;

/// A client with the token of an administrator of a tenant.
pub(super) async fn administrator(node: &Node, tenant: &str) -> Result<Http> {
    node.api(&format!("test --tenant {tenant}")).await
}

async fn add(api: &Http, domain: &str, status: u16) -> Result<Value> {
    api.post("/api/v1/domains", json!({"domain": domain}))
        .await?
        .expect(status)
}

async fn verify(api: &Http, domain: &str, status: u16) -> Result<Value> {
    api.post(&format!("/api/v1/pending-domains/{domain}/verify"), json!({}))
        .await?
        .expect(status)
}

#[tokio::test]
async fn a_domain_is_local_once_its_txt_record_is_found() -> Result<()> {
    let (node, mut shell) = with_acme(&[], "--tier professional").await?;
    shell.run("tenant add rival --tier professional").await?;
    let (acme, rival) = (
        administrator(&node, "acme").await?,
        administrator(&node, "rival").await?,
    );
    // Pending, whether the name is free or belongs to another tenant.
    for domain in ["shop.test", "acme.example"] {
        assert_eq!(add(&rival, domain, 201).await?["pending"]["domain"], domain);
    }
    let added = add(&acme, "shop.test", 201).await?;
    let listed = acme.get("/api/v1/pending-domains").await?.expect(200)?;
    assert_eq!(listed["items"].as_array().unwrap().len(), 1);
    let (name, value) = (
        listed["items"][0]["record_name"].as_str().unwrap(),
        &added["pending"]["record_value"],
    );
    let mut client = node.smtp().await?;
    recipient(&mut client, "postmaster@shop.test", "550 5.7.1").await?;
    let account = json!({"address": "a@shop.test", "password": PASSWORD});
    acme.post("/api/v1/accounts", account.clone())
        .await?
        .expect(404)?;

    let dns = DnsServer::start(&format!("{name}. IN TXT {value}\n"), "").await;
    node.reload(&[&format!("outbound.dns={}", dns.address)]).await?;
    let before = verify(&rival, "shop.test", 409).await?;
    verify(&rival, "acme.example", 409).await?;
    verify(&acme, "shop.test", 200).await?;
    assert_eq!(verify(&rival, "shop.test", 409).await?, before);
    verify(&acme, "shop.test", 404).await?;
    acme.post("/api/v1/accounts", account).await?.expect(201)?;
    recipient(&mut client, "a@shop.test", "250").await?;
    assert_eq!(
        shell
            .run("domain key list shop.test")
            .await?
            .as_array()
            .unwrap()
            .len(),
        2
    );
    rival
        .delete("/api/v1/pending-domains/shop.test")
        .await?
        .expect(200)?;
    assert_eq!(shell.run("domain pending").await?.as_array().unwrap().len(), 1);
    node.stop().await
}

#[tokio::test]
async fn without_own_domains_a_tenant_has_its_subdomain_of_the_operator() -> Result<()> {
    let (node, mut shell) = with_acme(&["tenants.domain=hosted.test"], "--tier starter").await?;
    let api = administrator(&node, "acme").await?;
    for domain in [
        "shop.test",
        "example.org",
        "hosted.test",
        "rival.hosted.test",
        "notacme.hosted.test",
    ] {
        let problem = add(&api, domain, 403).await?.to_string();
        assert!(problem.contains("use acme.hosted.test"), "{problem}");
    }
    add(&api, "acme.hosted.test", 201).await?;
    assert_eq!(shell.run("domain show acme.hosted.test").await?["tenant"], "acme");
    shell.run("tenant limit acme --tier free").await?;
    api.get("/api/v1/domains").await?.expect(403)?;
    node.stop().await
}

#[tokio::test]
async fn the_login_page_gets_the_branding_of_its_host_name() -> Result<()> {
    const BRANDING: &str = "/api/v1/domains/acme.example/branding";
    let (node, mut shell) = with_acme(&[], "").await?;
    let api = administrator(&node, "acme").await?;
    api.patch(BRANDING, json!({"accent": "red;x"}))
        .await?
        .expect(422)?;
    api.patch(BRANDING, json!({"name": "Acme Ltd", "accent": "#FFFF00"}))
        .await?
        .expect(200)?;
    let png = |side: u32, octets| {
        let mut png = [
            &b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"[..],
            &side.to_be_bytes().repeat(2),
        ]
        .concat();
        png.resize(octets, 0);
        png
    };
    for (image, status) in [
        (png(64, 65_536), 200),
        (png(64, 65_537), 422),
        (png(50_000, 99), 422),
        (b"<svg/>".to_vec(), 422),
    ] {
        let body = json!({"png": Base64::encode_string(&image)});
        api.put("/api/v1/domains/acme.example/logo", body)
            .await?
            .expect(status)?;
    }
    let changed = shell
        .run("domain branding set acme.example --name none --accent none")
        .await?;
    undo(&mut shell, &changed).await?;

    let public = node.web()?.header("host", "Mail.acme.example:443");
    let branding = public.get("/api/v1/branding").await?.expect(200)?;
    has_fields(&branding, &json!({"name": "Acme Ltd", "accent_dark": "#ffff00"}));
    assert_ne!(branding["accent_light"], "#ffff00");
    for (client, branding) in [(&public, branding), (&api, api.get(BRANDING).await?.expect(200)?)] {
        let logo = client.get(branding["logo"].as_str().unwrap()).await?;
        assert_eq!(logo.header("content-type"), Some("image/png"));
        assert!(logo.body == png(64, 65_536));
    }
    let other = node.web()?.header("host", "example.org");
    has_fields(
        &other.get("/api/v1/branding").await?.expect(200)?,
        &json!({"name": null, "logo": null}),
    );
    api.delete("/api/v1/domains/acme.example/logo")
        .await?
        .expect(200)?;
    public.get("/api/v1/branding/logo").await?.expect(404)?;
    node.stop().await
}
