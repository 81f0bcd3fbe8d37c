//! Connections in both directions.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use harness_vtime::{Event, Exit, Launch};

use crate::driver::*;

const NOW: Duration = Duration::ZERO;

fn data(events: &[Event]) -> Vec<u8> {
    let parts = events.iter().filter_map(|event| match event {
        Event::Data(_, bytes) => Some(&bytes[..]),
        _ => None,
    });
    parts.collect::<Vec<_>>().concat()
}

#[test]
fn small_writes_and_large_answers_take_no_virtual_time() {
    if !has_python() {
        return;
    }
    for isolation in [harness_vtime::probe().unwrap(), without_namespaces()] {
        let command = ["python3", "-u", &source("programs.py"), "client"];
        let mut launch = Launch::new(command, &isolation).unwrap();
        let port = launch.listen(8000).unwrap();
        launch.env("PORT", port.to_string());
        let mut child = launch.spawn().unwrap();
        let mut events = child.advance(at(NOW)).unwrap().events;
        let Event::Opened { connection, port: opened } = events[0] else { panic!("{events:?}") };
        assert_eq!(opened, port);
        // Linux begins to delay acknowledgements after some rounds.
        for _ in 0..30 {
            assert_eq!(data(&events), b"headbody");
            child.send(connection, b"!");
            events = child.advance(at(NOW)).unwrap().events;
        }
        child.send(connection, &vec![0; 20_000_000]);
        child.close(connection);
        let expected = (vec!["0 20000000".to_owned()], Some(Exit::Status(0)));
        assert_eq!(finish(&mut child, NOW).unwrap(), expected);
    }
}

#[test]
fn two_programs_listen_on_one_port_and_each_is_reached() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let mut children = ["one", "two"].map(|name| {
        let mut launch = python("server");
        launch.hostname(name);
        (name, launch.spawn().unwrap())
    });
    for (_, child) in &mut children {
        child.advance(at(NOW)).unwrap();
    }
    for (name, child) in &mut children {
        assert_eq!(child.connect(8081).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        let connection = child.connect(8080).unwrap();
        let events = child.advance(at(NOW)).unwrap().events;
        assert_eq!(data(&events), name.as_bytes());
        assert_eq!(events.last(), Some(&Event::Closed(connection)));
    }
}

#[test]
fn program_in_namespaces_does_not_reach_a_port_of_the_machine() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut launch = python("outside");
    launch.env("PORT", listener.local_addr().unwrap().port().to_string());
    assert_eq!(run(launch).unwrap(), ["0 refused"]);
}

#[test]
fn program_reads_its_files_and_has_an_empty_temporary_folder() {
    if !can_trace() {
        return;
    }
    for isolation in [harness_vtime::probe().unwrap(), without_namespaces()] {
        let script = r#"cat "$FILE"; touch "$TMPDIR/new"; ls "$TMPDIR""#;
        let mut launch = Launch::new(["sh", "-c", script], &isolation).unwrap();
        let path = launch.file("a/b/c", "content\n");
        launch.env("FILE", &path);
        assert_eq!(run(launch).unwrap(), ["0 content", "0 new"]);
        assert!(!path.exists());
    }
}
