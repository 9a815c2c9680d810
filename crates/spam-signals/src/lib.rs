//! The built-in signs of spam, without I/O (docs/operate/spam.md). `signal` has the table of all, with their points.
//!
//! An [`Examiner`] reads a message as it arrives, and gives a [`Letter`]. Its signals are found by `client`, `header`, `text`, `links`
//! and `files`, and kept in a [`Report`], which travels with the message as a header field.
//!
//! [`Category`] sorts the mail that is not spam.

mod category;
mod client;
mod domains;
mod file;
mod files;
mod header;
mod letter;
mod links;
mod phrases;
mod preview;
mod report;
mod signal;
mod text;

pub use self::{
    category::{Category, Relation},
    client::{Arrival, ReverseName, is_public},
    domains::{is_free_mail, is_same_site, label as site_label, looks_like},
    file::{letter_of_file, report_of_file},
    letter::{Examiner, Letter, Mailbox},
    preview::Preview,
    report::{Points, Reason, Report},
    signal::Signal,
};

impl Letter {
    /// Examines the message and how it has arrived, and returns the spam signals that were found.
    #[must_use]
    pub fn report(&self, arrival: &Arrival) -> Report {
        let mut report = Report {
            is_author_proven: arrival.proves(self.author_domain()),
            is_newsletter: self.is_newsletter(),
            ..Report::default()
        };

        client::examine(self, arrival, &mut report);
        header::examine(self, arrival, &mut report);
        files::examine(self, &mut report);
        // A bounce quotes what it returns, and has few words of its own.
        if !self.is_report {
            text::examine(self, &mut report);
            links::examine(self, arrival, &mut report);
        }
        report
    }
}

#[cfg(test)]
mod tests;
