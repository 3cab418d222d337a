//! Tests of several nodes in one process. They share a real chain, and have their own stores. Nothing runs by itself:
//! a node that a test does not step is offline, and time passes only when the test says so.
mod absences;
mod agent;
mod agreements;
mod enrollment;
mod neighbors;
mod network;
mod pairs;
mod questions;
mod quota;
mod readers;
mod replicas;
mod replication;
mod restore;
mod sender;
