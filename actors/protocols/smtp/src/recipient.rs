//! RCPT: whether a recipient is accepted, where its mail goes, and to which tenant the message belongs.

use config::{Config, RouteKind};
use directory::{
    Resolution, Routes,
    suppressions::{refusal, suppression},
};
use message::{
    Domain, DomainName, EmailAddress, ForwardPath, LocalPart, ReversePath, TenantId, srs::RewriteError,
};
use mx::Maildir;
use smtp::{RecipientPath, SmtpReply, reply::table};
use store::{
    command::DEFAULT_TENANT,
    record::{
        policy::SenderVerdict,
        spool::{MAX_RECIPIENTS, Route},
    },
};
use supervision::Settings;

use super::SmtpSession;

impl SmtpSession {
    /// Answers RCPT. Only a recipient on another server needs the current `settings`.
    pub(super) async fn add_recipient(&mut self, settings: impl FnOnce() -> Settings, named: RecipientPath) {
        let mut route = self.route_recipient(&named).await;
        if let Ok([(address, Route::Remote(_))]) = route.as_deref()
            && let Some(domain) = address.domain().name()
            && let Err(refusal) = self.check_route(&settings().shared_of(), address, domain).await
        {
            route = Err(refusal);
        }

        if route.is_ok() {
            telemetry::SMTP_RECIPIENTS_ACCEPTED.count(1);
        }
        self.state.server.answer_recipient(named, route);
    }

    /// Decides where the mail for a recipient goes, or returns the reply that refuses the recipient. The address is first
    /// rewritten for SRS bounces and for root, and then resolved in the directory. The routes must then pass the checks for
    /// relaying and untrusted senders, and the limits.
    async fn route_recipient(&mut self, named: &RecipientPath) -> Result<Routes, SmtpReply> {
        self.count_recipient()?;
        let mut address = self
            .effective_recipient_address(named)
            .ok_or(table::BAD_RECIPIENT)?;

        // This transaction is a sender verification probe (a RCPT that only tests one of our SRS addresses), so its DATA will be
        // refused. Defer further recipients, so that this refusal does not affect them.
        if self.state.is_sender_probe {
            return Err(table::OTHER_TENANT);
        }

        // A bounce of forwarded mail goes on to the original sender, who may be on any server.
        let forwarded = self.decode_srs_address(&address).await?;
        if forwarded.is_some() && !self.is_bounce() {
            return self.route_sender_probe(address);
        }

        let may_relay = self.login().is_some() || forwarded.is_some();
        let mut forwarding_tenant = None;
        if let Some((tenant, sender)) = forwarded {
            forwarding_tenant = Some(tenant);
            address = sender;
        }

        let root = self.root_address_replacing(&address);
        let is_redirected_to_root = root.is_some();
        let address = root.unwrap_or(address);

        let mut tenant = self.state.tenant;
        let local_tenant = address
            .domain()
            .name()
            .and_then(|name| self.directory().tenant_of_domain(name));
        let routes: Routes = match self.resolve_recipient(&address, may_relay).await? {
            // Untrusted clients reach root only if it is a real account or alias. Otherwise their spam would wait in the queue
            // for ever.
            Resolution::Local(..)
                if !may_relay
                    && !is_redirected_to_root
                    && self.screener().is_some()
                    && self.directory().is_implied_root_address(&address) =>
            {
                return Err(table::NO_SUCH_MAILBOX);
            }
            Resolution::Local(recipient_tenant, mut routes) => {
                self.refuse_denied_sender(recipient_tenant, &address, &mut routes)?;

                // If the message has no tenant yet, it belongs to the tenant of this first local recipient.
                let message_tenant = *tenant.get_or_insert(recipient_tenant);
                let is_same_tenant = message_tenant == recipient_tenant;
                if !is_same_tenant && self.login().is_none() {
                    // A message from another server can belong to only one tenant. Defer this recipient with 452, so that the
                    // client sends the message again in a separate transaction. RFC 5321 §4.5.3.1.10
                    return Err(table::OTHER_TENANT);
                }

                self.check_quota(recipient_tenant, &routes).await?;
                if is_same_tenant {
                    routes
                } else {
                    self.route_to_other_tenant(recipient_tenant, routes)
                }
            }
            Resolution::Discard => vec![(address.clone(), Route::Discard)],
            Resolution::Unknown => return Err(table::NO_SUCH_MAILBOX),
            Resolution::Refused => return Err(table::MAILBOX_DISABLED),
            Resolution::Relay | Resolution::Foreign if may_relay => {
                self.check_suppressed(&address).await?;
                vec![self.remote_route(address.clone())?]
            }
            Resolution::Relay => {
                let mut routes = vec![self.remote_route(address.clone())?];
                self.refuse_denied_sender(local_tenant.unwrap_or(DEFAULT_TENANT), &address, &mut routes)?;
                routes
            }
            Resolution::Foreign if local_tenant.is_some() => return Err(table::NO_SUCH_MAILBOX),
            Resolution::Foreign => return Err(table::RELAY_DENIED),
            Resolution::AliasLoop | Resolution::Unreadable => return Err(table::LOCAL_ERROR),
        };

        if self.login().is_none() && relays_source_route(&address, &routes) {
            return Err(table::RELAY_DENIED);
        }

        let screening_tenant = tenant.or(forwarding_tenant).unwrap_or(DEFAULT_TENANT);
        self.screen_recipient(screening_tenant, &address).await?;

        let routes = self.add_verp_return_paths(routes)?;
        let addressees = self.state.addressees + routes.len();
        if addressees > MAX_RECIPIENTS {
            return Err(table::TOO_MANY_RECIPIENTS);
        }

        // Only recipients on other servers count against a user's sending limit.
        let remote = routes.iter().filter(|(_, route)| route.remote_domain().is_some());
        let remote_count = remote.count();
        if let Some(login) = self.login()
            && let Some(tenant) = tenant
            && remote_count > 0
        {
            self.count_remote_recipients(login, tenant, remote_count as u32)?;
        }

        // Update the transaction last, so that a refused recipient changes neither the count nor the tenant.
        self.state.addressees = addressees;
        self.state.tenant = tenant.or(forwarding_tenant);
        Ok(routes)
    }

