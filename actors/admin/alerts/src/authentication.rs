//! The part of `today` about servers that refuse mail for its SPF, DKIM or DMARC, or for the reverse name of its address.
//!
//! Each of our domains and addresses has one problem, however many sites refuse its mail.

use std::{cmp::Reverse, collections::BTreeMap};

use directory::Directory;
use message::DomainName;
use operation_schema::Problem;
use queue::remote::authentication::{AuthenticationRefusal, current_refusals};
use runtime::admin::AdminContext;

use crate::{Attention, AttentionKind, DailyReport, counted};

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let now = report.at.0;
    let mut refusals = context
        .read(move |store| current_refusals(&store.snapshot(), now))
        .await?;

    // Leave out the refusals of mail from deleted domains, because no later delivery will ever clear them.
    let directory = context.service::<Directory>()?.snapshot();
    refusals.retain(|refusal| {
        refusal.is_about_address()
            || DomainName::parse(refusal.subject.as_bytes()).is_ok_and(|domain| directory.sends_for(&domain))
    });

    // The first refusal of each subject is quoted, so a small site's refusal must not hide a large provider's.
    refusals.sort_by_key(|refusal| Reverse((refusal.is_of_large_provider(), refusal.at)));
    let mut by_subject = BTreeMap::<_, Vec<_>>::new();
    for refusal in &refusals {
        by_subject.entry(&refusal.subject).or_default().push(refusal);
    }

    for of_subject in by_subject.values() {
        if let Some((first, others)) = of_subject.split_first() {
            report.found.add(problem(first, others));
        }
    }
    Ok(())
}

fn problem(first: &AuthenticationRefusal, others: &[&AuthenticationRefusal]) -> Attention {
    let AuthenticationRefusal { site, subject, .. } = first;

    let mut other_sites = Vec::from_iter(others.iter().map(|other| &other.site));
    other_sites.retain(|other| *other != site);
    other_sites.sort_unstable();
    other_sites.dedup();
    let who = match other_sites.len() {
        0 => format!("{site} refuses"),
        count => format!(
            "{site} and {} refuse",
            counted(count, "other site", "other sites")
        ),
    };
    let what = format!("{who} mail from {subject}, because {}", first.fault());

    // Receivers of alerts get only the beginning of this text, so the record comes first.
    let why = format!(
        "{} Refused at {}: {}",
        first.advice(),
        first.at.rfc3339(),
        first.reply
    );
    let command = if first.is_about_address() {
        "check routine".to_owned()
    } else {
        format!("domain check {subject}")
    };

    AttentionKind::Authentication
        .problem(what, &why, &command)
        .about(subject)
        .shown_by("today")
        .error_if(first.is_of_large_provider())
}
