//! DKIM (RFC 6376, RFC 8463): keys, and signing and verification of messages that stream by, also of ARC chains (RFC 8617).
//!
//! Start at [`MessageSigner`] or [`MessageVerifier`]. Both hash with `canonical`; `signature` and `arc` parse what is received,
//! `seal` adds to a chain, and `key` and `rsa` make and read keys.
//!
//! Signing is our own code over aws-lc: mail-auth signs bodies that end in blanks in a way that other verifiers reject,
//! reads the clock, and needs a DNS resolver.
//!
//! Messages must have no bare CR or LF: verifiers disagree about them. The server refuses such messages.

mod arc;
mod canonical;
mod key;
mod rsa;
mod seal;
mod signature;
mod signer;
mod verifier;

pub use key::{Algorithm, KeyError, KeyFileError, SigningKey};
pub use signature::{Signature, SignatureFault};
pub use signer::{MessageSigner, SignatureIdentity, signing_domain, with_one_signature};
pub use verifier::{MessageVerifier, ReceivedMessage, SignedHeader};

#[cfg(test)]
mod tests;
