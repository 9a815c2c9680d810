//! What the NSEC and NSEC3 records of a response prove not to exist. RFC 4035 §5.4, RFC 5155 §8

use data_encoding::BASE32_DNSSEC;
use hickory_resolver::proto::{
    dnssec::rdata::{DNSSECRData, NSEC, NSEC3, RRSIG},
    op::Message,
    rr::{Name, RData, Record, RecordType},
};

/// The most NSEC3 records of a response that are used. A proof needs three, and a chain of aliases one more for each wildcard.
const MAX_NSEC3: usize = 16;
/// The most NSEC3 hash iterations that are computed. A zone with more counts as unsigned. RFC 9276 §3.2
const MAX_ITERATIONS: u16 = 100;

/// The NSEC and NSEC3 records that one zone has signed. A parent zone's records are left out: they would also cover the names in
/// its children.
pub(super) struct Denials<'m> {
    zone: &'m Name,
    nsec: Vec<(&'m Name, &'m NSEC)>,
    /// The NSEC3 records, each with the hash from its owner name.
    nsec3: Vec<(Vec<u8>, &'m NSEC3)>,
    /// Whether the zone has NSEC3 records whose hashes are not computed.
    pub(super) is_too_costly: bool,
}

/// The valid signature of the records with this name and type, in a section that hickory has verified.
pub(super) fn signature<'m>(section: &'m [Record], name: &Name, kind: RecordType) -> Option<&'m RRSIG> {
    section.iter().find_map(|record| match &record.data {
        RData::DNSSEC(DNSSECRData::RRSIG(signature))
            if record.proof.is_secure() && record.name == *name && signature.input().type_covered == kind =>
        {
            Some(signature)
        }
        _ => None,
    })
}

impl<'m> Denials<'m> {
    /// Collects the NSEC and NSEC3 records that `zone` has signed. The signatures in the message must have been verified.
    pub(super) fn new(message: &'m Message, zone: &'m Name) -> Self {
        let mut denials = Self {
            zone,
            nsec: Vec::new(),
            nsec3: Vec::new(),
            is_too_costly: false,
        };
        let is_of_zone = |record: &&Record| {
            let signature = signature(&message.authorities, &record.name, record.record_type());
            record.proof.is_secure() && signature.is_some_and(|it| it.input().signer_name == *zone)
        };

        for record in message.authorities.iter().filter(is_of_zone) {
            match &record.data {
                RData::DNSSEC(DNSSECRData::NSEC(nsec)) => denials.nsec.push((&record.name, nsec)),
                RData::DNSSEC(DNSSECRData::NSEC3(nsec3)) if nsec3.iterations() > MAX_ITERATIONS => {
                    denials.is_too_costly = true;
                }
                RData::DNSSEC(DNSSECRData::NSEC3(nsec3)) => {
                    let label = record.name.iter().next().unwrap_or_default();
                    let hash = BASE32_DNSSEC.decode(label).ok();
                    denials.nsec3.extend(hash.map(|hash| (hash, nsec3)));
                }
                _ => {}
            }
        }
        denials.nsec3.truncate(MAX_NSEC3);
        denials
    }

    /// The types of records that a name has, if it is proven to exist. There are none if only names below it have records.
    pub(super) fn types_of(&self, name: &Name) -> Option<Vec<RecordType>> {
        if let Some((_, nsec)) = self.nsec.iter().find(|(owner, _)| *owner == name) {
            return Some(nsec.type_bit_maps().collect());
        }
        if let Some((_, next)) = self.nsec_around(name) {
            return name.zone_of(next).then(Vec::new);
        }

        let mut nsec3 = self.nsec3.iter();
        let (_, nsec3) = nsec3.find(|(owner, nsec3)| hash(nsec3, name).as_ref() == Some(owner))?;
        Some(nsec3.type_bit_maps().collect())
    }

    /// Whether neither the name nor one below it exists.
    pub(super) fn excludes(&self, name: &Name) -> bool {
        self.nsec_around(name)
            .is_some_and(|(_, next)| !name.zone_of(next))
            || self.nsec3_around(name).is_some_and(|nsec3| !nsec3.opt_out())
    }

    /// Whether the name is in a range that may have unsigned zones without saying so. RFC 5155 §6
    pub(super) fn is_opted_out(&self, name: &Name) -> bool {
        self.nsec3_around(name).is_some_and(NSEC3::opt_out)
    }

    /// Whether the name has no records of this type: neither its own nor, with NSEC, those of a wildcard.
    pub(super) fn has_no_records(&self, name: &Name, kind: RecordType) -> bool {
        let types = self
            .types_of(name)
            .or_else(|| self.types_of(&self.wildcard_for(name)?));
        types.is_some_and(|types| {
            !types.contains(&kind) && !types.contains(&RecordType::CNAME) && !is_delegation(&types)
        })
    }

    /// The wildcard that would answer for a name that does not exist. RFC 4592 §3.3.1
    fn wildcard_for(&self, name: &Name) -> Option<Name> {
        let (before, after) = self.nsec_around(name)?;
        let mut ancestors = (0..name.iter().count()).rev().map(|labels| name.trim_to(labels));
        let closest = ancestors.find(|ancestor| ancestor.zone_of(before) || ancestor.zone_of(after))?;
        closest.prepend_label("*").ok()
    }

    /// The owner and the next name of the NSEC record that covers `name`.
    fn nsec_around(&self, name: &Name) -> Option<(&'m Name, &'m Name)> {
        self.nsec.iter().find_map(|&(owner, nsec)| {
            let next = nsec.next_domain_name();
            let is_last = next <= owner;
            let is_between = self.zone.zone_of(name) && owner < name && (name < next || is_last);

            // What is below a delegation or a DNAME is not in the zone. RFC 6840 §4.1
            let types = Vec::from_iter(nsec.type_bit_maps());
            let ends_zone = is_delegation(&types) || types.contains(&RecordType::DNAME);
            (is_between && !(ends_zone && owner.zone_of(name))).then_some((owner, next))
        })
    }

    fn nsec3_around(&self, name: &Name) -> Option<&'m NSEC3> {
        self.nsec3.iter().find_map(|(owner, nsec3)| {
            let hash = hash(nsec3, name)?;
            let is_after_owner = *owner < hash;
            let is_before_next = hash.as_slice() < nsec3.next_hashed_owner_name();

            let is_last = nsec3.next_hashed_owner_name() <= owner.as_slice();
            let is_between = if is_last {
                is_after_owner || is_before_next
            } else {
                is_after_owner && is_before_next
            };
            is_between.then_some(*nsec3)
        })
    }
}

/// Whether a name with these types is where its zone ends and another begins.
pub(super) fn is_delegation(types: &[RecordType]) -> bool {
    types.contains(&RecordType::NS) && !types.contains(&RecordType::SOA)
}

fn hash(nsec3: &NSEC3, name: &Name) -> Option<Vec<u8>> {
    let hash = nsec3
        .hash_algorithm()
        .hash(nsec3.salt(), name, nsec3.iterations());
    Some(hash.ok()?.as_ref().to_vec())
}
