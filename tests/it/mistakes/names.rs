//! Tests host names and ports. A listener that cannot be bound is rejected with a hint. A peer whose name does
//! not resolve is logged once, and reached as soon as the name resolves.

use std::{fs, net::TcpListener, process::Command, thread, time::Duration};

use kraftd::protocol::{Epoch, ErrorCode, Offset};

use super::{
    disks::with_hosts,
    site::{CLUSTER_ID, Site, TIMEOUT, exit_code_and_output, kraftd},
};
use testing::{
    client::Client,
    needs,
    process::{free_port, new_command, run_to_end, wait_for},
    requests::fetch_request,
};

/// An address that is assigned to no host (RFC 5737).
const ELSEWHERE: &str = "192.0.2.1";
/// A name that never resolves (RFC 2606).
const NO_NAME: &str = "no-such-host.invalid";

/// A Java broker looks the leader's name up again only when its connection ends.
#[test]
fn a_broker_that_takes_a_follower_for_the_leader_is_disconnected() {
    let voters = [free_port(), free_port()].map(|port| ("127.0.0.1", port));
    let sites = [1, 2].map(|id| Site::of(id, &voters));
    sites.iter().for_each(|site| site.format(CLUSTER_ID));
    let _running = sites.each_ref().map(Site::start);
    let leader = wait_for("a leader", TIMEOUT, || {
        sites.iter().position(Site::leads).ok_or("none".to_owned())
    });
    let follower = &sites[1 - leader];
    let mut broker = Client::connect(follower.port).expect("a connection");
    let (mut epoch, mut refusals) = (Epoch(0), 0);
    wait_for("the end of the connection", TIMEOUT, || {
        let fetch = fetch_request(CLUSTER_ID, epoch, Offset(0), Epoch(0));
        let Ok(response) = broker.call(17, fetch) else {
            return Ok(());
        };
        let result = &response.responses[0].partitions[0];
        epoch = result.current_leader.leader_epoch;
        refusals += usize::from(result.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER);
        Err(format!("{refusals} refusals"))
    });
    assert!(refusals > 2, "it was disconnected at once");
    follower.wait_for_lines("it keeps fetching from this node, but the leader is");
}

#[test]
fn a_port_that_is_in_use_is_reported() {
    let site = Site::formatted();
    let _taken = TcpListener::bind(("127.0.0.1", site.port)).expect("binds");
    let remedy = "Stop the program that uses the port, or change it in listeners here and in controller.quorum.voters \
                  on every node.";
    site.assert_refused(
        "a port that is taken",
        &format!(
            "Socket server failed to bind to 127.0.0.1:{{own port}}: Address already in use (os error 98). \
             {remedy}"
        ),
    );
    site.set("listeners", &format!("CONTROLLER://:{}", site.port));
    site.assert_refused(
        "a port that is taken on one address",
        &format!("Socket server failed to bind to :{{own port}}: Address already in use (os error 98). {remedy}"),
    );
}

#[test]
fn a_listener_on_the_address_of_another_machine_is_rejected() {
    needs!(Namespaces);
    let site = Site::formatted();
    site.set(
        "listeners",
        &format!("CONTROLLER://{ELSEWHERE}:{}", site.port),
    );
    site.assert_refused(
        "another machine's address",
        "Socket server failed to bind to 192.0.2.1:{own port}: Cannot assign requested address (os error 99). No \
         interface of this machine has that address. Correct the host in listeners, or its entry in DNS or \
         /etc/hosts.",
    );
    site.set(
        "listeners",
        &format!("CONTROLLER://{NO_NAME}:{}", site.port),
    );
    let command = start_with_hosts(&site, "");
    site.assert_command_refused(
        "a name that does not resolve",
        command,
        "Socket server failed to bind to no-such-host.invalid:{own port}: failed to lookup address information: \
         Name or service not known. Use a name or an address of this machine in listeners, or leave the host \
         empty to listen on all addresses; or add the name to DNS or /etc/hosts.",
    );
}

/// Returns a command that starts the node and resolves names only from the file `hosts` of the site.
fn start_with_hosts(site: &Site, hosts: &str) -> Command {
    let mut command = with_hosts(site.folder(), hosts, "exec \"$KRAFTD\" server \"$1\"");
    command.arg(site.file());
    command
}

/// Voter 1 cannot reach voter 2 until its name resolves; neither can commit anything until then.
#[test]
fn a_peer_is_reached_as_soon_as_its_name_resolves() {
    needs!(Namespaces);
    let (first, second) = (free_port(), free_port());
    let one = Site::of(1, &[("127.0.0.1", first), (NO_NAME, second)]);
    let two = Site::of(2, &[("127.0.0.1", first), ("127.0.0.1", second)]);
    one.format(CLUSTER_ID);
    two.format(CLUSTER_ID);
    let _one = one.run(start_with_hosts(&one, ""));
    let unresolved = format!("controller 2 at {NO_NAME}:{second} is unreachable: ");
    let told = [format!(
        "{unresolved}its name does not resolve (failed to lookup address information: Name or service not \
         known). Correct controller.quorum.voters, or add the name to DNS or /etc/hosts"
    )];
    assert_eq!(one.wait_for_lines(&unresolved), told);
    let _two = two.start();
    // Enough time for several elections, with an attempt to reach the peer in each.
    thread::sleep(Duration::from_secs(5));
    assert_eq!(one.lines(&unresolved), told);
    fs::write(one.folder().join("hosts"), format!("127.0.0.1 {NO_NAME}\n")).expect("writes");
    let reached = format!("controller 2 at {NO_NAME}:{second} is now reachable");
    assert_eq!(one.wait_for_lines(&reached), [reached]);
    wait_for("a leader", TIMEOUT, || match one.leads() || two.leads() {
        true => Ok(()),
        false => Err(one.log_text() + &two.log_text()),
    });
    assert_eq!(one.lines(&unresolved), told);
}

