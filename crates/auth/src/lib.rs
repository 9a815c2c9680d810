//! Authentication: login names, passwords and their hashes, SASL, and throttling of password guessing.
//!
//! A protocol turns its log-in commands into a [`LoginRequest`], which the server answers with a [`LoginStep`]. [`sasl`] has the
//! mechanisms. [`password`], [`verifier`], [`app_password`] and [`jwt`] check the four kinds of credentials; [`password_cache`] and
//! [`throttle`] limit what these checks cost.
//!
//! Pure code: salts, keys, nonces and times are arguments. By default a password hash takes tens of milliseconds and 19 MiB:
//! compute it on a bounded thread pool.

pub mod app_password;
mod expiring_map;
pub mod imported;
pub mod jwt;
mod login;
pub mod password;
pub mod password_cache;
pub mod placeholder;
pub mod sasl;
pub mod saslprep;
mod secret;
pub mod strength;
pub mod throttle;
pub mod verifier;

pub use app_password::AppPassword;
pub use login::{Login, LoginDenial, LoginName, LoginStep};
pub use password::{Cost, PasswordError, PasswordHash};
pub use password_cache::{PasswordCache, PasswordHolder, SavedPasswords};
pub use sasl::lines::LoginRequest;
pub use secret::Secret;
pub use throttle::LoginThrottle;
pub use verifier::{Decoys, ScramVerifier, VerifierError};
