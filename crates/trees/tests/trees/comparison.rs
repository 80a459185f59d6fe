use std::path::Path;
use std::process::Command;

use two_node_ha_sample::skip_without;
use two_node_ha_trees::random::{expect_same, grow, make_acl, set_attribute, write_small_holes};
use two_node_ha_trees::{Aspect, Digests, Entry, Error, Pair, Walk, create_sparse, pair};

fn run(directory: &Path, script: &str) {
    let mut shell = Command::new("bash");
    let status = shell.args(["-ec", script]).current_dir(directory).status();
    assert!(status.unwrap().success(), "{script}");
}

fn describe(top: &Path) -> impl Iterator<Item = Result<Entry, Error>> {
    let mut digests = Digests::default();
    Walk::flushing(top).map(move |entry| digests.complete(top, entry?, &|| true))
}

fn compare(original: &Path, copy: &Path) -> impl Iterator<Item = Pair> {
    let pairs = pair(describe(original), describe(copy)).map(Result::unwrap);
    pairs.filter(|pair| pair.find_difference().is_some())
}

#[test]
fn each_loss_is_found_and_mended_if_the_description_has_what_it_takes() {
    skip_without!(ROOT);
    let root = tempfile::tempdir().unwrap();
    let [original, copy] = ["original", "copy"].map(|name| root.path().join(name));
    run(
        root.path(),
        r"mkdir original; cd original; echo a >a; ln a b; echo c >c; cp c d; ln -s $'\377' link; touch acl label",
    );
    write_small_holes(&original.join("holes"), 20);
    set_attribute(
        &original.join("acl"),
        b"system.posix_acl_access",
        &make_acl(33),
    );
    set_attribute(&original.join("label"), b"user.label", b"x");
    run(&original, "touch -hd @7 * .");
    for (loss, aspect, is_mended) in [
        ("rm c", Aspect::Missing, false),
        ("rm b", Aspect::Missing, true),
        ("touch e", Aspect::Extra, false),
        ("rm c; mkfifo c", Aspect::Kind, false),
        ("echo x >c", Aspect::Content, false),
        (
            "printf x | dd of=holes bs=1 seek=9000 conv=notrunc status=none",
            Aspect::Content,
            false,
        ),
        ("rm b; cp a b", Aspect::Links, true),
        ("ln -f c d", Aspect::Links, false),
        (r"ln -sf $'\357\277\275' link", Aspect::Target, true),
        ("cat ../original/holes >holes", Aspect::Holes, true),
        ("chown -h :26 link", Aspect::Owner, true),
        ("rm acl; install -m 770 /dev/null acl", Aspect::Acl, true),
        ("chmod u+s c", Aspect::Mode, true),
        ("rm label; touch label", Aspect::Attributes, true),
    ] {
        run(
            root.path(),
            &format!("rm -rf copy; cp -a original copy; cd copy; {loss}; touch -hd @7 * ."),
        );
        let found = Vec::from_iter(compare(&original, &copy));
        assert_eq!(
            Vec::from_iter(found.iter().map(Pair::find_difference)),
            [Some(aspect)],
            "{loss}"
        );
        assert_eq!(found[0].mend(&copy, &|| true).unwrap(), is_mended, "{loss}");
        assert_eq!(
            compare(&original, &copy).count(),
            usize::from(!is_mended),
            "{loss}"
        );
    }
}

#[test]
fn a_copy_of_a_random_tree_that_has_only_the_content_becomes_the_same() {
    skip_without!(ROOT);
    for seed in 0..8 {
        let root = tempfile::tempdir().unwrap();
        let [original, copy] = ["original", "copy"].map(|name| root.path().join(name));
        std::fs::create_dir(&original).unwrap();
        grow(&original, seed, 40);
        run(
            root.path(),
            "cp -RP --sparse=never --reflink=never original copy",
        );
        let mended = compare(&original, &copy).map(|pair| pair.mend(&copy, &|| true).unwrap());
        assert!(mended.filter(|is| *is).count() > 20, "{seed}");
        assert_eq!(
            compare(&original, &copy)
                .next()
                .map(|pair| pair.to_string()),
            None
        );
        expect_same(&original, &copy);
    }
}

#[test]
fn a_known_digest_is_used_only_while_the_file_is_untouched() {
    let root = tempfile::tempdir().unwrap();
    let (top, mut digests) = (root.path(), Digests::default());
    let mut read = |is_settled| {
        let entry = Walk::new(top).last().unwrap().unwrap();
        let entry = digests.complete(
            top,
            Entry {
                is_settled,
                ..entry
            },
            &|| true,
        );
        (entry.unwrap().digest, digests.list_stamps().len() / 16)
    };
    run(top, "echo old >file; touch -d @7 file");
    let (old, known) = read(false);
    assert_eq!((known, read(true).1), (0, 1));
    run(
        top,
        "was=$(stat -c %z file); until echo new >file; touch -d @7 file; [ \"$(stat -c %z file)\" != \"$was\" ]; do :; done",
    );
    assert_ne!(read(true).0, old);
}

#[test]
fn nothing_is_made_or_linked_through_a_symbolic_link() {
    let root = tempfile::tempdir().unwrap();
    run(
        root.path(),
        "mkdir top outside; touch outside/secret top/own; ln -s ../outside top/link",
    );
    let (top, file) = (root.path().join("top"), |path: &str, first: &str| Entry {
        path: path.into(),
        first_name: first.into(),
        mode: 0o100_600,
        ..Entry::default()
    });
    assert!(
        create_sparse(&top, &file("link/new", ""))
            .unwrap()
            .is_none()
    );
    for original in [file("stolen", "link/secret"), file("link/planted", "own")] {
        let pair = Pair {
            original: Some(original),
            copy: None,
        };
        assert!(!pair.mend(&top, &|| true).unwrap(), "{pair}");
    }
}
