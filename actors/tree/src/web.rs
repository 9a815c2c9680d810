//! The protocols of the web listener, each with what it needs of the running server.

use std::sync::Arc;

use activesync_server::ActiveSyncContext;
use dav_server::DavContext;
use groupware::Groupware;
use http_listener::router::Router;
use jmap_server::{Capability, Jmap, JmapContext};
use mail_api::MailService;
use net::WebClients;
use pages::{ImageProxy, PagesContext};
use provisioning::scim::ScimContext;
use rest::{Api, RestContext, events::EventStreams};
use runtime::admin::RunningServices;

use super::{ServerParts, SessionServices};

pub(super) struct WebProtocols {
    dav: DavContext,
    activesync: ActiveSyncContext,
    jmap: JmapContext,
    rest: RestContext,
    images: ImageProxy,
    pages: PagesContext,
}

impl WebProtocols {
    pub(super) fn new(
        parts: &ServerParts,
        shared: &SessionServices,
        mail: &MailService,
        groupware: &Groupware,
        web: &WebClients,
        events: EventStreams,
    ) -> Self {
        let api = Arc::new(Api::default());

        Self {
            dav: DavContext {
                groupware: groupware.clone(),
            },
            activesync: ActiveSyncContext {
                service: Arc::default(),
                groupware: groupware.clone(),
                mail: mail.clone(),
            },
            jmap: JmapContext {
                jmap: Arc::new(jmap()),
                limits: Arc::clone(&api.limits),
                mail_accesses: Arc::clone(&api.mail_accesses),
                directory: shared.directory.clone(),
                directory_keeper: shared.directory_keeper.clone(),
                mail: mail.clone(),
                groupware: groupware.clone(),
                web: web.clone(),
            },
            rest: RestContext { api, events },
            images: ImageProxy::new(web.clone()),
            pages: PagesContext {
                ports: parts.ports.clone(),
            },
        }
    }

    /// The router with all protocols. DAV comes first, because it also answers some methods at `/`.
    pub(super) fn router(&self) -> Router {
        let scim = ScimContext {
            limits: Arc::clone(&self.rest.api.limits),
        };

        Router::default()
            .with(self.dav.clone())
            .with(self.activesync.clone())
            .with(self.jmap.clone())
            .with(self.rest.clone())
            .with(scim)
            .with(self.images.clone())
            .with(self.pages.clone())
    }

    /// Adds the protocols' contexts to the services, for callers that have only an `AdminContext`: the sender of JMAP's push
    /// messages, and each protocol's function `respond`.
    pub(super) fn add_to(&self, services: RunningServices) -> RunningServices {
        services
            .with(self.dav.clone())
            .with(self.activesync.clone())
            .with(self.jmap.clone())
            .with(self.rest.clone())
            .with(self.pages.clone())
    }
}

/// JMAP with all its data types.
fn jmap() -> Jmap {
    let capabilities: [&[&'static Capability]; _] = [
        &[&jmap_mail::MAIL, &jmap_mail::MAIL_SHARING],
        &jmap_submission::CAPABILITIES,
        &[&jmap_submission::MASKED_EMAIL, &jmap_submission::LABELS],
        &jmap_groupware::CAPABILITIES,
    ];
    Jmap::new(capabilities.concat())
}
