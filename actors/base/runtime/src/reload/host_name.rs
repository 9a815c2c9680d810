//! What a reload says about a new host name. `directory::host_names` has the rules.

use config::Config;

/// What will happen and what is left to the operator, as notes for a reload in which the host name changes on a public server.
pub(super) fn next_steps(old: &Config, new: &Config) -> Vec<String> {
    let earlier = &old.server.hostname;
    let name = &new.server.hostname;
    if earlier == name || !new.server.profile.is_public() {
        return Vec::new();
    }

    let mut steps = vec![format!(
        "server.hostname: {earlier} stays in the MTA-STS policies while DNS leads it here; keep its address records"
    )];

    if new.tls.certificate.is_some() {
        steps.push(format!(
            "server.hostname: the certificate files must be valid for both {earlier} and {name}"
        ));
    } else if new.acme.enabled {
        steps.push(format!(
            "server.hostname: {earlier} keeps its certificate, and that of {name} is ordered when all name servers have its address"
        ));
    }

    if new.dns_providers.is_empty() {
        steps.push(format!(
            "server.hostname: publish the address of {name}; when it has a certificate, `domain dns` prints the MX records to add"
        ));
    } else {
        steps.push(format!(
            "server.hostname: run `domain publish` for each domain; the MX records follow when {name} has its address and certificate"
        ));
    }

    steps.push(format!(
        "server.hostname: mail leaves as {name} at once, so have the PTR records changed"
    ));
    steps
}
