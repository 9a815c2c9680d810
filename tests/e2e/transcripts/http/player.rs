//! Takes the steps of a transcript, one after the other.

use std::{
    collections::BTreeMap,
    mem::take,
    time::{Duration, Instant, UNIX_EPOCH},
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use testkit::{DEADLINE, Http, HttpStream, pause};
use tokio::task::JoinSet;

use super::{
    check::{check, json},
    response::Response,
    server::Server,
    steps::{Step, first_word},
    text::{Values, Variables, bind, plain, shown, to_bytes},
    wbxml,
};

pub(super) struct Player<'t> {
    server: Server,
    variables: Variables,
    /// The `@define` of each name.
    procedures: BTreeMap<&'t str, &'t Step>,
    /// The latest response, and the place of its request.
    response: Response,
    requested_at: &'t str,
    /// Requests of `@begin`.
    begun: JoinSet<Result<Response>>,
    events: Option<HttpStream>,
    /// Those of the session of JMAP, once a call has needed them.
    capabilities: Vec<String>,
}

/// A request of HTTP that is ready to be sent.
struct Request {
    client: Http,
    method: String,
    path: String,
    body: Vec<u8>,
}

impl Request {
    async fn send(self) -> Result<Response> {
        Response::of_http(self.client.send(&self.method, &self.path, self.body).await?)
    }
}

impl<'t> Player<'t> {
    pub(super) fn new(server: Server) -> Self {
        let mut variables = Variables::default();
        let home = server.program.home.path().display().to_string();
        variables.values.insert("directory".to_owned(), home);

        Self {
            server,
            variables,
            procedures: BTreeMap::new(),
            response: Response::default(),
            requested_at: "",
            begun: JoinSet::new(),
            events: None,
            capabilities: Vec::new(),
        }
    }

    pub(super) async fn play(&mut self, steps: &'t [Step]) -> Result<()> {
        self.block(steps, &Values::new()).await
    }

    pub(super) async fn finish(mut self) -> Result<()> {
        self.forget_response()?;
        ensure!(self.begun.is_empty(), "a request of @begin has no answer: line");

        let checked = self.server.admin("check store").await?;
        ensure!(!checked.is_unexpected, "check store: {}", checked.summary());

        self.events = None;
        self.server.stop().await
    }

    async fn block(&mut self, steps: &'t [Step], arguments: &Values) -> Result<()> {
        for step in steps {
            let taken = Box::pin(self.step(step, arguments)).await;
            taken.with_context(|| step.place.clone())?;
        }
        Ok(())
    }

    async fn step(&mut self, step: &'t Step, arguments: &Values) -> Result<()> {
        let expand = |source| self.variables.expand(source, arguments);
        let (name, rest) = first_word(&step.rest);

        match &*step.word {
            "S:" => {
                let captured = check(&expand(&step.rest)?, &mut self.response, &self.variables)?;
                self.variables.values.extend(captured);
            }
            "@let" => {
                let variable = [(expand(name)?, expand(rest)?)];
                self.variables.values.extend(variable);
            }
            "@template" => {
                let (parameters, text) = rest.split_once(":= ").context("no :=")?;
                let template = (parameters.to_owned(), text.to_owned());
                self.variables.templates.insert(name.to_owned(), template);
            }
            "@define" => {
                self.procedures.insert(name, step);
            }
            "@for" => {
                for word in expand(rest)?.split_whitespace() {
                    let mut arguments = arguments.clone();
                    arguments.insert(name.to_owned(), word.to_owned());
                    let played = self.block(&step.block, &arguments).await;
                    played.with_context(|| format!("with {}", shown(word)))?;
                }
            }
            "@until" => self.until(&step.block, arguments).await?,
            "@begin" => {
                let request = self.http_request(&step.block[0], arguments).await?;
                self.begun.spawn(request.send());
            }
            "@set" => self.server.program.home.set(&[&step.rest]),
            "@data" => self.server.program.home.use_data(name),
            "@same-day" => stay_within_a_day().await?,
            "@stop" => self.server.stop().await?,
            "@kill" => self.server.kill().await?,
            word if word.ends_with(':') => {
                self.forget_response()?;
                self.response = self.request(step, arguments).await?;
                self.requested_at = &step.place;
            }
            word => {
                let procedure = word.strip_prefix('@').and_then(|name| self.procedures.get(name));
                let procedure = *procedure.with_context(|| format!("no procedure {word}"))?;
                let given = self.variables.expand_list(&step.rest, arguments)?;
                let (_, parameters) = first_word(&procedure.rest);
                self.block(&procedure.block, &bind(parameters, given)?).await?;
            }
        }
        Ok(())
    }

    /// Repeats a step until the checks after it hold.
    async fn until(&mut self, steps: &'t [Step], arguments: &Values) -> Result<()> {
        self.forget_response()?;

        let start = Instant::now();
        loop {
            match self.block(steps, arguments).await {
                // The longer it takes, the less often the server is asked.
                Err(_) if start.elapsed() < DEADLINE => pause(start.elapsed() / 2).await,
                last => return last,
            }
            self.response = Response::default();
        }
    }

    /// A request must succeed unless an `S` line has named its status.
    fn forget_response(&mut self) -> Result<()> {
        let response = take(&mut self.response);
        ensure!(
            !response.is_unexpected,
            "the request at {}:\n  expected: success\n  actual:   {}",
            self.requested_at,
            shown(&response.summary())
        );
        Ok(())
    }

