//! Re-exports that keep the public paths of version 1.0 working for the items that now live in the crate `webhooks`.

pub use ::webhooks::events;

#[doc(hidden)]
pub mod webhooks {
    pub use ::webhooks::{attempts, configure};

    pub mod operations {
        pub use ::webhooks::operations::*;

        pub use crate::admin::webhook::WebhookDelete;
    }
}
