//! Imports files. For `import` the client reads them, and for `mailbox import mbox` and `maildir` a thread of the server.

mod stream;

use std::{collections::BTreeMap, path::PathBuf, thread};

use calendar_api::{FileToImport, ImportReport, import_file};
use contact_csv::DateOrder;
use import_files::{Entry, ItemFile, ItemFormat};
use message::EmailAddress;
use operation_schema::{Exit, Problem, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::stream::{Frame, Receiver};
pub use self::stream::{InputWriter, send_files};
use crate::{
    import::{self, Importer, LabelsAs},
    report::TransferReport,
};

/// Import mail, calendars and contacts from files, folders and archives; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct Import {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// mbox, Maildir, .eml, .pst, .ics, .vcf or CSV, or folders and archives of them; this command reads them, not the server
    #[schemars(extend("format" = FILE))]
    paths: Vec<String>,
    /// The mailbox for a file, or the parent of the mailboxes of a folder or an archive
    into: Option<String>,
    /// Whether 01/02/1990 in CSV begins with the day or the month, if the file does not show that
    dates: Option<Dates>,
    /// Keep Gmail's labels as labels; without this, each becomes a folder with copies of its messages
    #[serde(default)]
    labels: bool,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Dates {
    DayFirst,
    MonthFirst,
}

/// The result of an import of files.
#[derive(Serialize, JsonSchema)]
pub struct FilesReport {
    /// What the files have, such as `messages: 20`.
    recognised: Vec<String>,
    #[serde(flatten)]
    mail: TransferReport,
    /// Missing if no file has events, tasks or contacts.
    #[serde(skip_serializing_if = "Option::is_none")]
    calendars_and_contacts: Option<ImportReport>,
}

impl Operation for Import {
    const SPEC: Spec = Spec::permanent("import", "the user must delete the messages and items");
    type Answer = Changed<FilesReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let frames = Receiver::new(call.input()?);
        let source = match &self.paths[..] {
            [only] => only.clone(),
            _ => "several files".to_owned(),
        };
        let mut items = Items {
            context: context.clone(),
            call: call.clone(),
            address: (*self.address).clone(),
            dates: self.dates,
            report: ImportReport::default(),
        };

        let is_placed = self.into.is_some();
        let labels = LabelsAs::chosen(context, self.labels).await?;
        let work = async move |importer: &mut Importer| {
            importer.is_placed = is_placed;
            importer.treat_labels_as(labels)?;
            let recognised = receive(frames, importer, Some(&mut items)).await?;
            Ok((recognised, items.report))
        };
        let Changed { receipt, answer } =
            import::run_or_plan(context, call, &self.address, source, work).await?;

        let answer = answer.map(|(mail, (recognised, items))| FilesReport {
            recognised: Vec::from_iter(recognised.iter().map(|(kind, count)| format!("{kind}: {count}"))),
            mail,
            calendars_and_contacts: Some(items).filter(|items| !items.is_empty()),
        });
        Ok(Changed { receipt, answer })
    }

    fn exit(changed: &Self::Answer) -> Exit {
        let has_failures = |report: &FilesReport| {
            let items = report.calendars_and_contacts.as_ref();
            report.mail.has_failures() || items.is_some_and(ImportReport::has_failures)
        };
        if changed.answer.as_ref().is_some_and(has_failures) {
            return Exit::FAILED;
        }
        Exit::DONE
    }
}

/// Import an mbox file, or a directory of them; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct ImportMbox {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The file or directory
    #[schemars(extend("format" = FILE))]
    path: String,
    /// The mailbox for a file (its name), or the parent of the mailboxes of a directory
    into: Option<String>,
    /// Keep Gmail's labels as labels; without this, each becomes a folder with copies of its messages
    #[serde(default)]
    labels: bool,
}

impl Operation for ImportMbox {
    const SPEC: Spec = import::spec("mailbox import mbox");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let labels = LabelsAs::chosen(context, self.labels).await?;
        read_in_server(context, call, &self.address, self.path, self.into, labels).await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

/// Import a Maildir with its folders; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct ImportMaildir {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The directory that has cur and new
    #[schemars(extend("format" = FILE))]
    directory: String,
}

