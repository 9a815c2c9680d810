//! Exchange ActiveSync on the web listener.
