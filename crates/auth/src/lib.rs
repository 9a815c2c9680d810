//! Authentication: login names, passwords and their hashes, SASL, and throttling of password guessing.
//!
//! Pure code: salts, keys, nonces and times are arguments. By default a password hash takes tens of milliseconds and 19 MiB:
//! compute it on a bounded thread pool.

pub mod app_password;
mod expiring_map;
pub mod jwt;
mod login;
pub mod password;
pub mod password_cache;
pub mod sasl;
pub mod saslprep;
mod secret;
pub mod throttle;
pub mod verifier;

pub use app_password::AppPassword;
pub use login::{Login, LoginDenial, LoginName, LoginStep};
pub use password::{Cost, PasswordError, PasswordHash};
pub use password_cache::PasswordCache;
pub use secret::Secret;
pub use throttle::LoginThrottle;
pub use verifier::{Decoys, ScramVerifier, VerifierError};
