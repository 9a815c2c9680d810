//! Name, logo and accent colour of a domain, which its login page shows.

use bytes::Bytes;
use directory::{find_domain, make};
use message::{address::DomainName, id::TenantId};
use operation_schema::{Problem, Spec, command::TEXT, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Download, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::tenant::BRANDINGS,
    read::{ReadError, directory::tenant_of_domain, outbound::saved, tenant::plan},
    record::tenant::Branding,
};

use crate::colour;

/// The longest name on a login page, in characters.
const MAX_NAME: usize = 80;
/// The largest logo, in bytes.
const MAX_LOGO: usize = 64 << 10;
/// The largest width and height of a logo, in pixels: a small file can be a huge image.
const MAX_LOGO_SIDE: u32 = 2048;
/// How many parent domains of a host name are searched for a branding.
const MAX_PARENTS: usize = 4;
/// The value that removes a name or colour.
const NONE: &str = "none";

/// The branding of the local domain that equals this host name, or else of its nearest local parent domain.
///
/// # Errors
/// Fails when the store cannot be read.
pub async fn of_host(context: &AdminContext, host: &str) -> Result<Branding, Problem> {
    let names = std::iter::successors(Some(host), |name| Some(name.split_once('.')?.1));
    let names = names
        .take(1 + MAX_PARENTS)
        .filter_map(|name| DomainName::parse(name.as_bytes()).ok());
    let names = Vec::from_iter(names);
    context
        .read(move |store| {
            let view = store.snapshot();
            for name in names {
                if let Some(tenant) = tenant_of_domain(&view, &name)?
                    && plan(&view, tenant)?.deleted.is_none()
                    && let Some(branding) = saved(&view, &BRANDINGS, tenant, name.as_str())?
                {
                    return Ok(branding);
                }
            }
            Ok::<_, ReadError>(Branding::default())
        })
        .await
}

/// The branding of a domain. What is not set is null.
#[derive(Serialize, JsonSchema)]
pub struct BrandingRow {
    name: Option<String>,
    /// The colour as it was chosen.
    accent: Option<String>,
    /// The accent's nearest shade with enough contrast in the light scheme.
    accent_light: Option<String>,
    /// The accent's nearest shade with enough contrast in the dark scheme.
    accent_dark: Option<String>,
    /// The path of the logo.
    logo: Option<String>,
}

impl BrandingRow {
    /// Builds the row for a branding. `logo` is the path at which its logo is served.
    pub fn new(branding: Branding, logo: String) -> Self {
        Self {
            name: branding.name,
            accent: branding.accent.map(colour::print),
            accent_light: branding.accent.map(colour::on_light).map(colour::print),
            accent_dark: branding.accent.map(colour::on_dark).map(colour::print),
            logo: branding.logo.and(Some(logo)),
        }
    }
}

/// A local domain and what is stored for it.
struct BrandedDomain {
    tenant: TenantId,
    name: DomainName,
    stored: Option<Branding>,
}

impl BrandedDomain {
    async fn find(context: &AdminContext, name: DomainName) -> Result<Self, Problem> {
        let (tenant, domain) = find_domain(context, &name).await?;
        let stored = context
            .read(move |store| saved(&store.snapshot(), &BRANDINGS, tenant, domain.name.as_str()))
            .await?;
        Ok(Self { tenant, name, stored })
    }

    fn branding(&self) -> Branding {
        self.stored.clone().unwrap_or_default()
    }

    fn save(&self, branding: &Branding) -> Result<Command, Problem> {
        let save = Save::new(&BRANDINGS, self.tenant, self.name.as_str(), branding)?;
        Ok(Command::Save(save.replacing(self.stored.as_ref())?))
    }

    fn logo(&self) -> Result<Bytes, Problem> {
        let logo = self.branding().logo;
        logo.ok_or_else(|| Problem::not_found(format!("{} has no logo", self.name)))
    }

    async fn set_logo(
        self,
        context: &AdminContext,
        call: &Call,
        logo: Option<Bytes>,
    ) -> Result<Changed, Problem> {
        let verb = if logo.is_some() { "set" } else { "remove" };
        let change = call.change(format!("{verb} the logo of {}", self.name));
        make(
            change,
            context,
            self.save(&Branding {
                logo,
                ..self.branding()
            })?,
        )
        .await
    }
}

