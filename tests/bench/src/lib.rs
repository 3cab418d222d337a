//! The benchmarks, which the programs `bench` and `load` run. `docs/understand/performance.md` has their results.
//!
//! | Module | Measures |
//! |---|---|
//! | [`components`] | Sender recovery, execution, the state root, commits and scheduled calls, in process |
//! | [`gas`] | The time and disk space per unit of gas of each precompile function, in process |
//! | [`load`] | Transactions and reads on any Ethereum node, over JSON-RPC |
//! | [`speed`] | Fleets, reads and transfers next to PostgreSQL and anvil, and simulated large networks |
//! | [`fleet_cost`] | The cost of a fleet's messages on four validators |
//! | [`gateway`] | The throughput of one gateway |
//! | [`explorer`] | The explorer on a large network |
//! | [`hostile_member`] | Four validators while one member sends the most costly inputs |
//!
//! They start nodes with the harness of `pervade-tests`, and are a crate of their own so that `make test` does not
//! compile them. `make test-benches` runs their tests.
pub mod components;
pub mod explorer;
pub mod fleet_cost;
pub mod gas;
pub mod gateway;
pub mod hostile_member;
pub mod load;
pub mod speed;
