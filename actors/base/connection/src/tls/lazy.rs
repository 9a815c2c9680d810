//! A certificate that is made when the first client needs it. An RSA key takes up to a second, and most servers never need one.

use std::{fmt, sync::Arc};

use tokio::sync::OnceCell;

use super::Certificate;

type Source = Arc<dyn Fn() -> Option<Certificate> + Send + Sync>;

/// A certificate that is generated at its first use. Clones share it.
#[derive(Clone)]
pub(super) struct LazyCertificate {
    read: Source,
    make: Source,
    /// The result of generating the certificate. A failure is cached, too, so that clients cannot make the server compute one key
    /// after the other.
    made: Arc<OnceCell<Option<Certificate>>>,
}

impl LazyCertificate {
    /// `read` finds a certificate that `make` has stored earlier. Both functions may block.
    pub(super) fn new(
        read: impl Fn() -> Option<Certificate> + Send + Sync + 'static,
        make: impl Fn() -> Option<Certificate> + Send + Sync + 'static,
    ) -> Self {
        Self {
            read: Arc::new(read),
            make: Arc::new(make),
            made: Arc::default(),
        }
    }

    pub(super) async fn get(&self) -> Option<Certificate> {
        let make = Arc::clone(&self.make);
        let made = self.made.get_or_init(|| supervision::blocking(move || make()));
        made.await.clone()
    }

    /// The RSA certificate, if one has been generated for a client. This call does not generate it.
    pub(super) async fn existing(&self) -> Option<Certificate> {
        if let Some(made) = self.made.get() {
            return made.clone();
        }
        let read = Arc::clone(&self.read);
        supervision::blocking(move || read()).await
    }
}

impl fmt::Debug for LazyCertificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_tuple("LazyCertificate")
            .field(&self.made)
            .finish()
    }
}