/// Show name and colours of the login page of a domain
#[derive(Deserialize, JsonSchema)]
pub struct BrandingShow {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for BrandingShow {
    const SPEC: Spec = Spec::read("domain branding show");
    type Answer = BrandingRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<BrandingRow, Problem> {
        let domain = BrandedDomain::find(context, self.domain.0).await?;
        let logo = format!("/api/v1/domains/{}/logo", domain.name);
        Ok(BrandingRow::new(domain.branding(), logo))
    }
}

/// Set name and colour of the login page of a domain; what is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct BrandingSet {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// The name of the organisation, or none
    name: Option<String>,
    /// The accent colour, such as #0a6a64, or none
    accent: Option<String>,
}

impl Operation for BrandingSet {
    const SPEC: Spec = Spec::change("domain branding set", "domain branding set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let domain = BrandedDomain::find(context, self.domain.0).await?;
        let mut branding = domain.branding();
        let undo = format!("domain branding set {} {}", domain.name, options(&branding));
        if let Some(name) = self.name {
            if !(1..=MAX_NAME).contains(&name.chars().count()) {
                return Err(Problem::usage(format!("a name has 1 to {MAX_NAME} characters")).in_field("name"));
            }
            branding.name = (name != NONE).then_some(name);
        }
        if let Some(accent) = self.accent {
            branding.accent = colour::parse(&accent);
            if branding.accent.is_none() && accent != NONE {
                return Err(Problem::usage("expected a colour such as #0a6a64, or none").in_field("accent"));
            }
        }
        let change = call.change(format!("set the branding of {}", domain.name));
        make(change.undone_by(undo), context, domain.save(&branding)?).await
    }
}

fn options(branding: &Branding) -> String {
    let values = [branding.name.clone(), branding.accent.map(colour::print)];
    let [name, accent] = values.map(|value| quoted(value.as_deref().unwrap_or(NONE)));
    format!("--name {name} --accent {accent}")
}

/// Set the logo of the login page of a domain
#[derive(Deserialize, JsonSchema)]
pub struct LogoSet {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// A PNG image of at most 64 KiB, in base64
    #[schemars(extend("format" = TEXT))]
    png: String,
}

impl Operation for LogoSet {
    const SPEC: Spec = Spec::permanent("domain logo set", "the old logo is not kept").hidden();
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let domain = BrandedDomain::find(context, self.domain.0).await?;
        let image = data_encoding::BASE64_MIME.decode(self.png.as_bytes());
        let Some(image) = image.ok().filter(|image| is_logo(image)) else {
            let why = format!(
                "a logo is a PNG image of at most 64 KiB and {MAX_LOGO_SIDE} pixels a side, in base64"
            );
            return Err(Problem::usage(why).in_field("png"));
        };
        domain.set_logo(context, call, Some(image.into())).await
    }
}

/// Whether an image has the PNG signature, and a width and height within the limit. RFC 2083 §3.1, §4.1.1
fn is_logo(image: &[u8]) -> bool {
    let header = image.strip_prefix(b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR");
    let sides = header.and_then(|header| header.as_chunks::<4>().0.get(..2));
    let fits = |side: &[u8; 4]| (1..=MAX_LOGO_SIDE).contains(&u32::from_be_bytes(*side));
    image.len() <= MAX_LOGO && sides.is_some_and(|sides| sides.iter().all(fits))
}

/// Download the logo of a domain
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct LogoShow(BrandingShow);

impl Operation for LogoShow {
    const SPEC: Spec = Spec::read("domain logo show").hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let logo = BrandedDomain::find(context, self.0.domain.0).await?.logo()?;
        call.download(Download::whole("image/png", None, logo))
    }
}

/// Remove the logo of a domain
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct LogoRemove(BrandingShow);

impl Operation for LogoRemove {
    const SPEC: Spec = Spec::permanent("domain logo remove", "the logo is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let domain = BrandedDomain::find(context, self.0.domain.0).await?;
        domain.logo()?;
        domain.set_logo(context, call, None).await
    }
}
