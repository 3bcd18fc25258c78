//! Tests clients that stop in the middle of a large request or response. They share one budget of memory, and must not
//! keep others out.

use std::{
    io::{ErrorKind, Read, Write},
    net::TcpStream,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use kraftd::protocol::{
    api::{ApiKey, Request, Response},
    frame::frame,
    header::COMMAND_CLIENT_ID,
    messages::api_versions::ApiVersionsRequest,
};
use testing::{
    client::{Client, TIMEOUT},
    cluster::Cluster,
    process::wait_for_text,
    requests::{create, describe_topics, topic},
};

use crate::cli::inspect::{send, start};

const TOO_SLOW: &str = "the client sends or reads too slowly";

fn connect(cluster: &Cluster) -> Client {
    cluster.controllers[0].connect().expect("connects")
}

fn names(count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|it| format!("topic-{it:030}")))
}

#[track_caller]
fn assert_describes(client: &mut Client, count: usize) {
    match client.receive(ApiKey::DESCRIBE_CONFIGS, 4) {
        Ok((_, Response::DescribeConfigs(it))) => assert_eq!(it.results.len(), count),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_large_request_waits_for_a_slow_sender_until_that_one_stalls() {
    let (cluster, _) = start(1, &[]);
    let (node, large) = (&cluster.controllers[0], describe_topics(&names(1_000)));
    let mut slow = TcpStream::connect(node.address()).expect("connects");
    // This is more than the sockets hold, so the controller has begun to read the frame.
    slow.write_all(&100_000_000_u32.to_be_bytes())
        .and_then(|()| slow.write_all(&vec![0; 20 << 20]))
        .expect("sends");
    let (stall, stalled) = mpsc::channel::<()>();
    let slow = thread::spawn(move || {
        while stalled.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
            slow.write_all(&[0; 64 << 10]).expect("it is not closed");
        }
        slow
    });

    let mut waiting = TcpStream::connect(node.address()).expect("connects");
    let encode = |request: &Request, version, client_id| {
        let message = request.encode_with_header(version, 1, client_id);
        message.expect("encodes")
    };
    let message = frame(&encode(&large, 4, "client"));
    waiting.write_all(&message).expect("sends");

    // A small request does not wait. Nor does a large one of a registered broker or of a command.
    for client_id in ["101", COMMAND_CLIENT_ID] {
        let mut member = connect(&cluster);
        let first = encode(&ApiVersionsRequest::default().into(), 0, client_id);
        member.send_frame(&first).expect("sends");
        member.receive_frame().expect("a response");
        member
            .send_frame(&encode(&large, 4, client_id))
            .expect("sends");
        assert_describes(&mut member, 1_000);
    }
    waiting.set_nonblocking(true).expect("a socket");
    let early = waiting.read(&mut [0]).map_err(|it| it.kind());
    assert_eq!(early, Err(ErrorKind::WouldBlock));

    drop(stall);
    let _slow = slow.join().expect("it was not closed");
    waiting.set_nonblocking(false).expect("a socket");
    waiting.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    waiting.read_exact(&mut [0; 4]).expect("a response");
    wait_for_text(&node.log(), TOO_SLOW, TIMEOUT);
}

#[test]
fn a_client_that_does_not_read_is_closed_only_if_the_budget_is_used_up() {
    const TOPICS: usize = 1_000;
    let limits = [
        "socket.request.max.bytes=1000000",
        "queued.max.request.bytes=8000000",
    ];
    let (cluster, _) = start(1, &limits);
    let (node, names) = (&cluster.controllers[0], names(TOPICS));
    let topics = names.iter().map(|name| topic(name, 1, 1));
    send(&cluster, 7, &create(topics.collect(), false));
    let ask = || {
        let mut client = connect(&cluster);
        client.send(4, &describe_topics(&names)).expect("sends");
        client
    };

    let mut pausing = ask();
    thread::sleep(Duration::from_secs(4));
    assert_describes(&mut pausing, TOPICS);
    assert!(!node.log_text().contains(TOO_SLOW));

    let _not_reading = [(); 3].map(|()| ask());
    wait_for_text(&node.log(), TOO_SLOW, TIMEOUT);
    assert_describes(&mut ask(), TOPICS);
}
