//! Imports events, tasks and contacts. Their UIDs tell what an earlier run has done; no invitations are sent.

mod importer;
mod known;
mod mirror;
mod reading;
mod report;

use std::{fs::File, io::Read as _};

use bytes::Bytes;
use contact_csv::DateOrder;
use directory::credentials::{Purpose, long_requests::RequestCredential};
use futures_util::future::BoxFuture;
use message::EmailAddress;
use operation_schema::{Exit, Problem, Spec, command::FILE};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use supervision::blocking;

pub(crate) use self::importer::{Destination, ItemImporter};
use self::reading::{MAX_BYTES, archive_refusal};
pub use self::report::ImportReport;
use crate::{
    account::{OpenAccount, check_writing, permanent},
    collections::NamedCollection,
};

/// A file of up to this many bytes is imported so quickly that the import does not replace the caller's progress report with its own.
const QUICK_FILE: usize = 64 << 10;

/// A file of iCalendar, of vCard, or of contacts as CSV.
pub struct FileToImport {
    /// The name of the file in the report.
    pub place: String,
    /// The name of the collections for its items, which are added if need be. Without one, the default collections.
    pub collection: Option<String>,
    /// The content of the file, from which its format is recognised.
    pub data: Bytes,
    /// The order of day and month in CSV, if the file does not show it.
    pub dates: Option<DateOrder>,
}

/// Imports a file into an account, and adds the result to `report`. A dry run only counts. Nothing is written to the
/// audit log: that is left to the caller.
///
/// # Errors
/// Fails when the import cannot go on, for example over the quota. A file or an item that cannot be read is no error, and is only
/// listed in the report.
pub async fn import_file(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    file: FileToImport,
    report: &mut ImportReport,
) -> Result<(), Problem> {
    let account = OpenAccount::find(context, call, address).await?;
    let _lock = lock(context, &account).await?;

    let mut importer = ItemImporter::new(account, std::mem::take(report));
    importer.dates = file.dates;
    importer.is_dry_run = call.is_dry_run;
    if file.data.len() > QUICK_FILE {
        importer.output = Some(call.output.clone());
    }

    let destination = file
        .collection
        .as_deref()
        .map_or(Destination::Default, Destination::Named);
    let result = importer.add(destination, vec![(file.place, file.data)]).await;

    *report = importer.report;
    result
}

/// Keeps other imports out of an account.
async fn lock(context: &AdminContext, account: &OpenAccount) -> Result<impl Send + use<>, Problem> {
    let name = format!("import of collections {}", account.user.account);
    let lock = context.try_lock(&name).await?;
    lock.ok_or_else(|| Problem::failed("an import into this account is running already"))
}

impl ItemImporter {
    /// Runs an import until it ends, the client goes away, or its credential ends.
    pub(crate) async fn run(
        context: &AdminContext,
        call: &Call,
        (account, what): (OpenAccount, String),
        import: impl FnOnce(&mut Self) -> BoxFuture<'_, Result<(), Problem>> + Send + 'static,
    ) -> Result<Changed<ImportReport>, Problem> {
        let lock = lock(context, &account).await?;
        let mut importer = Self::new(account, ImportReport::default());
        importer.output = Some(call.output.clone());
        let credential = RequestCredential::of_caller(context, &call.caller, Purpose::Deferred)?;

        let work = async move {
            let _lock = lock;
            let result = tokio::select! {
                biased;
                error = RequestCredential::until_ended(credential) => Err(error),
                result = import(&mut importer) => result,
            };
            match (result, importer.report.imported()) {
                (Ok(()), _) => Ok(importer.report),
                (Err(why), 0) => Err(why),
                (Err(why), count) => Err(Problem::failed(format!(
                    "{why}; {count} items were imported, and the same import continues"
                ))),
            }
        };
        call.change(what).make(context, work).await
    }
}

pub(crate) const fn import_spec(name: &'static str) -> Spec {
    permanent(name, "the user must delete the items")
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum DatesWord {
    DayFirst,
    MonthFirst,
}

async fn import_into(
    context: &AdminContext,
    call: &Call,
    target: &NamedCollection,
    file: Bytes,
    dates: Option<DatesWord>,
) -> Result<Changed<ImportReport>, Problem> {
    let (account, collection) = target.find(context, call).await?;
    check_writing(call, &collection, false)?;
    if let Some(why) = archive_refusal(&file) {
        return Err(Problem::usage(why));
    }

    let what = format!("import a file into {}", target.describe(&collection));
    ItemImporter::run(context, call, (account, what), move |importer| {
        Box::pin(async move {
            importer.dates = dates.map(|word| match word {
                DatesWord::DayFirst => DateOrder::DayFirst,
                DatesWord::MonthFirst => DateOrder::MonthFirst,
            });
            let files = vec![("the file".to_owned(), file)];
            importer.add(Destination::Collection(&collection), files).await?;

            if importer.report.items() == 0 {
                return Err(Problem::usage("the file has no events, tasks or contacts"));
            }
            Ok(())
        })
    })
    .await
}

/// Import an .ics, .vcf or .csv file into a collection; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct ImportItemFile {
    #[serde(flatten)]
    target: NamedCollection,
    /// The file, which the server reads
    #[schemars(extend("format" = FILE))]
    file: String,
    /// How to read a date such as 01/02/1990 in CSV, if the file does not show it
    dates: Option<DatesWord>,
}

impl Operation for ImportItemFile {
    const SPEC: Spec = import_spec("collection import file");
    type Answer = Changed<ImportReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let path = self.file.clone();
        let read = move || {
            let mut content = Vec::new();
            let mut file = File::open(path)?.take(MAX_BYTES as u64 + 1);
            file.read_to_end(&mut content).map(|_| content)
        };

        match blocking(read).await {
            Ok(content) if content.len() <= MAX_BYTES => {
                import_into(context, call, &self.target, content.into(), self.dates).await
            }
            Ok(content) => {
                let too_large = || format!("{} has more than {MAX_BYTES} bytes", self.file);
                Err(Problem::failed(
                    archive_refusal(&content).unwrap_or_else(too_large),
                ))
            }
            Err(why) => Err(Problem::failed(format!("{}: {why}", self.file))),
        }
    }

    fn exit(answer: &Self::Answer) -> Exit {
        ImportReport::exit(answer)
    }
}

/// Import an .ics, .vcf or .csv file into a collection; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct CollectionUpload {
    #[serde(flatten)]
    target: NamedCollection,
    /// How to read a date such as 01/02/1990 in CSV, if the file does not show it
    dates: Option<DatesWord>,
}

impl Operation for CollectionUpload {
    const SPEC: Spec = import_spec("collection upload").hidden();
    type Answer = Changed<ImportReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        import_into(context, call, &self.target, call.upload()?, self.dates).await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        ImportReport::exit(answer)
    }
}
