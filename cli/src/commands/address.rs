//! Parses account addresses.
use alloy_primitives::Address;

/// Parses an address. If it has letters in both cases, they must match its checksum (EIP-55).
pub(super) fn address(text: &str) -> Result<Address, String> {
    let address: Address =
        text.parse().map_err(|_| format!("`{text}` is not an address: expected 40 hexadecimal digits"))?;
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let is_mixed_case = digits != digits.to_lowercase() && digits != digits.to_uppercase();
    if is_mixed_case && !address.to_checksum(None).ends_with(digits) {
        return Err(format!("`{text}` has a wrong checksum, so it may have a typo; copy the address again"));
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::Parser;

    #[test]
    fn rejects_a_typo_in_a_checksummed_address() {
        let text = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
        let expected = address(text).unwrap();
        assert_eq!(address(&text.to_lowercase()), Ok(expected));
        assert_eq!(address(&text[2..]), Ok(expected));
        assert!(address(&text.replace("266", "267")).unwrap_err().contains("checksum"));
    }

    #[test]
    fn commands_refuse_a_mistyped_address() {
        for line in ["thing grant urn:a", "thing show urn:a --owner", "explain urn:a --owner"] {
            let line = format!("pervade {line} 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267");
            let error = Cli::try_parse_from(line.split(' ')).map(drop).unwrap_err();
            assert!(error.to_string().contains("checksum"), "{line}: {error}");
        }
    }
}
