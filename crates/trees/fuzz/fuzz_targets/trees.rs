#![no_main]

use std::path::Component;

use two_node_ha_trees::{Reader, Room, pair};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let bytes = [b"two-node-ha files 1\n", bytes].concat();
    let (Ok(one), Ok(same)) = (Reader::new(&bytes[..]), Reader::new(&bytes[..])) else {
        return;
    };
    let mut room = Room::default();
    for pair in pair(one, same).map_while(Result::ok) {
        assert_eq!(pair.find_difference(), None);
        let entry = pair.original.unwrap();
        let mut names = entry.as_path().components();
        assert!(names.all(|name| matches!(name, Component::Normal(_))));
        room.add(&entry);
    }
});