    async fn request(&mut self, step: &Step, arguments: &Values) -> Result<Response> {
        if matches!(&*step.word, "http:" | "eas:") {
            let response = self.http_request(step, arguments).await?.send().await?;
            self.keep_sync_keys(&response)?;
            return Ok(response);
        }

        let line = plain(&self.variables.expand(&step.rest, arguments)?);
        let body = plain(&self.variables.expand(&step.body, arguments)?);
        match &*step.word {
            "jmap:" => self.call(&line).await,
            "events:" => {
                let request = self.http_request(step, arguments).await?;
                let stream = request.client.open(&request.method, &request.path, "").await?;
                Response::of_http(self.events.insert(stream).head.clone())
            }
            "event:" => self.event().await,
            "answer:" => {
                let response = self.begun.join_next().await.context("no request has begun")???;
                self.keep_sync_keys(&response)?;
                Ok(response)
            }
            "imap:" => {
                let literal = to_bytes(body.strip_suffix("\r\n").unwrap_or_default());
                self.server.imap(self.variables.get("me")?, &line, &literal).await
            }
            "smtp:" => self.server.smtp(&line, &body).await,
            "sent:" => Ok(self.server.sent()),
            "admin:" => self.server.admin(&line).await,
            "program:" => self.server.command(&line, &body).await,
            word => bail!("an unknown request {word}"),
        }
    }

    /// A client with the present login, and with these header fields unless their value is empty.
    async fn client(&mut self, mut fields: Values) -> Result<Http> {
        let login = self.variables.get("login")?.to_owned();
        fields.entry("authorization".to_owned()).or_insert(login);

        let mut client = self.server.running().await?.web()?;
        for (name, value) in fields.iter().filter(|(_, value)| !value.is_empty()) {
            client = client.header(name, value);
        }
        Ok(client)
    }

    async fn http_request(&mut self, step: &Step, arguments: &Values) -> Result<Request> {
        let expand = |source| self.variables.expand(source, arguments);
        let line = expand(&step.rest)?;

        let mut fields = Values::new();
        let (method, path, body) = if step.word == "eas:" {
            let (command, body) = if line.starts_with('<') {
                wbxml::encode(&plain(&line))?
            } else {
                (line, Vec::new())
            };
            for (name, value) in [
                ("content-type", "application/vnd.ms-sync.wbxml"),
                ("ms-asprotocolversion", "${version-${device}}"),
                ("x-ms-policykey", "${policy-${device}}"),
            ] {
                fields.insert(name.to_owned(), expand(value)?);
            }
            let query = expand("User=${me}&DeviceId=${device}&DeviceType=Test")?;
            (
                "POST".to_owned(),
                format!("/Microsoft-Server-ActiveSync?Cmd={command}&{query}"),
                body,
            )
        } else {
            let (method, rest) = first_word(&line);
            let (path, body) = first_word(rest);
            (
                method.to_owned(),
                plain(path),
                to_bytes(&(body.to_owned() + &expand(&step.body)?)),
            )
        };

        for field in &step.fields {
            let field = plain(&expand(field)?);
            if !field.is_empty() {
                let (name, value) = field.split_once(':').context("a field without a name")?;
                fields.insert(name.to_ascii_lowercase(), value.trim().to_owned());
            }
        }
        Ok(Request {
            client: self.client(fields).await?,
            method,
            path,
            body,
        })
    }

    /// Remembers the sync keys of an answer of ActiveSync, as a phone does.
    fn keep_sync_keys(&mut self, response: &Response) -> Result<()> {
        let mut keys = Vec::new();
        for key in response.tree.select("/SyncKey")? {
            keys.push(format!("folders {key}"));
        }
        keys.extend(
            response
                .tree
                .select("/Collections/Collection[Status=1](CollectionId,SyncKey)")?,
        );

        for (folder, key) in keys.iter().map(|pair| first_word(pair)) {
            let name = format!("key-{}-{folder}", self.variables.get("device")?);
            self.variables.values.insert(name, key.to_owned());
        }
        Ok(())
    }

    /// Calls a method of JMAP, with all capabilities, for the present account unless the call names one.
    async fn call(&mut self, line: &str) -> Result<Response> {
        let client = self.client(Values::new()).await?;
        if self.capabilities.is_empty() {
            let session = client.get("/jmap/session").await?.expect(200)?;
            let capabilities = session["capabilities"].as_object().context("no capabilities")?;
            self.capabilities = capabilities.keys().cloned().collect();
        }

        let (method, arguments) = first_word(line);
        let mut arguments = if arguments.is_empty() {
            json!({})
        } else {
            json(arguments)?
        };
        if arguments.get("accountId").is_none() {
            arguments["accountId"] = self.variables.get("account")?.into();
        }

        let request = json!({"using": self.capabilities, "methodCalls": [[method, arguments, "0"]]});
        Response::of_jmap(&client.post("/jmap/api", request).await?)
    }

    /// The next event of the event source: its name is the status, and its other lines are header fields.
    async fn event(&mut self) -> Result<Response> {
        let stream = self.events.as_mut().context("no event source is open")?;

        let mut fields = Values::new();
        while let Some(line) = stream.line().await? {
            if let Some((name, value)) = line.split_once(": ") {
                fields.insert(name.to_owned(), value.to_owned());
            } else if let Some(data) = fields.get("data") {
                let name = fields.get("event").context("an event without a name")?;
                let mut response = Response::of_json(name, true, &json(data)?);
                response.fields = fields.into_iter().collect();
                return Ok(response);
            }
        }
        Ok(Response::of_json("end", false, &Value::Null))
    }
}

/// Lets midnight UTC pass if it is near, because daily counts begin again then.
async fn stay_within_a_day() -> Result<()> {
    const DAY_SECONDS: u64 = 24 * 60 * 60;

    let left = Duration::from_secs(DAY_SECONDS - UNIX_EPOCH.elapsed()?.as_secs() % DAY_SECONDS);
    if left < DEADLINE * 2 {
        pause(left).await;
    }
    Ok(())
}
