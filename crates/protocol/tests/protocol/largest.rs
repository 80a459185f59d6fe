//! A peer's response may have any number: it is read or refused, and printed, without a panic.

use serde_json::Value;
use two_node_ha_protocol::peer::Response;
use two_node_ha_sample::contract::fixtures;

/// The paths of all numbers in a value, as JSON pointers.
fn numbers(value: &Value, at: &str, found: &mut Vec<String>) {
    match value {
        Value::Number(_) => found.push(at.to_owned()),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                numbers(item, &format!("{at}/{index}"), found);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                numbers(field, &format!("{at}/{name}"), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Prints everything that a person gets to see.
fn tell(response: &Response) {
    let mut told = format!("{response:?}");
    if let Response::Bundle { astray, .. } = response {
        for astray in astray.values() {
            told += &astray.to_string();
        }
    }
    assert!(!told.is_empty());
}

#[test]
fn the_largest_number_in_any_field_is_displayed_without_a_panic() {
    let mut tried = Vec::new();
    for name in ["peer-responses.jsonl", "peer-status.jsonl"] {
        for line in fixtures(env!("CARGO_MANIFEST_DIR")).read(1, name).lines() {
            let whole: Value = serde_json::from_str(line).unwrap();
            let mut places = Vec::new();
            numbers(&whole, "", &mut places);
            for place in places {
                // The largest number that fits: the field may have fewer bits.
                let largest = [64, 63, 32, 31, 16, 8].map(|bits| u64::MAX >> (64 - bits));
                let with = |number: u64| {
                    let mut changed = whole.clone();
                    *changed.pointer_mut(&place).unwrap() = number.into();
                    serde_json::from_value::<Response>(changed).ok()
                };
                if let Some(response) = largest.into_iter().find_map(with) {
                    tell(&response);
                    tried.push(place);
                }
            }
        }
    }
    let times = tried.iter().filter(|place| place.starts_with("/astray/"));
    assert!(times.count() >= 4 && tried.len() > 30, "{tried:?}");
}
