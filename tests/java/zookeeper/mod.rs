//! Clusters move from ZooKeeper to kraftd, with the steps of docs/ZOOKEEPER.md. All programs are real.

mod first_start;
mod obstacles;
mod old_cluster;
mod reading;
mod records;
mod untidy;
mod way_back;
