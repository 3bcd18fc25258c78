//! Tests with real files and processes: the commands, the configuration, the log and the server.

mod cli {
    mod adopt;
    mod adopt_interrupted;
    mod backup;
    mod check_connections;
    mod cluster_command;
    mod combined;
    pub mod config_commands;
    mod dump;
    mod elect;
    pub mod folder;
    mod history;
    pub mod home;
    pub mod inspect;
    mod install_scripts;
    mod launcher;
    mod manual;
    pub mod moves;
    mod plans;
    mod quickstart;
    mod recover;
    mod scripting;
    mod selections;
    mod split;
    pub mod start_script;
    mod status_causes;
    mod status_file;
    mod status_health;
    mod status_jq;
    mod status_restarts;
    mod status_verdict;
    mod stop_script;
    mod storage_tool;
    mod systemd;
    mod zookeeper;
}

mod config {
    mod document;
    mod encodings;
    mod guards;
    pub mod properties;
    mod slips;
    mod sources;
    mod start;
    mod strimzi;
}

mod log {
    mod damage;
    mod engine;
    mod java_directories;
    mod model;
    mod secrets;
    mod stored_formats;
    pub mod support;
}

mod server {
    mod browser;
    pub mod controllers;
    mod dashboards;
    mod identity_provider;
    mod monitoring;
    mod page;
    pub mod sasl;
    mod tls;
    mod voters_in_log;
}

mod brokers;
mod bug_bank;
mod mistakes;
mod stopping;
mod test_commands;
mod test_filters;
mod tidy;

use testing::programs;
