//! Messages and calls that break the rules.

use super::*;

/// Alice's client.
struct Session {
    http: Http,
    account: String,
}

impl Session {
    async fn new(node: &Node) -> Result<Self> {
        let http = node.web()?.basic(ALICE, PASSWORD);
        let account = account(&http).await?;
        Ok(Self { http, account })
    }

    async fn call(&self, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = self.account.as_str().into();
        let using = [USING[0], USING[1], "urn:ietf:params:jmap:submission"];
        let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
        Ok(self.http.post("/jmap/api", request).await?.expect(200)?["methodResponses"][0][1].take())
    }

    async fn upload(&self, file: &[u8]) -> Result<Value> {
        let path = format!("/jmap/upload/{}/", self.account);
        Ok(self.http.send("POST", &path, file).await?.expect(200)?["blobId"].take())
    }

    async fn download(&self, object: &Value) -> Result<Vec<u8>> {
        let blob = object["blobId"]
            .as_str()
            .with_context(|| format!("no blob: {object}"))?;
        let path = format!("/jmap/download/{}/{blob}/file", self.account);
        Ok(self.http.get(&path).await?.body.to_vec())
    }

    async fn import(&self, file: &[u8]) -> Result<Value> {
        let inbox = self
            .call("Mailbox/query", json!({"filter": {"role": "inbox"}}))
            .await?;
        let inbox = inbox["ids"][0].as_str().context("no inbox")?;
        let email = json!({"blobId": self.upload(file).await?, "mailboxIds": {inbox: true}});
        Ok(self.call("Email/import", json!({"emails": {"a": email}})).await?["created"]["a"].take())
    }
}

#[tokio::test]
async fn text_finds_the_words_of_a_pdf_file_without_a_cross_reference_table() -> Result<()> {
    const FILE: &[u8] = b"Subject: Scan\r\nContent-Type: application/pdf\r\n\r\n%PDF-1.4\r\n\
        1 0 obj<</Type/Page/Contents 2 0 R>>endobj\r\n\
        2 0 obj<<>>stream\r\nBT /F 9 Tf [(Over) 20 (due) -300 (invoice)] TJ ET\r\nendstream\r\n";
    let node = Node::new(&[]).await?;
    let alice = Session::new(&node).await?;
    let id = alice.import(FILE).await?["id"].take();

    for (filter, expected) in [
        (json!({"text": "scan \"overdue invoice\""}), json!([id])),
        (json!({"text": "endstream"}), json!([])),
        (json!({"body": "overdue"}), json!([])),
    ] {
        let found = alice.call("Email/query", json!({"filter": filter})).await?;
        assert_eq!(found["ids"], expected, "{filter}");
    }
    node.stop().await
}

#[tokio::test]
async fn irregular_text_is_shown_and_found() -> Result<()> {
    const FILE: &[u8] = b"\xef\xbb\xbfFrom: M\xfcller, J\xfcrgen <j@shop.example>\n\
        Subject: =?cp932?Q?=90=BF=8B?= =?cp932?Q?=81=8F=91?=\nContent-Type: multipart/mixed; boundary=b\n\n\
        --b\nContent-Type: text; charset=MS949\nContent-Transfer-Encoding: 8-bit\n\n\xc3\xbb\xb1\xb8\xbc\xad\n\
        --b\nContent-Type: ; name=scan(1).pdf\nContent-Transfer-Encoding: x-uuencode\n\n\
        begin 644 a\n%2&5L;&\\`\n`\nend\n--b--\n";
    let node = Node::new(&[]).await?;
    let alice = Session::new(&node).await?;
    let id = alice.import(FILE).await?["id"].take();
    let blob = alice.upload(FILE).await?;

    let stored = alice.call("Email/get", json!({"ids": [id]})).await?;
    let parsed = alice.call("Email/parse", json!({"blobIds": [blob]})).await?;
    for email in [&stored["list"][0], &parsed["parsed"][blob.as_str().unwrap()]] {
        assert_eq!(
            email["from"],
            json!([{"name": "Müller, Jürgen", "email": "j@shop.example"}])
        );
        assert_eq!([&email["subject"], &email["preview"]], ["請求書", "청구서"]);
        assert_eq!(email["attachments"][0]["name"], "scan(1).pdf");
        assert_eq!(alice.download(&email["attachments"][0]).await?, b"Hello");
    }

    let filter = json!({"from": "müller", "subject": "請求書", "body": "청구서"});
    assert_eq!(
        alice.call("Email/query", json!({"filter": filter})).await?["ids"],
        json!([id])
    );
    node.stop().await
}

#[tokio::test]
async fn an_import_repairs_line_ends_but_no_binary_content() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Session::new(&node).await?;

    let email = alice.import(b"A: b\r\nC: d\n\none\rtwo\r\r\n").await?;
    assert_eq!(
        alice.download(&email).await?,
        b"A: b\r\nC: d\r\n\r\none\r\ntwo\r\n"
    );

    let binary = b"Content-Type: image/png\r\nContent-Transfer-Encoding: binary\r\n\r\n\r\n\x1a\n\r";
    assert_eq!(alice.download(&alice.import(binary).await?).await?, binary);
    node.stop().await
}

#[tokio::test]
async fn an_author_without_quotes_can_send() -> Result<()> {
    let node = Node::new(&[]).await?;
    let alice = Session::new(&node).await?;
    let email = alice
        .import(b"From: Doe, Alice <alice@example.org>\nTo: bob@example.org\n\nHello\n")
        .await?;
    let identities = alice.call("Identity/get", json!({})).await?;

    let submission = json!({"emailId": email["id"], "identityId": identities["list"][0]["id"]});
    let sent = alice
        .call("EmailSubmission/set", json!({"create": {"a": submission}}))
        .await?;
    assert!(sent["created"]["a"].is_object(), "{sent}");
    let received = String::from_utf8(node.mail("bob", 1).await?.remove(0))?;
    assert!(
        received.contains("From: \"Doe, Alice\" <alice@example.org>\r\n"),
        "{received}"
    );
    node.stop().await
}

#[tokio::test]
async fn calls_keep_to_the_letter_of_the_standard() -> Result<()> {
    let node = Node::new(&["webhooks.allowed_networks=127.0.0.1"]).await?;
    let alice = Session::new(&node).await?;

    for arguments in [json!({}), json!({"emails": null})] {
        assert_eq!(
            alice.call("Email/import", arguments).await?["type"],
            "invalidArguments"
        );
    }

    let changes = async |set: Value| {
        let mut set = alice.call("Mailbox/set", set).await?;
        alice
            .call("Mailbox/changes", json!({"sinceState": set["oldState"].take()}))
            .await
    };
    let created = changes(json!({"create": {"a": {"name": "Projects"}}})).await?;
    assert_eq!(created.get("updatedProperties"), Some(&Value::Null), "{created}");
    let destroyed = changes(json!({"destroy": created["created"]})).await?;
    assert_eq!(destroyed["destroyed"], created["created"]);
    assert_eq!(destroyed.get("updatedProperties"), Some(&Value::Null));

    let subscription = json!({"deviceClientId": "phone", "url": node.web()?.origin()});
    let refused = call(
        &alice.http,
        "PushSubscription/set",
        json!({"create": {"a": subscription}}),
    )
    .await?;
    assert_eq!(refused["notCreated"]["a"]["properties"], json!(["url"]));
    node.stop().await
}
