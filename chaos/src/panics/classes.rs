//! Which scenario makes which class of actor panic, and where. A class that is missing here fails a test.

use supervision::PanicIn::{self, *};

/// A class, and the places in which its scenario must cause a panic. `Actor` alone is only for a class that has no tasks.
pub(super) type Class = (&'static str, &'static [PanicIn]);

/// The name of each scenario, with its classes.
pub(super) const SCENARIOS: &[(&str, &[Class])] = &[
    (
        "panic_on_the_path_of_mail",
        &[
            ("acceptor", &[Task]),
            ("authenticator", &[Task]),
            ("connection_pool", &[Task]),
            ("directory", &[Task]),
            ("imap_session", &[Actor, Companion]),
            ("local_delivery", &[Actor]),
            ("local_queue", &[Task]),
            ("mailbox", &[Actor]),
            ("managesieve_session", &[Actor, Companion]),
            ("memory_guard", &[Actor]),
            ("pop3_session", &[Actor, Companion]),
            ("refusals", &[Actor]),
            ("remote_queue", &[Task]),
            ("route_watcher", &[Task]),
            ("scanner", &[Task]),
            ("scheduler", &[Task]),
            ("sendmail", &[Task, Actor]),
            ("smtp_session", &[Actor, Companion]),
            ("store_feed", &[Task]),
        ],
    ),
    (
        "panic_in_services",
        &[
            ("acme", &[Task]),
            ("clock_keeper", &[Task]),
            ("dmarc_reporter", &[Actor]),
            ("dns_publisher", &[Task]),
            ("fetch_source", &[Task]),
            ("fetcher", &[Task]),
            ("otlp_exporter", &[Task]),
            ("readiness", &[Actor]),
            ("reloader", &[Task]),
            ("routine_checks", &[Task]),
            ("sampler", &[Task]),
            ("secrets", &[Task]),
            ("shell", &[Task]),
            ("statsd_sender", &[Task]),
            ("synchroniser", &[Task]),
            ("tenant_keeper", &[Task]),
            ("tls_reporter", &[Actor]),
        ],
    ),
    (
        "panic_in_web_actors",
        &[
            ("web_connection", &[Actor, Companion]),
            ("event_hub", &[Task]),
            ("event_stream", &[Task]),
            ("jmap_websocket", &[Task]),
            ("jmap_push", &[Task]),
            ("dav_push", &[Task]),
            ("reminders", &[Task]),
            ("calendar_feeds", &[Task]),
            ("renamed_meetings", &[Task]),
            ("outbox_timer", &[Task]),
        ],
    ),
    (
        "panic_in_store_actors",
        &[
            ("store_sweeper", &[Task]),
            ("store_finisher", &[Task]),
            ("store_maintenance", &[Task]),
            ("store_offloader", &[Task]),
            ("indexer", &[Task, Actor]),
        ],
    ),
    (
        "panic_in_cluster_actors",
        &[
            ("cluster_acceptor", &[Task]),
            ("cluster_gateway", &[Task]),
            ("cluster_keeper", &[Actor]),
            ("cluster_monitor", &[Actor]),
            ("cluster_peer", &[Task]),
            ("cluster_settings", &[Actor]),
            ("limits", &[Task]),
            ("replica_check", &[Task]),
        ],
    ),
    (
        "panic_in_edge_actors",
        &[
            ("edge", &[Task]),
            ("edge_acceptor", &[Task]),
            ("edge_keeper", &[Task]),
            ("edge_link", &[Task]),
        ],
    ),
    (
        "panic_in_shard_actors",
        &[
            ("shard", &[Task]),
            ("shard_keeper", &[Task]),
            ("shard_monitor", &[Task]),
        ],
    ),
];

#[cfg(test)]
mod tests {
    use super::SCENARIOS;
    use crate::Scenario;

    /// A test of `telemetry` compares its list with the classes in the source.
    #[test]
    fn every_class_of_actor_has_a_scenario() {
        let rows = SCENARIOS.iter().flat_map(|(_, classes)| *classes);
        let mut covered: Vec<&str> = rows
            .filter(|(_, places)| !places.is_empty())
            .map(|(class, _)| *class)
            .collect();
        covered.sort_unstable();
        assert_eq!(covered, telemetry::CLASSES);
    }

    #[test]
    fn every_scenario_of_the_table_exists_and_is_run_by_a_test() {
        let tests = include_str!("../../tests/short.rs");
        for (name, _) in SCENARIOS {
            assert!(
                Scenario::ALL.iter().any(|scenario| scenario.name == *name),
                "{name}"
            );
            assert!(tests.contains(name), "{name}");
        }
    }
}
