//! Tests the addresses of voters that are in the log: which host a voter gets if its file names none, and where
//! `localhost` is refused. The "machines" are names for loopback addresses.

use std::{fs, process::Command};

use kraftd::{
    log::{meta_properties::random_uuid, snapshot_file},
    protocol::control_records::newest_voters,
};
use testing::{
    needs,
    process::{Process, free_port, wait_for},
};

use super::{
    disks::with_hosts,
    site::{CLUSTER_ID, Site, TIMEOUT, exit_code_and_output, kraftd},
};

const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";

fn machine_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}

/// Returns a controller that listens on 127.0.0.1, advertises `host`, and joins its quorum by itself.
fn controller(id: usize, host: &str) -> Site {
    let mut site = Site::new();
    site.id = id;
    let text = format!(
        "process.roles=controller\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
         listeners=CONTROLLER://127.0.0.1:{}\nlog.dirs={}\ncontroller.quorum.auto.join.enable=true\n",
        site.port,
        site.data().display()
    );
    fs::write(site.file(), text).expect("writes");
    advertise(&site, host);
    site.set(BOOTSTRAP, &format!("h1:{}", site.port));
    site
}

fn advertise(site: &Site, host: &str) {
    site.set(
        "advertised.listeners",
        &format!("CONTROLLER://{host}:{}", site.port),
    );
}

fn run(site: &Site, words: &[&str]) -> (Option<i32>, String) {
    let mut command = kraftd(words);
    command.arg(site.file());
    exit_code_and_output(command)
}

fn try_format(site: &Site, option: &str) -> (Option<i32>, String) {
    run(
        site,
        &["storage", "format", "-g", "-t", CLUSTER_ID, option, "-c"],
    )
}

#[track_caller]
fn format(site: &Site, option: &str) -> String {
    let (code, said) = try_format(site, option);
    assert_eq!(code, Some(0), "{said}");
    said
}

fn initial_controllers(voters: &[(&Site, &str)]) -> Vec<String> {
    let voter = |(site, host): &(&Site, &str)| {
        format!("{}@{host}:{}:{}", site.id, site.port, random_uuid())
    };
    voters.iter().map(voter).collect()
}

fn option(voters: &[String]) -> String {
    format!("--initial-controllers={}", voters.join(","))
}

/// Returns a command that runs kraftd with the names of the machines. `all` has two addresses.
fn with_names(site: &Site, words: &[&str]) -> Command {
    let hosts = format!(
        "127.0.0.1 localhost h1 h2 all {}\n127.0.0.2 all\n",
        machine_name()
    );
    let mut command = with_hosts(site.folder(), &hosts, "exec \"$KRAFTD\" \"$@\"");
    let host_conf = site.folder().join("host.conf");
    fs::write(&host_conf, "multi on\n").expect("writes");
    command.env("RESOLV_HOST_CONF", host_conf);
    command.args(words).arg(site.file());
    command
}

fn start(site: &Site) -> Process {
    site.run(with_names(site, &["server"]))
}

/// Formats and starts a controller that joins the quorum of `leader`.
fn join(site: &Site, leader: &Site) -> Process {
    site.set(BOOTSTRAP, &format!("h1:{}", leader.port));
    format(site, "--no-initial-controllers");
    start(site)
}

#[track_caller]
fn wait_for_hosts(site: &Site, expected: &[&str]) {
    wait_for("the hosts of the voters", TIMEOUT, || {
        let (_, said) = exit_code_and_output(with_names(site, &["status", "--json"]));
        let report: serde_json::Value = serde_json::from_str(&said).map_err(|_| said.clone())?;
        let voters = report["voters"].as_array().into_iter().flatten();
        let hosts: Vec<_> = voters.filter_map(|voter| voter["host"].as_str()).collect();
        (hosts == expected)
            .then_some(())
            .ok_or_else(|| format!("{hosts:?}\n{}", site.log_text()))
    });
}

fn unreachable(site: &Site) -> String {
    format!(
        "Other machines cannot reach controller {} at localhost:{}. Set a host that they can reach in the \
         advertised.listeners of that controller.",
        site.id, site.port
    )
}

#[test]
fn format_guesses_localhost_only_for_a_local_quorum() {
    for any in ["", "0.0.0.0", "[::]"] {
        for (server, expected) in [("localhost", "localhost"), ("h1", &machine_name())] {
            let site = controller(7_450, "");
            let text = fs::read_to_string(site.file()).expect("a file");
            let lines = text.lines().filter(|line| !line.starts_with("advertised"));
            fs::write(site.file(), lines.collect::<Vec<_>>().join("\n") + "\n").expect("writes");
            site.set("listeners", &format!("CONTROLLER://{any}:9093"));
            site.set(BOOTSTRAP, &format!("{server}:9093"));
            format(&site, "--standalone");
            let records = snapshot_file::first_voters(&site.metadata()).expect("readable");
            assert_eq!(
                newest_voters(records.iter())[0].endpoints[0].host,
                expected,
                "{any}"
            );
        }
    }
}

#[test]
fn format_refuses_a_local_address_only_in_a_quorum_on_several_machines() {
    let (site, other) = (controller(7_451, "localhost"), controller(7_452, "h2"));
    let problem = format!(
        "voter 7451 would have the address localhost:{}, which other machines cannot reach. Set a host that they can \
         reach in advertised.listeners.",
        site.port
    );
    for site in [&site, &other] {
        site.set(BOOTSTRAP, "h1:9093,h2:9093");
    }
    let (code, said) = try_format(&site, "--standalone");
    assert!(code == Some(1) && said.contains(&problem), "{said}");
    assert!(!site.data().exists());

    let voters = initial_controllers(&[(&site, "0.0.0.0"), (&other, "h2")]);
    let (code, said) = try_format(&other, &option(&voters));
    assert!(
        code == Some(1) && said.contains("voter 7451 would have the address 0.0.0.0:"),
        "{said}"
    );

    // A single container, whose bootstrap server is the name of its service.
    site.set(BOOTSTRAP, "h1:9093");
    let said = format(&site, "--standalone");
    assert!(said.contains(&format!("hint: {problem}")), "{said}");
    // Containers run `format` before each start. It writes no voters then.
    site.set(BOOTSTRAP, "h1:9093,h2:9093");
    format(&site, "--standalone");
}