/// Starts three voters that know each other by name, with one more setting. Calls `disturb` with them and the index of
/// their leader. Then kills that leader, and waits for the next one.
fn fail_over((key, value): (&str, &str), disturb: impl FnOnce(&[Site], usize)) {
    const NAMES: &str = "127.0.0.1 voter-1 voter-2 voter-3\n";
    let names = ["voter-1", "voter-2", "voter-3"];
    let voters = names.map(|name| (name, free_port()));
    let sites = [1, 2, 3].map(|id| Site::of(id, &voters));
    let mut running = sites.each_ref().map(|site| {
        site.set(key, value);
        site.format(CLUSTER_ID);
        Some(site.run(start_with_hosts(site, NAMES)))
    });
    let wait_for_leader = |but: Option<usize>| {
        wait_for("a leader", TIMEOUT, || {
            let mut others = (0..3).filter(|at| Some(*at) != but);
            let leader = others.find(|at| sites[*at].leads());
            leader.ok_or_else(|| sites.each_ref().map(Site::log_text).concat())
        })
    };
    let leader = wait_for_leader(None);
    for site in &sites {
        // A new voter votes once it has the records of the quorum.
        wait_for("a sound voter", TIMEOUT, || {
            let file = site.file();
            let file = file.to_str().expect("UTF-8");
            match exit_code_and_output(kraftd(&["status", "--json", file])) {
                (_, said) if said.contains("\"sound\"") => Ok(()),
                (_, said) => Err(said),
            }
        });
    }
    // Each voter connects to every other one a second after its start, and then knows the addresses.
    thread::sleep(Duration::from_secs(3));
    disturb(&sites, leader);
    drop(running[leader].take());
    wait_for_leader(Some(leader));
}

fn set_hosts(sites: &[Site], hosts: &str) {
    for site in sites {
        fs::write(site.folder().join("hosts"), hosts).expect("writes");
    }
}

/// The connections between the followers are closed while they are idle. When the leader ends, DNS has been down for
/// longer than that.
#[test]
fn a_leader_is_elected_while_names_do_not_resolve() {
    needs!(Namespaces);
    fail_over(("connections.max.idle.ms", "1000"), |sites, _| {
        set_hosts(sites, "");
        thread::sleep(Duration::from_secs(3));
    });
}

/// The name of a container may lead to its replacement, which does not answer yet.
#[test]
fn a_dead_leader_is_checked_at_its_old_address() {
    needs!(Namespaces);
    let never = (2 * TIMEOUT).as_millis().to_string();
    let mut _replacement = None;
    fail_over(
        ("controller.quorum.fetch.timeout.ms", &never),
        |sites, leader| {
            _replacement =
                Some(TcpListener::bind(("127.0.0.2", sites[leader].port)).expect("binds"));
            set_hosts(sites, &format!("127.0.0.2 voter-{}\n", leader + 1));
        },
    );
}

/// A library in which a lookup takes longer than a request may take (`controller.quorum.request.timeout.ms`).
const SLOW_DNS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <unistd.h>
int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    int (*look_up)(const char *, const char *, const struct addrinfo *, struct addrinfo **) =
        dlsym(RTLD_NEXT, "getaddrinfo");
    sleep(3);
    return look_up(host, service, hints, found);
}
"#;

/// If the first DNS server is down, each lookup waits for it before the second server is asked.
#[test]
fn a_peer_whose_name_resolves_slowly_is_reached() {
    let (first, second) = (free_port(), free_port());
    let one = Site::of(1, &[("127.0.0.1", first), ("localhost", second)]);
    let two = Site::of(2, &[("127.0.0.1", first), ("127.0.0.1", second)]);
    one.format(CLUSTER_ID);
    two.format(CLUSTER_ID);
    let (source, library) = (one.folder().join("slow.c"), one.folder().join("slow.so"));
    fs::write(&source, SLOW_DNS).expect("writes");
    let mut cc = new_command("cc");
    cc.args(["-shared", "-fPIC", "-o"])
        .arg(&library)
        .arg(&source);
    cc.arg("-ldl");
    run_to_end("cc", cc);
    let mut command = one.server();
    command.env("LD_PRELOAD", &library);
    let _one = one.run(command);
    let _two = two.start();
    wait_for("a leader", TIMEOUT, || match one.leads() || two.leads() {
        true => Ok(()),
        false => Err(one.log_text() + &two.log_text()),
    });
}
