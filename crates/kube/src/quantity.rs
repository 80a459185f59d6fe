//! Sizes as the API server writes them: a whole number, with a suffix or an exponent.

/// In bytes, rounded up. `None` if it is no size, or does not fit.
pub(super) fn parse(text: &str) -> Option<u64> {
    parse_scaled(text, 1)?.try_into().ok()
}

/// The same in so many parts of one.
pub(super) fn parse_scaled(text: &str, parts: u128) -> Option<u128> {
    let (digits, suffix) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len()),
    );
    let number = parts.checked_mul(digits.parse().ok()?)?;
    let place = |all: &[&str]| i32::try_from(all.iter().position(|one| *one == suffix)?).ok();
    let (base, exponent) = if let Some(place) = place(&["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]) {
        (1024_u128, place)
    } else if let Some(place) = place(&["n", "u", "m", "", "k", "M", "G", "T", "P", "E"]) {
        (1000, place - 3)
    } else {
        (10, suffix.strip_prefix(['e', 'E'])?.parse().ok()?)
    };
    let factor = base.checked_pow(exponent.unsigned_abs())?;
    if exponent < 0 {
        Some(number.div_ceil(factor))
    } else {
        number.checked_mul(factor)
    }
}

/// The server shortens this further.
pub(super) fn format(bytes: u64) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("{}Mi", bytes >> 20),
        10.. => format!("{}Ki", bytes >> 10),
        _ => bytes.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_written_with_a_suffix_where_that_is_exact() {
        assert_eq!(
            [3 << 20, 512 << 10, 1000].map(format),
            ["3Mi", "512Ki", "1000"]
        );
    }

    #[test]
    fn each_form_of_a_size_is_read_and_nothing_overflows() {
        for (text, bytes) in [
            ("1536Mi", 3 << 29),
            ("2G", 2_000_000_000),
            ("5e6", 5_000_000),
            ("1E", 10_u64.pow(18)),
            ("107374182400m", 107_374_183),
            ("7", 7),
        ] {
            assert_eq!(parse(text), Some(bytes), "{text}");
            assert_eq!(parse(&format(bytes)), Some(bytes));
        }
        for text in [
            "",
            "Gi",
            "-1",
            "1.5Gi",
            "16Ei",
            "1e999",
            "1e-2147483648",
            "1é",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
