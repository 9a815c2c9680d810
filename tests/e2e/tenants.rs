//! Tenants: organisations that share a server.

use anyhow::Result;

const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@tenant.example";

#[tokio::test]
async fn a_tenant_has_its_own_domains_and_accounts() -> Result<()> {
    let program = crate::program(&[])?;
    program.run_with(&format!("account add {ALICE}"), "one\n").await?;
    assert!(program.run("account list").await?.ends_with("\t-\n"));
    program.run("tenant add acme --accounts 1").await?;
    let server = program.serve().await?;
    program.run("domain add tenant.example --tenant acme").await?;
    program.run_with(&format!("account add {BOB}"), "two\n").await?;
    for (login, password) in [(ALICE, "one"), (BOB, "two")] {
        server.submission(login, password).await?;
    }
    for (line, code, why) in [
        ("tenant add acme", 1, "already"),
        ("tenant add a/b", 2, "letters"),
        ("tenant erase acme", 1, "not deleted"),
        ("tenant delete default", 1, "cannot be deleted"),
        ("domain add other.example --tenant other", 1, "no tenant"),
        ("domain add example.org --tenant acme", 1, "already"),
        (
            "account rename alice@example.org alice@tenant.example",
            1,
            "another tenant",
        ),
        ("account list --tenant other", 1, "no tenant"),
    ] {
        program.fails(line, code, why).await?;
    }
    let output = program.output("account add carol@tenant.example", "x\n").await?;
    let errors = String::from_utf8(output.stderr)?;
    assert!(errors.contains("over the quota of the tenant"), "{errors}");
    program
        .run(&format!("alias add info@tenant.example {BOB}"))
        .await?;
    for (line, shown) in [
        ("account list", vec![ALICE, BOB]),
        ("account list --tenant acme", vec![BOB]),
        ("alias list --tenant default", vec![]),
        ("alias list", vec!["info@tenant.example"]),
        ("domain list", vec!["example.org", "tenant.example"]),
        ("tenant list", vec!["acme", "default"]),
    ] {
        let output = program.run(line).await?;
        let first: Vec<&str> = output
            .lines()
            .filter_map(|line| line.split('\t').next())
            .collect();
        assert_eq!(first, shown, "{line}");
    }
    assert!(program.run("account list").await?.contains("\tacme\t"));

    program.run("alias delete info@tenant.example").await?;
    program.run(&format!("account delete {BOB}")).await?;
    let output = program.run("domain delete tenant.example").await?;
    assert!(
        output.contains("domain add tenant.example --tenant acme"),
        "{output}"
    );
    program.run("tenant delete acme").await?;
    program.fails("tenant show acme", 1, "no tenant").await?;
    server.stop().await.map(drop)
}
