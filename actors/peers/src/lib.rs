//! Connections between the nodes of a cluster: certificates, streams and remote actors.
