use std::net::{Ipv4Addr, TcpListener, TcpStream};

use config::{Listener, Profile};

use super::*;

/// A configuration with these listeners, each `(name, addresses)`, without TLS.
fn config(listeners: &[(&str, &str)]) -> Arc<Config> {
    let mut config = Config::of(Profile::Development);
    config.listeners.clear();
    for (name, addresses) in listeners {
        let listener = Listener {
            bind: addresses
                .split(',')
                .map(|address| address.parse().unwrap())
                .collect(),
            tls: TlsMode::None,
            ..Listener::default()
        };
        config.listeners.insert((*name).to_owned(), listener);
    }
    Arc::new(config)
}

fn table(listeners: &[(&str, &str)]) -> ListenerTable {
    let table = ListenerTable::new(Arc::new(|_| Ok(TlsFiles::default())));
    reload(&table, listeners).unwrap();
    table
}

fn reload(table: &ListenerTable, listeners: &[(&str, &str)]) -> Result<(), Vec<String>> {
    table.prepare(&config(listeners))?();
    Ok(())
}

fn socket(table: &ListenerTable, name: &str) -> ListeningSocket {
    table.open(name).unwrap().sockets[0].clone()
}

fn bound(table: &ListenerTable) -> usize {
    table.addresses().values().map(Vec::len).sum()
}

fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();

    // This leaves the port in TIME_WAIT, so for a minute the system does not choose it for another test.
    let _client = TcpStream::connect(address).unwrap();
    drop(listener.accept().unwrap());
    address.port()
}

fn connects(address: SocketAddr) -> bool {
    TcpStream::connect(address).is_ok()
}

#[test]
fn a_reload_keeps_sockets_that_are_still_configured() {
    let table = table(&[("a", "127.0.0.1:0"), ("b", "127.0.0.1:0")]);
    let (a, b) = (socket(&table, "a"), socket(&table, "b"));
    reload(&table, &[("a", "127.0.0.1:0"), ("c", "127.0.0.1:0")]).unwrap();
    assert!(socket(&table, "a").is(&a));
    // Another listener does not get a port that the system chose.
    assert!(!socket(&table, "c").is(&b));
    assert!(b.is_closed());
    assert!(connects(a.address()));
    assert!(!connects(b.address()));
    assert_eq!(bound(&table), 2);
}

#[test]
fn two_listeners_can_exchange_their_ports() {
    let table = table(&[("a", "127.0.0.1:0"), ("b", "127.0.0.1:0")]);
    let (a, b) = (socket(&table, "a"), socket(&table, "b"));
    let (of_a, of_b) = (a.address().to_string(), b.address().to_string());
    reload(&table, &[("a", &of_b), ("b", &of_a)]).unwrap();
    assert!(socket(&table, "a").is(&b) && socket(&table, "b").is(&a));
    assert!(!a.is_closed() && !b.is_closed());
}

#[test]
fn overlapping_addresses_can_replace_each_other() {
    let table = table(&[("a", "127.0.0.1:0")]);
    let port = socket(&table, "a").address().port();
    for host in ["0.0.0.0", "127.0.0.1", "0.0.0.0"] {
        let before = socket(&table, "a");
        let address = format!("{host}:{port}");
        // The prepared socket does not listen yet: the one in use accepts connections.
        let prepared = table.prepare(&config(&[("a", &address)])).ok().unwrap();
        let listener = before.listener.load_full().unwrap();
        let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        listener.set_nonblocking(false).unwrap();
        listener.accept().unwrap();
        listener.set_nonblocking(true).unwrap();
        drop(listener);
        drop(prepared);
        assert!(socket(&table, "a").is(&before));
        reload(&table, &[("a", &address)]).unwrap();
        assert!(before.is_closed());
        assert_eq!(socket(&table, "a").address().to_string(), address);
        assert!(connects((Ipv4Addr::LOCALHOST, port).into()));
        // The port is no longer shared.
        assert!(TcpListener::bind(("0.0.0.0", port)).is_err());
    }
}

#[test]
fn after_an_error_nothing_has_changed() {
    let table = table(&[("a", "0.0.0.0:0")]);
    let (addresses, used) = (table.addresses(), socket(&table, "a"));
    let port = used.address().port();
    let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let taken = other.local_addr().unwrap().to_string();
    let (free, new) = (format!("127.0.0.1:{}", free_port()), free_port());
    for (a, b, error) in [
        (free, taken.clone(), taken),
        (
            format!("0.0.0.0:{port}"),
            format!("127.0.0.1:{port}"),
            "overlaps".to_owned(),
        ),
        (
            format!("0.0.0.0:{port}"),
            format!("0.0.0.0:{new},127.0.0.1:{new}"),
            "overlaps".to_owned(),
        ),
    ] {
        let errors = reload(&table, &[("a", &a), ("b", &b)]).unwrap_err();
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(
            errors[0].contains(&error) && errors[0].contains("listeners.b.bind"),
            "{errors:?}"
        );
        assert_eq!(table.addresses(), addresses);
        assert!(!used.is_closed());
    }
}

#[test]
fn unreadable_certificates_change_nothing() {
    let table = ListenerTable::new(Arc::new(|config: &Config| match config.smtp.max_errors {
        20 => Ok(TlsFiles::default()),
        _ => Err(vec!["one".to_owned(), "two".to_owned()]),
    }));
    reload(&table, &[("a", "127.0.0.1:0")]).unwrap();
    let mut bad = Config::clone(&config(&[("a", "127.0.0.1:0"), ("b", "127.0.0.1:0")]));
    bad.smtp.max_errors = 1;
    assert_eq!(table.prepare(&Arc::new(bad)).err().unwrap(), ["one", "two"]);
    assert_eq!(table.addresses().len(), 1);
}

#[test]
fn prepared_sockets_that_are_not_used_are_closed() {
    let table = table(&[("a", "127.0.0.1:0")]);
    let new = format!("127.0.0.1:{}", free_port());
    let prepared = table
        .prepare(&config(&[("a", "127.0.0.1:0"), ("b", &new)]))
        .ok()
        .unwrap();
    assert!(TcpListener::bind(&new).is_err());
    drop(prepared);
    assert!(TcpListener::bind(&new).is_ok());
    assert!(table.open("b").is_none());
    table.close();
    assert!(socket(&table, "a").is_closed());
}