    /// Removes the routes to accounts that block the sender, and refuses the recipient if no route is left. The postmaster stays
    /// reachable, so that a blocked sender can ask why. RFC 5321 §4.5.1
    fn refuse_denied_sender(
        &self,
        tenant: TenantId,
        to: &EmailAddress,
        routes: &mut Routes,
    ) -> Result<(), SmtpReply> {
        let directory = self.directory();
        let Some(ReversePath::Address(sender)) = self.mail().map(|mail| &mail.reverse_path) else {
            return Ok(());
        };
        if !directory.has_sender_rules() || to.local().folded() == LocalPart::postmaster().as_str() {
            return Ok(());
        }

        routes.retain(|(_, route)| {
            let account = match route {
                Route::Local(account) => Some(*account),
                _ => None,
            };
            directory.sender_verdict(tenant, account, sender) != Some(SenderVerdict::Deny)
        });
        if routes.is_empty() {
            return Err(SmtpReply::new(
                "550 5.7.1",
                "The recipient takes no mail from this sender",
            ));
        }
        Ok(())
    }

    /// Looks up a recipient in the directory. Before a permanent refusal, the node catches up with its cluster and looks again,
    /// because another node may just have created the address.
    async fn resolve_recipient(
        &self,
        address: &EmailAddress,
        may_relay: bool,
    ) -> Result<Resolution, SmtpReply> {
        // If the sender address is at another mail provider, the message goes through that provider even to local recipients,
        // because only the provider can vouch for the sender.
        if self.state.provider.is_some() {
            return Ok(Resolution::Foreign);
        }

        self.load_directory_entries(address).await?;
        let directory = &self.parts.logins.directory;
        if let Some(tenant) = self.directory().tenant_of_mask(address) {
            let found = Box::pin(directory.resolve_mask(&self.parts.node, tenant, address));
            return found.await.map_err(super::masks::lookup_failure_reply);
        }

        match directory.resolve(address) {
            Resolution::Foreign if may_relay => Ok(Resolution::Foreign),
            Resolution::Unknown | Resolution::Refused | Resolution::Foreign => {
                directory.catch_up().await.or(Err(table::LOCAL_ERROR))?;
                if directory.is_cut_off_from(&address.lookup_key()) {
                    return Err(table::LOCAL_ERROR);
                }
                Ok(directory.resolve(address))
            }
            found => Ok(found),
        }
    }

