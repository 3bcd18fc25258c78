//! All tests that need neither Java nor a simulated cluster, in one binary. Their folders are those of `src`.

mod cli {
    mod cluster_command;
    mod combined;
    pub mod config_commands;
    mod dump;
    pub mod home;
    mod install_scripts;
    mod manual;
    mod quickstart;
    mod recover;
    mod split;
    pub mod start_stop;
    mod status_file;
    mod status_health;
    mod storage_tool;
}

mod config {
    mod document;
    mod encodings;
    pub mod properties;
    mod slips;
    mod sources;
    mod start;
}

mod controller {
    mod access;
    mod api_document;
    pub mod envelope;
    mod fencing;
    mod measurements;
    mod never_emits;
    mod steps;
    mod whole;
}

mod log {
    mod damage;
    mod engine;
    mod java_directories;
    mod model;
    mod secrets;
    pub mod support;
}

mod metadata {
    mod configs;
    mod features;
    mod image;
    mod properties;
    mod reassignments;
    mod scripts;
    pub mod support;
}

mod raft {
    mod alone;
    mod scripts;
}

mod server {
    mod browser;
    mod controllers;
    mod dashboards;
    mod monitoring;
    mod page;
    mod sasl;
    mod tls;
    mod voters_in_log;
}

mod bug_bank;
mod stopping_scripts;
mod tidy;

use testing::{broker, metadata_world, programs, quorum, script};