/// `gone` is the name of an earlier container.
#[test]
fn the_only_voter_replaces_a_host_that_others_cannot_use() {
    needs!(Namespaces);
    for host in ["localhost", "0.0.0.0", "gone"] {
        let site = controller(7_453, "");
        format(&site, &option(&initial_controllers(&[(&site, host)])));
        let _running = start(&site);
        site.wait_until_it_leads();
        wait_for_hosts(&site, &[&machine_name()]);
    }
}

#[test]
fn recover_keeps_the_host_in_the_log_and_refuses_a_local_one() {
    needs!(Namespaces);
    let (one, two) = (controller(7_454, ""), controller(7_455, ""));
    let voters = option(&initial_controllers(&[(&one, "h1"), (&two, "h2")]));
    let running = [&one, &two].map(|site| {
        site.set(BOOTSTRAP, &format!("h1:{},h2:{}", one.port, two.port));
        format(site, &voters);
        start(site)
    });
    wait_for("a leader", TIMEOUT, || {
        (one.leads() || two.leads())
            .then_some(())
            .ok_or_else(|| one.log_text())
    });
    drop(running);
    let (_, report) = run(&one, &["recover"]);
    let offset = report.split_whitespace().last().expect("an offset");
    let recover = || run(&one, &["recover", "--accept-loss-from", offset]);

    advertise(&one, "localhost");
    let (code, said) = recover();
    assert!(
        code == Some(1) && said.contains("address localhost:"),
        "{said}"
    );
    advertise(&one, "");
    let (code, said) = recover();
    assert_eq!(code, Some(0), "{said}");
    let _running = start(&one);
    one.wait_until_it_leads();
    wait_for_hosts(&one, &["h1"]);
}

#[test]
fn a_leader_refuses_a_local_address_if_the_voters_run_on_several_machines() {
    needs!(Namespaces);
    let [one, two, three] =
        [(7_456, "h1"), (7_457, "h2"), (7_458, "localhost")].map(|(id, host)| controller(id, host));
    format(&one, "--standalone");
    let (_one, _two) = (start(&one), join(&two, &one));
    wait_for_hosts(&one, &["h1", "h2"]);
    let running = join(&three, &one);
    three.wait_for_lines(&unreachable(&three));
    wait_for_hosts(&one, &["h1", "h2"]);

    drop(running);
    advertise(&three, "h2");
    let running = start(&three);
    wait_for_hosts(&three, &["h1", "h2", "h2"]);
    drop(running);
    advertise(&three, "localhost");
    let refusals = || three.lines("REQUEST_TIMED_OUT").len();
    let before = refusals();
    let _three = start(&three);
    wait_for("a refused update", TIMEOUT, || {
        (refusals() > before)
            .then_some(())
            .ok_or_else(|| three.log_text())
    });
    wait_for_hosts(&one, &["h1", "h2", "h2"]);
}

#[test]
fn a_leader_on_one_machine_adds_a_local_address_only_if_the_voter_answers_there() {
    needs!(Namespaces);
    let (one, mut two) = (controller(7_459, "h1"), controller(7_460, "localhost"));
    format(&one, "--standalone");
    let _one = start(&one);
    // On the leader's machine, nothing listens on this port.
    two.set("listeners", &format!("CONTROLLER://127.0.0.2:{}", two.port));
    let running = join(&two, &one);
    two.wait_for_lines(&unreachable(&two));
    drop(running);
    two.port = free_port();
    two.set("listeners", &format!("CONTROLLER://127.0.0.1:{}", two.port));
    advertise(&two, "localhost");
    let _two = start(&two);
    wait_for_hosts(&one, &["h1", "localhost"]);
}

/// The first address of the name is that of the new controller itself.
#[test]
fn every_address_of_a_bootstrap_server_is_asked() {
    needs!(Namespaces);
    let (new, mut leader) = (controller(7_461, "127.0.0.1"), controller(7_462, ""));
    leader.port = new.port;
    leader.set("listeners", &format!("CONTROLLER://127.0.0.2:{}", new.port));
    advertise(&leader, "127.0.0.2");
    let _running = [
        (&leader, "--standalone"),
        (&new, "--no-initial-controllers"),
    ]
    .map(|(site, option)| {
        site.set(BOOTSTRAP, &format!("all:{}", new.port));
        format(site, option);
        start(site)
    });
    wait_for_hosts(&new, &["127.0.0.1", "127.0.0.2"]);
}

#[test]
fn a_controller_that_is_formatted_with_the_list_of_all_joins_a_running_quorum() {
    needs!(Namespaces);
    let (one, two) = (controller(7_463, "h1"), controller(7_464, "h2"));
    let voters = initial_controllers(&[(&one, "h1"), (&two, "h2")]);
    format(&one, &option(&voters[..1]));
    let _one = start(&one);
    one.wait_until_it_leads();
    two.set(BOOTSTRAP, &format!("h1:{}", one.port));
    format(&two, &option(&voters));
    let _two = start(&two);
    wait_for_hosts(&one, &["h1", "h2"]);
}
