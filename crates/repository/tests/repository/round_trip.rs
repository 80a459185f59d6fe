use std::env::temp_dir;
use std::fs;

use serde_json::json;
use two_node_ha_repository::fill::Filling;
use two_node_ha_sample::skip_without;

use super::exactness::open_last;
use super::site::Site;

#[test]
fn every_kind_of_file_comes_back_also_by_restic_alone_and_a_claim_can_opt_out() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &["db", "db.2", "cache", "scratch"]);
    site.api.claims[2]["metadata"]["annotations"] = json!({"two-node-ha/backup": "Off"});
    site.api.claims[3]["metadata"]["ownerReferences"] =
        json!([{"kind": "Pod", "controller": true}]);
    site.run(r#"cd db; echo b >one; ln one two; ln -s /nowhere link; mkfifo pipe; truncate -s 9M holes; echo c >$'new\nline\377'; mkdir -m 2750 claims; chown 999:26 claims .; chmod 700 ."#);
    site.back_up();
    let list = |top: &str| {
        site.run(&format!("cd {top}; (find . -printf '%p %y %m %U:%G %n %l\n' -type f -printf '%T@\n' -exec cksum {{}} +) | sort"))
    };
    site.run("restic restore latest --tag claims --target stock; restic dump latest --tag datastore /datastore.tar | tar -xO two-node-ha.toml | grep 'as it was'");
    assert_eq!(list("stock/claims/shop/db"), list("db"));
    assert_eq!(site.run("echo -n $(ls stock/claims/shop)"), "db db.2");

    let ((backup, opened), data) = (open_last(&site), site.at("mnt/drbd1/claims/cache/data"));
    let filling = Filling {
        restic: &site.open(&|_| ()).unwrap(),
        backup: &backup,
        descriptions: opened.descriptions.as_ref(),
    };
    for saved in &opened.manifest.claims {
        filling.fill(saved, &data).unwrap();
        assert_eq!(list("cache"), list(&saved.volume));
    }
}

#[test]
fn further_names_of_a_file_and_holes_use_nothing() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    site.run("cd db; head -c 1M /dev/urandom >0; for i in {1..9}; do ln 0 $i; done; truncate -s 9M holes");
    assert_eq!(site.back_up().manifest.claims[0].bytes, 1 << 20);
}

#[test]
fn the_claims_of_a_pod_are_of_one_moment() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &["data", "log"]);
    site.add_pod(&["data", "log"]);
    site.start_container("while :; do echo >>log/rows; echo >>data/rows; done");
    site.run("touch data/{1..500}; until [ -s data/rows ]; do sleep 0.1; done");
    let saved = site.back_up().manifest.claims;
    assert!(
        saved[0].bytes > 0 && saved[1].bytes - saved[0].bytes <= 1,
        "{saved:?}"
    );
    assert!(
        fs::metadata(site.at("data/rows")).unwrap().len() > saved[0].bytes,
        "it is still frozen"
    );
}

#[test]
fn an_unchanged_file_is_not_read_again_and_one_that_keeps_its_length_and_time_is() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    site.run("echo old >db/file; touch -d @7 db/file; head -c 5M /dev/zero >db/grown");
    assert!(site.back_up().manifest.claims[0].needs > 5 << 20);
    site.run("chmod $(stat -c %a db/file) db/file");
    let said = std::cell::RefCell::new(String::new());
    site.send(&|line| said.borrow_mut().push_str(line)).unwrap();
    assert!(said.borrow().contains(" 2 unmodified"), "{said:?}");
    site.run("echo new >db/file; touch -d @7 db/file");
    site.back_up();
    site.run("restic dump latest --tag claims /claims/shop/db/file | grep new; mkdir -p mnt/drbd1/new/data");
    let (backup, opened) = open_last(&site);
    let filling = Filling {
        restic: &site.open(&|_| ()).unwrap(),
        backup: &backup,
        descriptions: opened.descriptions.as_ref(),
    };
    let data = site.at("mnt/drbd1/new/data");
    filling.fill(&opened.manifest.claims[0], &data).unwrap();
}
