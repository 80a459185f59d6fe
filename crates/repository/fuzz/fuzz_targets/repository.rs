#![no_main]

// The whole crate would bring D-Bus and TLS along.
#[path = "../../src/catalog.rs"]
#[allow(dead_code, reason = "only the crate itself writes tags")]
mod catalog;
#[path = "../../src/environment.rs"]
mod environment;

use catalog::Catalog;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for (name, value) in environment::parse(bytes).unwrap_or_default() {
        assert!(!name.contains(['=', '\0']) && !value.contains('\0'));
    }
    let catalog = Catalog::parse(bytes).unwrap_or_default();
    for new in &catalog.backups {
        assert!(catalog::is_name(&new.name));
        catalog::list_expired(catalog.backups.iter().rev(), new, 1);
    }
});
