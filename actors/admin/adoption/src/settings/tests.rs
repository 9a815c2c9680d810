use super::*;
use crate::Rehearsal;

struct Unprivileged;

impl Machine for Unprivileged {
    fn first_configuration(&self) -> String {
        "[server]\nhostname = \"mail.example.org\"\n".to_owned()
    }
    fn can_server_read(&self, _: &Path) -> bool {
        false
    }
    fn server_user(&self) -> Option<(u32, u32)> {
        None
    }
    fn start_server(&self) -> anyhow::Result<()> {
        anyhow::bail!("no server")
    }
    fn rehearse(&self, _: config::Config) -> anyhow::Result<Rehearsal> {
        anyhow::bail!("no server")
    }
    fn say(&self, _: &str) {}
    fn progress(&self, _: u64, _: Option<u64>) {}
}

fn take(path: &Path, plan: &mut Plan, journal: &mut Journal) -> String {
    let mut file = ConfigFile::open(path, &Unprivileged).unwrap();
    file.take(plan, journal);
    file.save(&Server::at(path.parent().unwrap())).unwrap();
    fs::read_to_string(path).unwrap()
}

fn plan_with_route(domain: &str, size: &str) -> Plan {
    let mut plan = Plan::default();
    let item = plan.kept("size", "");
    plan.set(item, &["smtp", "max_message_size"], size);
    let item = plan.kept("route", "");
    plan.set(item, &["routes", domain, "host"], "smtp.example.net");
    plan.set(item, &["routes", domain, "user"], "us");
    plan.set(
        item,
        &["routes", domain, "password"],
        SettingValue::Secret("hunter2".into()),
    );
    plan
}

#[test]
fn the_file_keeps_its_comments_and_gives_up_the_old_ports() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("angarium.toml");
    let before = "# Mine.\n[server]\nhostname = \"mail.example.org\" # too\n[listeners.mx]\nprotocol = \"smtp\"\nbind = \"0.0.0.0:25\"\n";
    fs::write(&path, before).unwrap();
    let mut plan = plan_with_route("a.example", "70MiB");
    let addresses = vec!["127.0.0.1:25".parse().unwrap()];
    Listener {
        protocol: "smtp",
        addresses,
        tls: "none",
        plaintext_auth: "never",
        scanners: Vec::new(),
    }
    .plan(&mut plan, "port".into());
    let mut journal = Journal::default();

    let text = take(&path, &mut plan, &mut journal);

    assert!(
        text.starts_with("# Mine.\n[server]\nhostname = \"mail.example.org\" # too\n"),
        "{text}"
    );
    assert!(!text.contains("hunter2"));
    assert_eq!(
        fs::read_to_string(path.with_extension("before-adopt")).unwrap(),
        before
    );
    let config = config::parse(&[Source::file("a", text)], Profile::Production).unwrap();
    assert_eq!(Vec::from_iter(config.listeners.keys()), [PREVIEW]);

    let mut file = ConfigFile::open(&path, &Unprivileged).unwrap();
    file.open_listeners(&journal);
    let config = config::parse(
        &[Source::file("a", file.document.to_string())],
        Profile::Production,
    )
    .unwrap();
    assert_eq!(
        Vec::from_iter(
            config
                .listeners
                .iter()
                .map(|(name, it)| (name.as_str(), it.enabled))
        ),
        [("mx", true)]
    );
}

#[test]
fn a_repetition_follows_the_old_site_and_keeps_what_was_mended_here() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("angarium.toml");
    let mut journal = Journal::default();
    let text = take(&path, &mut plan_with_route("a.example", "70MiB"), &mut journal);
    fs::write(&path, text.replace("70MiB", "80MiB")).unwrap();

    let text = take(&path, &mut plan_with_route("b.example", "70MiB"), &mut journal);

    assert!(
        text.contains("80MiB") && text.contains("b.example") && !text.contains("a.example"),
        "{text}"
    );
}

#[test]
fn a_refused_setting_costs_only_its_item() {
    let directory = tempfile::tempdir().unwrap();
    let mut plan = plan_with_route("a.example", "1B");

    let text = take(
        &directory.path().join("angarium.toml"),
        &mut plan,
        &mut Journal::default(),
    );

    assert_eq!(plan.waivers(), "--waive size");
    assert!(
        text.contains("a.example") && !text.contains("max_message_size"),
        "{text}"
    );
}
