//! What another server says about its resources. RFC 4918 §13

use config::WebhookUrl;
use dav::xml::{CALDAV, CARDDAV, DAV, Xml};
use groupware::CollectionKind;

/// A resource in a response of the other server.
pub(super) struct RemoteResource {
    pub(super) url: WebhookUrl,
    /// The resource's `href`, exactly as the server has written it.
    pub(super) href: String,
    /// The status of the resource as a whole, if the response has no properties for it.
    pub(super) status: Option<String>,
    properties: Vec<Xml>,
}

impl RemoteResource {
    pub(super) fn of(response: &Xml, base: &WebhookUrl) -> Option<Self> {
        let href = response.child(DAV, "href")?.text().trim().to_owned();
        let is_found = |group: &&Xml| {
            group
                .child(DAV, "status")
                .is_none_or(|it| it.text().contains(" 200"))
        };
        let groups = response.all(DAV, "propstat").filter(is_found);
        Some(Self {
            url: resolve(base, &href)?,
            href,
            status: response.child(DAV, "status").map(Xml::text),
            properties: groups
                .filter_map(|it| it.child(DAV, "prop"))
                .flat_map(Xml::children)
                .cloned()
                .collect(),
        })
    }

    pub(super) fn property(&self, namespace: &'static str, name: &'static str) -> Option<&Xml> {
        self.properties.iter().find(|it| it.is(namespace, name))
    }

    pub(super) fn is(&self, namespace: &'static str, kind: &'static str) -> bool {
        self.property(DAV, "resourcetype")
            .is_some_and(|it| it.child(namespace, kind).is_some())
    }

    pub(super) fn link(&self, namespace: &'static str, name: &'static str) -> Option<WebhookUrl> {
        resolve(
            &self.url,
            self.property(namespace, name)?.child(DAV, "href")?.text().trim(),
        )
    }

    pub(super) fn kind(&self) -> CollectionKind {
        let set = self.property(CALDAV, "supported-calendar-component-set");
        let has = |name| set.is_none_or(|set| set.children().any(|it| it.attribute("name") == Some(name)));
        match () {
            () if self.is(CARDDAV, "addressbook") => CollectionKind::Contacts,
            () if !has("VEVENT") && has("VTODO") => CollectionKind::Tasks,
            () if !has("VEVENT") && has("VJOURNAL") => CollectionKind::Notes,
            () => CollectionKind::Calendar,
        }
    }

    pub(super) fn name(&self) -> String {
        let name = self
            .property(DAV, "displayname")
            .map(Xml::text)
            .filter(|it| !it.trim().is_empty());
        let name = name.or_else(|| dav::path::segments(&self.url.path).ok()?.pop());
        format!("{:.200}", name.unwrap_or_else(|| self.url.host.clone()).trim())
    }
}

/// Resolves a reference against a base URL. A change from https to http is refused, so that the password is never sent with less
/// protection than before.
pub(super) fn resolve(base: &WebhookUrl, reference: &str) -> Option<WebhookUrl> {
    const UNSAFE: &percent_encoding::AsciiSet = &percent_encoding::CONTROLS
        .add(b' ')
        .add(b'"')
        .add(b'<')
        .add(b'>')
        .add(b'`');
    let reference = percent_encoding::utf8_percent_encode(reference, UNSAFE).to_string();
    let path = match reference.starts_with('/') {
        true => reference,
        false if reference.contains("://") => {
            return WebhookUrl::new(&reference).filter(|url| url.has_tls >= base.has_tls);
        }
        false => format!("{}/{reference}", base.path.rsplit_once('/')?.0),
    };
    Some(WebhookUrl { path, ..base.clone() })
}
