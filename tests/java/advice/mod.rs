//! Follows the advice of `kraftd status`, and the procedures of the manual.
//!
//! A story brings a [`Stage`] into a bad state. The operator then does only what the findings say, and runs their
//! commands as printed. That must end without a finding, and with every message that had a copy. `--nocapture` shows
//! what was advised.

mod brokers;
mod calm;
mod clients;
mod controllers;
mod histories;
pub mod manual;
mod mistakes;
mod moves;
mod operator;
mod pairs;
mod procedures;
mod secured;
mod setup;
mod shell;
mod stage;
mod views;

use kraftd::status::Code;
use testing::needs;

use self::stage::Stage;

/// Makes a test of each story. It does not compile unless every code has one. Only the long run has the stories in
/// brackets.
macro_rules! stories {
    ($($code:ident: $($module:ident::$story:ident),* $([$($long_module:ident::$long:ident),+])?;)*) => {
        $(
            $(#[test]
            fn $story() {
                needs!(Strace);
                $module::$story().heal(&[Code::$code]);
            })*
            $($(#[test]
            #[ignore = "scripts/test-long.sh runs it"]
            fn $long() {
                needs!(Strace);
                $long_module::$long().heal(&[Code::$code]);
            })+)?
        )*

        const _: fn(Code) -> fn() -> Stage = |code| match code {
            $(Code::$code => [$($module::$story,)* $($($long_module::$long,)+)?][0],)*
        };
    };
}

stories! {
    ControllersDown:
        controllers::a_controller_is_stopped,
        controllers::a_dynamic_voter_has_lost_its_disk
        [controllers::all_dynamic_voters_are_stopped,
        controllers::a_file_has_the_wrong_port,
        controllers::a_static_voter_has_lost_its_disk,
        controllers::two_dynamic_voters_have_lost_their_disks];
    ControllersUnreachable: controllers::a_controller_hangs [controllers::a_static_host_is_lost, controllers::a_dynamic_host_is_lost];
    UnresolvedName: controllers::a_file_has_the_wrong_name;
    WrongAddress: controllers::a_file_swaps_two_addresses;
    SecurityMismatch: controllers::a_controller_has_another_password, secured::a_new_controller_has_a_wrong_password,
        secured::the_nodes_are_no_super_users, secured::one_follower_has_other_super_users;
    CertificateExpires: secured::all_certificates_have_expired;
    NotChecked: secured::the_monitor_may_only_describe, controllers::a_file_names_the_directory_of_another_node;
    WrongCluster: controllers::a_controller_has_another_cluster_id, controllers::each_new_controller_has_its_own_cluster_id;
    SlowDisk: controllers::the_local_disk_stalls;
    LocalNodeSilent: controllers::the_file_is_on_another_host;
    NoLeader: controllers::the_voters_do_not_reach_each_other;
    NoVoters: controllers::a_file_has_lost_its_voters
        [controllers::no_controller_was_formatted_as_a_voter, controllers::a_new_controller_has_the_wrong_servers];
    CommitsStalled: controllers::the_disks_of_both_followers_stall, controllers::the_followers_no_longer_reach_their_leader;
    UnrecordedAddress: controllers::a_dynamic_voter_advertises_a_closed_port;
    VoterCopying: controllers::a_voter_copies_slowly;
    VoterBehind: controllers::a_remote_disk_stalls;
    NewDirectory: controllers::a_dynamic_voter_was_formatted, secured::a_secured_voter_was_formatted
        [controllers::a_variable_names_the_cluster];
    NotAVoter: controllers::two_controllers_were_never_added;
    LostMajority: histories::two_static_voters_were_formatted [histories::two_dynamic_voters_were_formatted];
    SplitHistory: histories::two_voters_have_different_histories;
    OtherHistory: histories::a_voter_has_run_alone;
    NewerLog: histories::the_only_controller_was_formatted;
    SeveralQuorums: histories::all_controllers_were_formatted_as_standalone;
    VotersAddedTooEarly: histories::the_only_voter_got_two_more;
    VotersDiffer: controllers::a_file_omits_a_voter;
    OutdatedFile: controllers::a_file_lists_a_removed_voter [controllers::a_voter_has_moved];
    OldVoterIds: brokers::a_file_has_the_old_ids;
    UnregisteredNode: brokers::a_new_broker_has_the_old_ids;
    BrokersDown:
        brokers::all_brokers_are_stopped,
        brokers::the_last_broker_in_sync_is_lost,
        brokers::the_cluster_has_shrunk
        [brokers::a_broker_has_lost_its_disk,
        brokers::only_the_brokers_know_their_minimum,
        brokers::a_broker_will_not_return,
        brokers::a_broker_was_unregistered_before_its_drain,
        brokers::an_empty_broker_will_not_return,
        brokers::two_brokers_have_older_copies,
        brokers::a_disk_is_lost_at_an_old_metadata_version,
        brokers::a_broker_has_another_cluster_id,
        brokers::a_reassignment_waits_for_a_lost_broker,
        brokers::the_last_broker_in_sync_was_unregistered];
    BrokerUnreachable: brokers::a_broker_advertises_the_wrong_address;
    SharedAddress: [clients::a_broker_has_the_address_of_another];
    TopicRefused: clients::there_are_too_few_brokers_for_the_offsets [clients::a_drain_has_left_too_few_brokers_for_the_offsets];
    BrokerRefused: brokers::a_broker_is_too_old;
    BrokerDiskMissing:
        brokers::a_failed_disk_can_be_repaired
        [brokers::a_disk_with_followers_is_lost,
        brokers::a_disk_with_the_newest_messages_is_lost,
        brokers::a_disk_has_another_id,
        brokers::an_empty_broker_runs_beside_two_older_copies,
        brokers::an_empty_broker_runs_under_java,
        brokers::an_empty_broker_runs_under_java_while_the_other_is_stopped];
    LeaderStartedOver: brokers::a_volume_was_not_mounted;
    ReplicasOutOfSync: brokers::a_leader_advertises_the_wrong_address [brokers::a_throttle_was_left_behind];
    MovesBlocked: moves::a_target_is_in_maintenance [moves::a_plan_is_given_up, moves::another_tool_reassigns, moves::another_tool_keeps_a_lost_replica];
    MovesStalled: [moves::the_throttle_is_too_low];
    DrainIncomplete: moves::a_drain_has_left_an_offline_replica;
    AllInMaintenance: moves::no_maintenance_was_ended;
}

#[test]
fn each_code_has_a_heading() {
    let page = manual::page(manual::TROUBLESHOOTING);
    let headings = page.lines().filter_map(|line| line.strip_prefix("### "));
    let codes = Vec::from_iter(headings.filter(|it| !it.contains(' ')));
    assert_eq!(codes, Vec::from_iter(Code::ALL.iter().map(|it| it.name())));
}
