//! Tests common mistakes with whole processes: the exact error message, that nothing on disk has changed, and
//! what continues to work. They do not need Java. Some mount their own file systems, and need root or user
//! namespaces for that.

mod broken_disks;
mod brokers;
mod check;
mod clusters;
mod configuration;
mod containers;
mod crowds;
mod damage;
mod directories;
mod disks;
mod hanging;
mod inherited;
mod names;
mod other_nodes;
mod outputs;
mod refusals;
pub mod site;
mod slow_clients;
mod sockets;
mod threads;
mod unread;
mod voter_addresses;
mod voter_list;
