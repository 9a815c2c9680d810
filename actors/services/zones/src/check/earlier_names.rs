//! The check of MX records that still have an earlier host name of the server.

use directory::{dns::DnsState, host_names::HostNames};

use super::{CheckResult, CheckedRecord, DomainTest, Purpose, Verdict};

impl DomainTest<'_> {
    /// Softens the verdict if the MX record of a new host name is missing: no mail is lost while the MX records name an earlier host name
    /// that still answers.
    pub(super) async fn allow_for_earlier_names(&self, row: &mut CheckedRecord, names: &HostNames) {
        let lacks_mx = row.purpose == Purpose::Incoming && row.record.state_code == DnsState::Different;
        if !lacks_mx || names.earlier.is_empty() {
            return;
        }

        let Ok(published) = self.dns.mx(self.name()).await else {
            return;
        };
        let is_earlier = |host: &str| names.earlier.iter().any(|name| name.as_str() == host);
        let Some(first) = published.records.first() else {
            return;
        };
        if !published.records.iter().all(|mx| is_earlier(&mx.host)) {
            return;
        }

        let mut servers = self.mail_servers().await;
        servers.retain(|server| is_earlier(server.host.as_str()));
        if Verdict::worst(servers.iter().map(|server| server.answers.clone())).result == CheckResult::Fails {
            return;
        }

        let next_step = match names.new_target("MX", &row.record.value) {
            Some(new) => {
                format!("change the MX record once {new} has its address record and its certificate")
            }
            None => "add this MX record beside the old one".to_owned(),
        };
        row.result = CheckResult::NotChecked;
        row.reason = format!(
            "mail still goes to the earlier host name {}; {next_step}",
            first.host
        );
    }
}
