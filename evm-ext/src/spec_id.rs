//! Maps the active forks of a block to a revm [`SpecId`].
use pervade_chainspec::{BlockForks, EthereumHardfork as Fork};
use revm::primitives::hardfork::SpecId;

const NEWEST_FIRST: [(Fork, SpecId); 14] = [
    (Fork::Osaka, SpecId::OSAKA),
    (Fork::Prague, SpecId::PRAGUE),
    (Fork::Cancun, SpecId::CANCUN),
    (Fork::Shanghai, SpecId::SHANGHAI),
    (Fork::Paris, SpecId::MERGE),
    (Fork::London, SpecId::LONDON),
    (Fork::Berlin, SpecId::BERLIN),
    (Fork::Istanbul, SpecId::ISTANBUL),
    (Fork::Petersburg, SpecId::PETERSBURG),
    (Fork::Constantinople, SpecId::PETERSBURG),
    (Fork::Byzantium, SpecId::BYZANTIUM),
    (Fork::SpuriousDragon, SpecId::SPURIOUS_DRAGON),
    (Fork::Tangerine, SpecId::TANGERINE),
    (Fork::Homestead, SpecId::HOMESTEAD),
];

/// Returns the revm spec for a block. revm has none for Constantinople, which therefore runs as Petersburg (see
/// [`BlockForks::has_net_gas_metering`]).
pub fn spec_id(forks: &BlockForks<'_>) -> SpecId {
    let newest = NEWEST_FIRST.iter().find(|(fork, _)| forks.is_active(*fork));
    newest.map_or(SpecId::FRONTIER, |(_, spec)| *spec)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_chainspec::ChainSpec;

    fn chain(config: &str) -> ChainSpec {
        let json =
            format!(r#"{{"config": {config}, "gasLimit": "0x5f5e100", "difficulty": "0x20000", "alloc": {{}}}}"#);
        ChainSpec::from_json("test.json", json.as_bytes()).unwrap()
    }

    /// Forks activate every three blocks. The merge activates by total difficulty, and later forks by time.
    const FORKS: &str = r#"{
        "chainId": 7, "homesteadBlock": 0, "eip150Block": 3, "eip155Block": 6, "eip158Block": 6, "byzantiumBlock": 9,
        "constantinopleBlock": 12, "petersburgBlock": 15, "istanbulBlock": 18, "muirGlacierBlock": 21,
        "berlinBlock": 24, "londonBlock": 27, "arrowGlacierBlock": 30, "grayGlacierBlock": 33, "mergeNetsplitBlock": 36,
        "shanghaiTime": 390, "cancunTime": 420, "pragueTime": 450, "osakaTime": 480,
        "terminalTotalDifficulty": 4732352, "depositContractAddress": "0x00000000000000000000000000000000000000dd"
    }"#;

    #[test]
    fn selects_newest_active_fork() {
        let spec = chain(FORKS);
        for (number, timestamp, merged, expected) in [
            (0, 0, false, SpecId::HOMESTEAD),
            (2, 20, false, SpecId::HOMESTEAD),
            (3, 30, false, SpecId::TANGERINE),
            (6, 60, false, SpecId::SPURIOUS_DRAGON),
            (9, 90, false, SpecId::BYZANTIUM),
            (12, 120, false, SpecId::PETERSBURG),
            (15, 150, false, SpecId::PETERSBURG),
            (18, 180, false, SpecId::ISTANBUL),
            (23, 230, false, SpecId::ISTANBUL),
            (24, 240, false, SpecId::BERLIN),
            (27, 270, false, SpecId::LONDON),
            (36, 360, false, SpecId::LONDON),
            (36, 360, true, SpecId::MERGE),
            (38, 389, true, SpecId::MERGE),
            (39, 390, true, SpecId::SHANGHAI),
            (42, 420, true, SpecId::CANCUN),
            (45, 450, true, SpecId::PRAGUE),
            (48, 480, true, SpecId::OSAKA),
            (99, 999, true, SpecId::OSAKA),
            (99, 999, false, SpecId::LONDON),
            (u64::MAX, u64::MAX, true, SpecId::OSAKA),
        ] {
            let found = spec_id(&spec.forks_at(number, timestamp, merged));
            assert_eq!(found, expected, "block {number}, merged {merged}");
        }
    }

    #[test]
    fn chain_without_forks_uses_frontier() {
        let spec = chain(r#"{"chainId": 1}"#);
        assert_eq!(spec_id(&spec.forks_at(u64::MAX, u64::MAX, false)), SpecId::FRONTIER);
    }

    #[test]
    fn dao_fork_does_not_change_spec() {
        let spec = chain(&FORKS.replacen('{', r#"{"daoForkBlock": 2, "daoForkSupport": true, "#, 1));
        assert_eq!(spec_id(&spec.forks_at(2, 0, false)), SpecId::HOMESTEAD);
    }
}
