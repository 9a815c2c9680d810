//! The part of `today` about TLS certificates: their dates and orders, and whether clients accept those that they get.

use acme::{CertificateRow, ServedCertificate, ServedFault};
use connection::tls::ChainFault;
use operation_schema::{Problem, text::duration, words::quoted};
use runtime::admin::AdminContext;

use super::{AttentionKind, DailyReport, counted};

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let rows = acme::certificates(context).await?;
    let faulty = acme::faulty_served_certificates(context).await?;
    add_dates_and_orders(report, &rows);
    add_refused_by_clients(report, &rows, &faulty);

    if let Some(reason) = context.service::<acme::Renewals>()?.file_refusal() {
        let problem = AttentionKind::Certificate.problem(
            "The changed certificate files are not in use".to_owned(),
            &format!(
                "Reason: {reason}. The old certificates stay in use, but after a restart only the changed files are available."
            ),
            "reload --plan",
        );
        report.found.add(problem.about("changed-files").shown_by("today"));
    }

    let (result, now) = (summarise(&rows, &faulty), report.at.0);
    report.check("Certificates", result, Some(now), &[AttentionKind::Certificate]);
    Ok(())
}

fn add_dates_and_orders(report: &mut DailyReport, rows: &[CertificateRow]) {
    let now = report.at.0;
    for row in rows {
        let state = match (row.state, row.expires) {
            ("expiring", Some(expires)) => format!("expires in {}", duration(expires.0.since(now))),
            ("expired", _) => "has expired".to_owned(),
            ("not yet valid", _) => "is not valid yet".to_owned(),
            ("failed", _) => "could not be ordered".to_owned(),
            ("not in DNS", _) if row.error.is_some() => "cannot be ordered".to_owned(),
            _ => continue,
        };
        let (why, command) = match row.source {
            _ if row.state == "not yet valid" => (
                "Either the clock of this machine is behind, or clients refuse the certificate.",
                "certificate list".to_owned(),
            ),
            "acme" | "acme-rsa" => (
                row.error
                    .as_deref()
                    .unwrap_or("The certificate has not been renewed yet."),
                format!("certificate renew {}", quoted(&row.name)),
            ),
            _ => (
                "Replace its file, and reload the configuration.",
                "reload".to_owned(),
            ),
        };
        let (what, object) = match row.source {
            "acme-rsa" | "self-signed-rsa" => ("RSA certificate", format!("{} (RSA)", row.name)),
            _ => ("certificate", row.name.clone()),
        };
        let problem =
            AttentionKind::Certificate.problem(format!("The {what} of {} {state}", row.name), why, &command);
        let problem = problem
            .about(&object)
            .caused_by(row.state)
            .shown_by("certificate list");
        report
            .found
            .add(problem.error_if(matches!(row.state, "expired" | "not yet valid")));
    }
}

/// Reports a problem for each served certificate that TLS clients reject. Three cases may be intended, and are not reported as problems:
/// a self-signed certificate, a private CA, and any fault that only clients without SNI see.
fn add_refused_by_clients(report: &mut DailyReport, rows: &[CertificateRow], faulty: &[ServedCertificate]) {
    for served in faulty.iter().filter(|served| served.is_asked_for) {
        let is_ordered = rows
            .iter()
            .any(|row| row.source == "acme" && row.name == served.name);
        let (cause, is_error) = match served.fault {
            ServedFault::Chain(ChainFault::SelfSigned | ChainFault::UnknownIssuer(_)) => continue,
            // `add_dates_and_orders` reports certificates that have expired or are not valid yet.
            ServedFault::Outdated => continue,
            // A new host name has no ACME certificate yet. If the order fails, `add_dates_and_orders` reports that.
            ServedFault::OtherName if is_ordered => continue,
            ServedFault::OtherName => ("other name", false),
            ServedFault::ExpiringIssuer(_) => ("expiring issuer", false),
            ServedFault::Chain(ChainFault::NotForServers) => ("not for servers", true),
            ServedFault::Chain(ChainFault::OutdatedIssuer(_)) => ("outdated issuer", true),
        };

        let (advice, command) = if is_ordered {
            (
                "Order it again.",
                format!("certificate renew {}", quoted(&served.name)),
            )
        } else {
            (
                "Replace its file, and reload the configuration.",
                "reload".to_owned(),
            )
        };
        let why = format!("Clients that verify certificates refuse such a certificate. {advice}");
        let problem = AttentionKind::Certificate.problem(format!("The {}", describe(served)), &why, &command);
        let problem = problem.about(&served.name).caused_by(cause).shown_by("today");
        report.found.add(problem.error_if(is_error));
    }
}

/// The result of the check. It calls certificates valid only if clients accept all those that they get for the server's own names.
fn summarise(rows: &[CertificateRow], faulty: &[ServedCertificate]) -> String {
    let is_self_signed = |row: &CertificateRow| {
        row.state == "self-signed" || matches!(row.source, "self-signed" | "self-signed-rsa")
    };
    let valid = rows
        .iter()
        .filter(|row| matches!(row.state, "valid" | "expiring") && !is_self_signed(row))
        .count();

    // An unknown issuer may be a private authority, so any other fault is named first.
    let worst = faulty
        .iter()
        .min_by_key(|served| matches!(served.fault, ServedFault::Chain(ChainFault::UnknownIssuer(_))));
    match (valid, worst) {
        (0, _) if rows.is_empty() => "there are none".to_owned(),
        (0, _) if rows.iter().all(is_self_signed) => "only self-signed, so mail programs warn".to_owned(),
        (0, _) => "none is valid".to_owned(),
        (_, Some(served)) => format!("the {}", describe(served)),
        (_, None) => counted(valid, "is valid", "are valid"),
    }
}

/// Describes a faulty certificate. The caller puts "The" or "the" before the text.
fn describe(served: &ServedCertificate) -> String {
    let name = &served.name;
    let subject = if served.is_asked_for {
        format!("certificate that is served for {name}")
    } else {
        "certificate for clients that ask for no name".to_owned()
    };

    let fault = match &served.fault {
        ServedFault::OtherName if served.is_asked_for => "lacks that name".to_owned(),
        ServedFault::OtherName => format!("lacks the name {name}"),
        ServedFault::Outdated => "has expired or is not valid yet".to_owned(),
        ServedFault::ExpiringIssuer(issuer) => format!("has an issuer that expires soon ({issuer})"),
        ServedFault::Chain(ChainFault::SelfSigned) => "is self-signed, so mail programs warn".to_owned(),
        ServedFault::Chain(ChainFault::NotForServers) => {
            "is not for servers: its extended key usage lacks serverAuth".to_owned()
        }
        ServedFault::Chain(ChainFault::OutdatedIssuer(issuer)) => {
            format!("has an issuer that has expired or is not valid yet ({issuer})")
        }
        ServedFault::Chain(ChainFault::UnknownIssuer(issuer)) => {
            format!("has an incomplete chain, or an authority that browsers do not know ({issuer})")
        }
    };
    format!("{subject} {fault}")
}
