//! The list of claims, as agents send it and scripts read it.

use serde_json::json;
use two_node_ha_protocol::peer::Response;
use two_node_ha_protocol::storage::Usage;

#[test]
fn an_entry_keeps_its_keys_and_its_states() {
    for state in [
        "bound",
        "released",
        "no-volume",
        "no-data",
        "pending",
        "importing",
    ] {
        let content =
            json!({"bytes": 1, "files": 2, "max_files": 3, "owner": "0:0", "mode": "0777"});
        let list = json!([{"claim": "a/b", "state": state, "volume": "c", "size": 4, "content": content, "pods": ["a/d"]}]);
        let Ok(Response::Claims { entries }) =
            serde_json::from_value(json!({"response": "claims", "entries": list}))
        else {
            panic!("{state} is not read");
        };
        assert_eq!((json!(entries), entries[0].state.name()), (list, state));
    }
}

#[test]
fn the_sums_of_an_agent_that_knows_no_released_bytes_are_read() {
    let usage: Usage =
        serde_json::from_str(r#"{"claims": 1, "claimed": 2, "capacity": 3}"#).unwrap();
    assert_eq!((usage.claimed, usage.released), (2, 0));
}