impl Operation for ImportMaildir {
    const SPEC: Spec = import::spec("mailbox import maildir");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        read_in_server(
            context,
            call,
            &self.address,
            self.directory,
            None,
            LabelsAs::Folders,
        )
        .await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

async fn read_in_server(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    path: String,
    into: Option<String>,
    labels: LabelsAs,
) -> Result<Changed<TransferReport>, Problem> {
    let paths = [PathBuf::from(&path)];
    let work = async move |importer: &mut Importer| {
        importer.is_placed = into.is_some();
        importer.treat_labels_as(labels)?;
        let (writer, input) = InputWriter::channel();
        let read = move || send_files(&paths, into.as_deref(), writer);
        #[expect(
            clippy::disallowed_methods,
            reason = "the thread ends when the import stops reading, and its panic fails the import"
        )]
        thread::Builder::new().name("import".to_owned()).spawn(read)?;
        receive(Receiver::new(input), importer, None).await.map(drop)
    };
    import::run(context, call, address, path, work).await
}

/// How many entries of each kind the files have.
type Recognised = BTreeMap<&'static str, u64>;

const MESSAGES: &str = "messages";

/// Imports all entries of the stream. If `items` is `None`, only mail is imported, and no events or contacts.
async fn receive(
    mut frames: Receiver,
    importer: &mut Importer,
    mut items: Option<&mut Items>,
) -> Result<Recognised, Problem> {
    let mut recognised = Recognised::new();
    loop {
        match frames.next().await? {
            Frame::Entry(entry) => {
                if let Some(kind) = kind_of(&entry) {
                    *recognised.entry(kind).or_default() += 1;
                }
                add(entry, importer, items.as_deref_mut()).await?;
            }
            Frame::Labelled(mail, labels) => {
                *recognised.entry(MESSAGES).or_default() += 1;
                importer.add_labelled(mail, labels).await?;
            }
            Frame::NextPath => importer.begin_source(),
            Frame::Progress { done, total } => importer.progress("bytes", done, total)?,
            Frame::Failed(why) => return Err(Problem::failed(why)),
            Frame::End => return Ok(recognised),
        }
    }
}

const fn kind_of(entry: &Entry) -> Option<&'static str> {
    match entry {
        Entry::Mail(_) => Some(MESSAGES),
        Entry::Items(file) => Some(match file.format {
            ItemFormat::Calendar => "calendar files",
            ItemFormat::Cards => "vCard files",
            ItemFormat::Csv => "CSV files of contacts",
        }),
        Entry::Folder(_) | Entry::Omitted { .. } | Entry::Note(_) => None,
    }
}

async fn add(entry: Entry, importer: &mut Importer, items: Option<&mut Items>) -> Result<(), Problem> {
    match (entry, items) {
        (Entry::Folder(folder), _) => {
            importer.open(&folder).await?;
        }
        (Entry::Mail(mail), _) => importer.add_mail(mail).await?,
        (Entry::Items(file), Some(items)) => items.add(file, &mut importer.report).await,
        (Entry::Items(file), None) => importer
            .report
            .omit(file.place, "it is no mail; use angarium import"),
        (Entry::Omitted { what, why }, _) => importer.report.omit(what, why),
        (Entry::Note(note), _) => importer.report.note(note),
    }
    Ok(())
}

/// Passes files of events, tasks and contacts to their import.
struct Items {
    context: AdminContext,
    call: Call,
    address: EmailAddress,
    dates: Option<Dates>,
    report: ImportReport,
}

impl Items {
    /// Imports a file of events or contacts. A file that fails does not stop the import of the others.
    async fn add(&mut self, file: ItemFile, report: &mut TransferReport) {
        let place = file.place.clone();
        let file = FileToImport {
            place: file.place,
            collection: file.collection,
            data: file.data.into(),
            dates: self.dates.map(|dates| match dates {
                Dates::DayFirst => DateOrder::DayFirst,
                Dates::MonthFirst => DateOrder::MonthFirst,
            }),
        };
        if let Err(why) = import_file(&self.context, &self.call, &self.address, file, &mut self.report).await
        {
            report.omit(place, why);
        }
    }
}
