//! Tests a static voter with a blank disk whose file does not list the voters.

use std::fs;

use super::{
    crowds::{quorum, wait_for_leader},
    site::exit_code_and_output,
};

#[test]
fn a_blank_voter_without_the_list_stops_and_recovers_with_it() {
    let sites = quorum();
    let _others = [sites[0].start(), sites[1].start()];
    let leader = wait_for_leader(&sites, &[0, 1], &[0, 0]);
    let blank = &sites[2];
    let right_file = fs::read_to_string(blank.file()).expect("a file");
    let without_list = right_file.replace("controller.quorum.voters", "#");
    fs::write(blank.file(), without_list).expect("writes");
    let server = format!("127.0.0.1:{}", sites[leader].port);
    blank.set("controller.quorum.bootstrap.servers", &server);

    let (code, said) = exit_code_and_output(blank.server());
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("Copy controller.quorum.voters"), "{said}");

    // Only a voter that has not trusted its disk logs this.
    fs::write(blank.file(), right_file).expect("writes");
    let _node = blank.start();
    blank.wait_for_lines("caught up with the quorum: this voter votes again");
}
