//! Which restricted tokens (tokens that may use only a part of an account) each part of the web listener takes. A part that names no
//! [`Entrance`] takes none.

use access::Credential;
use operation_schema::Problem;

/// A part of the web listener that accepts restricted tokens, because it enforces their [restriction](Credential::access).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Entrance {
    /// The operations of the REST API.
    Rest,
    /// JMAP, with its downloads and streams.
    Jmap,
    /// CalDAV, CardDAV and WebDAV.
    Dav,
    /// The endpoint for assistants. It accepts only tokens that were made for it, and these tokens work nowhere else.
    Mcp,
}

impl Entrance {
    pub(super) fn admit(self, credential: &Credential) -> Result<(), Problem> {
        let is_for_mcp = !credential.access().mcp_scopes().is_empty();
        if is_for_mcp && self != Self::Mcp {
            return Err(Problem::not_allowed("a token for MCP opens only /mcp"));
        }
        if !is_for_mcp && self == Self::Mcp {
            return Err(Problem::not_allowed(
                "/mcp takes only a token that was made for an assistant; make one on your account page",
            ));
        }
        Ok(())
    }
}
