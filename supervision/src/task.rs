//! Spares the compiler tokio's task machinery, which it builds again for each type of future that is spawned.

use std::pin::Pin;

/// A future for `tokio::spawn` or a `JoinSet`. All boxed tasks with one type of result share their machinery.
pub fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}
