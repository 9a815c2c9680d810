//! Tokens, and both sides of a join. A token has the fingerprint of the cluster's authority, by which the new node recognises the
//! cluster, and a secret, by which the cluster admits the node. The node's key never leaves the node.

use std::{collections::BTreeMap, fmt, net::SocketAddr, time::Duration};

use bytes::Bytes;
use data_encoding::BASE32_DNSSEC;
use message::{id::NodeId, time::Timestamp};
use operation_schema::{Problem, command::TEXT};
use peers::NodeIdentity;
use runtime::admin::Word;
use serde::{Deserialize, Serialize};
use store::record::cluster::{Roster, StoredJoinToken};

use crate::{
    LOG,
    files::IdentityFile,
    member::ClusterNode,
    roster::{self, FORMAT_LEVEL},
};

/// The most join tokens that are valid at the same time. A further token replaces the oldest.
const MAX_TOKENS: usize = 16;
/// The time limit of a request to join.
const JOIN_LIMIT: Duration = Duration::from_secs(30);

type JoinSecret = [u8; 18];

pub(crate) struct JoinToken {
    fingerprint: [u8; 32],
    secret: JoinSecret,
}

#[derive(Serialize, Deserialize)]
struct JoinRequest {
    secret: JoinSecret,
    name: String,
    address: SocketAddr,
    signing_request: String,
    format_level: u32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Admission {
    authority: String,
    certificate: String,
    others: BTreeMap<NodeId, SocketAddr>,
}

impl JoinToken {
    /// Adds a new token to the roster (the stored list of members).
    pub(crate) fn create(roster: &mut Roster, joins: u32, expires: Timestamp) -> Result<Self, Problem> {
        let secret: JoinSecret = rand::random();
        let hash = blake3::hash(&secret).into();
        roster.tokens.insert(0, StoredJoinToken { hash, expires, joins });
        roster.tokens.truncate(MAX_TOKENS);
        let fingerprint = peers::fingerprint(&roster.authority)?;
        Ok(Self { fingerprint, secret })
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE32_DNSSEC.encode(&[&self.fingerprint[..], &self.secret].concat()))
    }
}

impl Word for JoinToken {
    // This format keeps the token out of the audit log.
    const FORMAT: &'static str = TEXT;

    fn parse(word: &str) -> Result<Self, String> {
        let token = BASE32_DNSSEC.decode(word.as_bytes()).ok().and_then(|octets| {
            let (&fingerprint, secret) = octets.split_first_chunk()?;
            let secret = secret.try_into().ok()?;
            Some(Self { fingerprint, secret })
        });
        token.ok_or_else(|| "this is not a token from `cluster token`".to_owned())
    }
}

/// Asks a member to admit this node.
pub(crate) async fn request(
    member: SocketAddr,
    token: &JoinToken,
    name: String,
    address: SocketAddr,
) -> Result<IdentityFile, Problem> {
    let (key, signing_request) = peers::signing_request()?;
    let request = serde_json::to_vec(&JoinRequest {
        secret: token.secret,
        name,
        address,
        signing_request,
        format_level: FORMAT_LEVEL,
    })?;
    let answer =
        tokio::time::timeout(JOIN_LIMIT, peers::join(member, token.fingerprint, request.into())).await;
    let answer = answer.unwrap_or_else(|late| Err(late.into()));
    let answer = answer.map_err(|why| Problem::failed(format!("cannot join at {member}: {why}")))?;
    let answer: Result<Admission, String> = serde_json::from_slice(&answer)?;
    let Admission {
        authority,
        certificate,
        others,
    } = answer.map_err(Problem::failed)?;
    let identity = NodeIdentity {
        authority,
        certificate,
        key,
    };
    Ok(IdentityFile {
        identity,
        address,
        others,
    })
}

/// Answers a node that wants to join.
pub(crate) async fn answer(cluster: ClusterNode, from: SocketAddr, request: Bytes) -> std::io::Result<Bytes> {
    let request: JoinRequest = serde_json::from_slice(&request)?;
    let now = cluster.node.clock.timestamp();
    let admitted = cluster.update(|roster| admit(roster, &request, now)).await;
    match &admitted {
        Ok(_) => tracing::info!(target: LOG, node = request.name, %from, "node admitted"),
        Err(why) => tracing::warn!(target: LOG, %from, %why, "node not admitted"),
    }
    Ok(serde_json::to_vec(&admitted.map_err(|why| why.message))?.into())
}

fn admit(roster: &mut Roster, request: &JoinRequest, now: Timestamp) -> Result<Admission, Problem> {
    roster
        .tokens
        .retain(|token| token.joins > 0 && now < token.expires);
    let hash = blake3::hash(&request.secret);
    let Some(token) = roster.tokens.iter_mut().find(|token| hash == token.hash) else {
        return Err(Problem::not_allowed(
            "the token is wrong, used up or expired: run `cluster token` again",
        ));
    };
    token.joins -= 1;
    roster::check_level(roster, request.format_level)?;
    let others = roster.members.iter().map(|it| (it.number, it.address)).collect();
    let number = roster::add(roster, &request.name, request.address)?;
    Ok(Admission {
        authority: roster.authority.clone(),
        certificate: roster::authority(roster).sign(&request.signing_request, number, now)?,
        others,
    })
}

#[cfg(test)]
mod tests {
    use peers::ClusterAuthority;

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

    fn cluster() -> (Roster, JoinToken) {
        let authority = ClusterAuthority::generate().unwrap();
        let mut roster = Roster {
            authority: authority.certificate,
            authority_key: authority.key,
            format_level: FORMAT_LEVEL,
            ..Roster::default()
        };
        let token = JoinToken::create(&mut roster, 2, NOW + JOIN_LIMIT).unwrap();
        (roster, JoinToken::parse(&token.to_string()).unwrap())
    }

    fn node(token: &JoinToken, name: &str, port: u16) -> JoinRequest {
        JoinRequest {
            secret: token.secret,
            name: name.to_owned(),
            address: ([192, 0, 2, 1], port).into(),
            signing_request: peers::signing_request().unwrap().1,
            format_level: FORMAT_LEVEL,
        }
    }

    #[test]
    fn a_token_is_used_up_and_numbers_are_not_reused() {
        let (mut roster, token) = cluster();
        for number in [1, 2] {
            admit(&mut roster, &node(&token, "a", 1), NOW).unwrap();
            assert_eq!(roster.members.remove(0).number.get(), number);
        }
        let refused = admit(&mut roster, &node(&token, "a", 1), NOW).unwrap_err();
        assert!(refused.message.contains("used up"));
    }

    #[test]
    fn wrong_requests_are_refused() {
        let (mut roster, token) = cluster();
        admit(&mut roster, &node(&token, "a", 1), NOW).unwrap();
        let too_old = JoinRequest {
            format_level: FORMAT_LEVEL - 1,
            ..node(&token, "b", 2)
        };
        for (request, now, why) in [
            (node(&cluster().1, "b", 2), NOW, "the token is wrong"),
            (node(&token, "b", 2), NOW + JOIN_LIMIT, "expired"),
            (node(&token, "a", 2), NOW, "a member already"),
            (node(&token, "b", 1), NOW, "a member already"),
            (node(&token, "b\n", 2), NOW, "only letters"),
            (too_old, NOW, "install a newer one"),
        ] {
            let refused = admit(&mut roster.clone(), &request, now).unwrap_err();
            assert!(refused.message.contains(why), "{refused}");
        }
    }
}