    /// If `address` is an SRS return path that this server made for forwarded mail, returns the forwarding tenant and the
    /// original sender, to whom bounces are passed on.
    async fn decode_srs_address(
        &self,
        address: &EmailAddress,
    ) -> Result<Option<(TenantId, EmailAddress)>, SmtpReply> {
        let found = self
            .directory()
            .try_forwarded_sender(&self.parts.node, address)
            .await;
        match found.or(Err(table::LOCAL_ERROR))? {
            Err(RewriteError::Ordinary) => Ok(None),
            Ok(sender) => Ok(Some(sender)),
            Err(RewriteError::Forged | RewriteError::Expired) => Err(table::NO_SUCH_RETURN_PATH),
        }
    }

    /// Returns the address of root if mail for this recipient [goes to root
    /// instead](directory::DirectorySnapshot::root_instead_of). For untrusted clients, root in the default domain is an ordinary
    /// address, except that bounces of root's mail never go to a catch-all.
    fn root_address_replacing(&self, recipient: &EmailAddress) -> Option<EmailAddress> {
        let directory = self.directory();
        let root = directory.root_instead_of(recipient)?;

        let screener = self.parts.screener.as_ref();
        let is_trusted = screener.is_some_and(|screener| screener.trusts(self.state.peer.ip()));
        let is_accepted_bounce =
            self.is_bounce() && matches!(directory.resolve(recipient), Resolution::Local(..));
        let is_for_root = self.login().is_some() || is_trusted || is_accepted_bounce;

        if !is_for_root || self.state.provider.is_some() {
            return None;
        }
        Some(root)
    }

    fn is_bounce(&self) -> bool {
        self.mail()
            .is_some_and(|mail| mail.reverse_path == ReversePath::Null)
    }

    /// Answers RCPT for a valid SRS return path when the sender is not `<>`. Such a message is never accepted, because anybody
    /// who has seen the address could relay through it. But Postfix verifies the sender of forwarded mail with just such a RCPT,
    /// and refuses that mail if the probe fails. So a single such recipient is accepted here, and refused at DATA.
    fn route_sender_probe(&mut self, address: EmailAddress) -> Result<Routes, SmtpReply> {
        if self.login().is_some() || self.state.addressees > 0 {
            return Err(table::ONLY_BOUNCES);
        }

        self.state.is_sender_probe = true;
        Ok(vec![(address, Route::Discard)])
    }

    /// Refuses a recipient on the tenant's suppression list. This applies only to logged-in senders, not to forwarded mail.
    async fn check_suppressed(&self, address: &EmailAddress) -> Result<(), SmtpReply> {
        let (Some(_), Some(tenant)) = (self.login(), self.state.tenant) else {
            return Ok(());
        };

        match suppression(&self.parts.node, tenant, address).await {
            None => Ok(()),
            Some(entry) => Err(SmtpReply::new("550 5.7.1", &refusal(address, &entry))),
        }
    }

    /// Converts routes to local accounts into routes to another tenant, whose queue then delivers the message. Each account is
    /// named by its own address, so that nobody gets the message twice through an alias.
    fn route_to_other_tenant(&self, tenant: TenantId, mut routes: Routes) -> Routes {
        let directory = self.directory();
        for (address, route) in &mut routes {
            if let Route::Local(account) = *route {
                *route = Route::Tenant(tenant);
                // Keep a masked address (an alias that hides the real one) as it is, because the sender's tenant must not learn
                // which account is behind it.
                if let Some(own) = directory.address(account)
                    && directory.tenant_of_mask(address).is_none()
                {
                    address.clone_from(own);
                }
            } else if *route == Route::List {
                *route = Route::Tenant(tenant);
            }
        }
        routes
    }

