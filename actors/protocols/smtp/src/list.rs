//! Refuses a post during the SMTP session if its mailing list would refuse it later, so that no bounce is needed.

use directory::lists::{KnownList, ListPost, PostVerdict};
use message::{
    EmailAddress,
    list::{ListMailKind, PostHeader},
};
use smtp::{SmtpReply, reply::table};
use store::{command::Spooled, record::spool::Route};

use super::SmtpSession;

impl SmtpSession {
    /// The mailing list to which mail for this recipient is a post, if any. The list may belong to another tenant.
    pub(super) fn find_addressed_list(&self, address: &EmailAddress, route: &Route) -> Option<KnownList> {
        let is_post = matches!(route, Route::List | Route::Tenant(_))
            && ListMailKind::of(address) == ListMailKind::Post;
        if !is_post {
            return None;
        }
        self.directory().list(address)
    }

    /// Refuses the message if every recipient is a mailing list that refuses it. SMTP has only one reply for all recipients.
    pub(super) async fn check_list_post(&self, spooled: &Spooled, header: &[u8]) -> Result<(), SmtpReply> {
        let directory = self.directory();
        let mut outcome = Ok(());
        for to in &spooled.recipients {
            let Some(list) = self.find_addressed_list(&to.address, &to.route) else {
                return Ok(());
            };
            let post = ListPost {
                header: PostHeader(header),
                sender: &spooled.reverse_path,
                login: spooled.arrival.login,
                screening: &spooled.screening,
            };
            match list
                .judge(&self.parts.node, &directory, post)
                .await
                .or(Err(table::LOCAL_ERROR))?
            {
                PostVerdict::Refuse(status, reason) => {
                    outcome = Err(SmtpReply::new(&format!("550 {status}"), reason))
                }
                PostVerdict::Distribute | PostVerdict::Hold(_) => return Ok(()),
            }
        }
        outcome
    }
}