    /// The route to a recipient on another server.
    fn remote_route(&self, address: EmailAddress) -> Result<(EmailAddress, Route), SmtpReply> {
        match address.domain().name() {
            None => Err(table::NO_ADDRESS_LITERALS),
            // Mail for this server's own host name, which is no domain here, would loop back.
            Some(domain)
                if *domain == self.parts.home && self.directory().tenant_of_domain(domain).is_none() =>
            {
                Err(table::NO_SUCH_DOMAIN)
            }
            Some(domain) => {
                let queue = self
                    .state
                    .provider
                    .as_ref()
                    .map_or(domain, |provider| &provider.queue);
                let route = Route::Remote(queue.clone());
                Ok((address, route))
            }
        }
    }

    /// If the client has asked for XVERP, gives each recipient on another server its own return path.
    fn add_verp_return_paths(&self, mut routes: Routes) -> Result<Routes, SmtpReply> {
        let Some(mail) = self.mail() else {
            return Ok(routes);
        };
        let (Some(verp), ReversePath::Address(sender)) = (mail.verp, &mail.reverse_path) else {
            return Ok(routes);
        };

        for (address, route) in &mut routes {
            if let Route::Remote(domain) = route {
                let return_path = verp.return_path(sender, address);
                *route = Route::Forward {
                    domain: domain.clone(),
                    return_path: return_path.map_err(|_| table::RETURN_PATH_TOO_LONG)?,
                };
            }
        }
        Ok(routes)
    }

    /// The effective address of a RCPT command. `<Postmaster>` gets this server's name, and recipients of a local Unix user are
    /// resolved by the rules for such users.
    pub(super) fn effective_recipient_address(&self, named: &RecipientPath) -> Option<EmailAddress> {
        match &named.path {
            ForwardPath::Address(address) => match &self.parts.local_user {
                Some(user) => self
                    .parts
                    .local_users(&self.directory())
                    .destination(user, address),
                None => Some(address.clone()),
            },
            ForwardPath::Postmaster => {
                let domain = Domain::Name(self.parts.home.clone());
                EmailAddress::new(LocalPart::postmaster(), domain).ok()
            }
        }
    }

    /// Refuses a recipient on another server if its configured route would fail for certain.
    async fn check_route(
        &self,
        config: &Config,
        address: &EmailAddress,
        domain: &DomainName,
    ) -> Result<(), SmtpReply> {
        let sender = self.mail().map_or(&ReversePath::Null, |mail| &mail.reverse_path);
        let parts = &self.parts;
        let directory = self.directory();
        let tenant = directory.tenants().get(&self.tenant());
        let tenant = tenant.map_or("", |tenant| &tenant.name);
        // Only the queue can choose among routes that depend on MX records, or on the author of mail without a return path. If
        // such routes are configured, check only a route that applies regardless of them (`specific_route`).
        let is_undecided =
            config.routes_by_mx() || (*sender == ReversePath::Null && config.routes_by_sender());
        let route = if is_undecided {
            config.specific_route(domain, sender, tenant)
        } else {
            config.route_of_sender(domain, sender, tenant)
        };
        let Some(route) = route else {
            return Ok(());
        };

        match (route.kind, &route.path) {
            (RouteKind::Reject, _) => Err(SmtpReply::new("550 5.7.1", route.refusal())),
            (RouteKind::Maildir, Some(path)) => {
                let path = path.clone();
                let address = address.clone();
                let found = parts.node.reads.run(move || Maildir::find(&path, &address)).await;
                match found {
                    Ok(Ok(Some(_))) => Ok(()),
                    Ok(Ok(None)) => Err(table::NO_SUCH_MAILBOX),
                    // The Maildir cannot be read, so defer the recipient. The cause is not logged here, because a delivery to the
                    // Maildir reports it.
                    Ok(Err(_)) | Err(_) => Err(table::LOCAL_ERROR),
                }
            }
            _ => Ok(()),
        }
    }
}

/// Whether a local part with a source route, as in `dave%remote.example`, would be passed on to the next server. That server
/// trusts its backup MX or gateway and would follow the route, so together the two servers would be an open relay.
fn relays_source_route(named: &EmailAddress, routes: &Routes) -> bool {
    named.local().as_str().contains(['%', '!', '@'])
        && routes
            .iter()
            .any(|(to, route)| route.remote_domain().is_some() && to.local() == named.local())
}
