//! `[storage]`: a second volume, for the claims of applications.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use toml::de::DeTable;

use crate::places::STATE;
use crate::reader::{Fault, Reader};
use crate::schema::{AfterSb, Backing, Config, LossAction, NoCopyPolicy, Storage, Volume};
use crate::{names, rules};

/// mkfs.xfs refuses less than 300 MB.
const SMALLEST: u64 = 320 << 20;

/// What a text about the datastore's volume says, and what it has to say about the storage.
const WORDS: [(&str, &str); 11] = [
    ("the volume", "the storage"),
    ("volume.size", "storage.size"),
    ("[volume]", "[storage]"),
    ("drbd.port", "storage.port"),
    ("two-node-ha alone", "two-node-ha alone --storage"),
    ("two-node-ha verify", "two-node-ha verify --storage"),
    ("copies list", "copies list --storage"),
    ("copies make", "copies make --storage"),
    ("copies drop", "copies drop --storage"),
    ("split-brain show", "split-brain show --storage"),
    ("split-brain resolve", "split-brain resolve --storage"),
];

impl Volume {
    /// Whether this is the storage.
    #[must_use]
    pub fn is_storage(&self) -> bool {
        self.is_storage
    }

    /// Fits a message of the code that both volumes share, with its keys and commands, to this one.
    #[must_use]
    pub fn reword(&self, text: &str) -> String {
        let words = WORDS.iter().filter(|_| self.is_storage());
        words.fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }
}

impl Config {
    /// This configuration with the storage in the place of the volume, for all code that handles a DRBD resource.
    #[must_use]
    pub fn for_storage(&self) -> Option<Self> {
        let storage = self.storage.as_ref()?;
        let mut c = self.without_storage();
        c.volume = storage.volume.clone();
        c.drbd.port = storage.port;
        // Files cannot be merged, and no trouble of the storage may move the voter or reset its node (V2).
        (c.drbd.after_sb_1pri, c.drbd.after_sb_2pri) = (AfterSb::Disconnect, AfterSb::Disconnect);
        let hooks = &mut c.hooks;
        for action in [
            &mut hooks.on_local_io_error,
            &mut hooks.on_pri_lost,
            &mut hooks.on_pri_lost_after_sb,
            &mut hooks.on_pri_on_incon_degr,
            &mut hooks.on_out_of_sync,
            &mut hooks.on_quorum_lost,
        ] {
            *action = LossAction::None;
        }
        hooks.no_copy = NoCopyPolicy::Proceed;
        hooks.copy_dir = match &c.volume.backing {
            Backing::File { path, .. } => path.with_file_name(".two-node-ha-storage-copies"),
            Backing::Device(_) => Path::new(STATE).join("storage-copies"),
        };
        c.pacemaker.drbd_resource = Storage::DRBD.into();
        c.pacemaker.drbd_clone = Storage::CLONE.into();
        c.pacemaker.fs_resource = Storage::ROLE.into();
        c.pacemaker.failover_resource = Storage::ROLE.into();
        Some(c)
    }

    /// This configuration as if it had no `[storage]`.
    #[must_use]
    pub fn without_storage(&self) -> Self {
        Self {
            storage: None,
            ..self.clone()
        }
    }

    /// The configuration of each volume, the datastore's first.
    pub fn per_volume(&self) -> impl Iterator<Item = Cow<'_, Self>> {
        [Cow::Borrowed(self)]
            .into_iter()
            .chain(self.for_storage().map(Cow::Owned))
    }

    /// The volumes, the datastore's first.
    pub fn volumes(&self) -> impl Iterator<Item = &Volume> {
        [&self.volume]
            .into_iter()
            .chain(self.storage.iter().map(|storage| &storage.volume))
    }
}

pub(crate) fn read<'t>(r: &mut Reader<'_>, root: &'t DeTable<'t>) -> Option<Storage> {
    root.get("storage")?;
    let s = &r.section(Some(root), "storage");
    let device = r.path(s, "device", rules::drbd_device).unwrap_or_default();
    let minor = rules::minor(&device).unwrap_or_default();
    let file = r.path(s, "backing_file", names::backing_file);
    let disk = r.path(s, "backing_device", names::backing_device);
    let size = r.size(s, "size", SMALLEST, 1 << 50);
    rules::storage::check_backing(r);
    if file.is_none() {
        r.mark_unusable("storage.backing_file", 0);
    }
    let volume = Volume {
        resource: r
            .text(s, "resource", names::drbd_resource)
            .unwrap_or_default(),
        device,
        minor,
        backing: match (file, disk) {
            (None, Some(disk)) => Backing::Device(disk),
            (file, _) => Backing::File {
                path: file.unwrap_or_default(),
                symlink: format!("/dev/lodrbd{minor}").into(),
                size: size.unwrap_or_default(),
                direct_io: true,
            },
        },
        mount_point: r
            .path(s, "mount_point", check_mount_point)
            .unwrap_or_default(),
        fstype: "xfs".into(),
        mount_options: Vec::new(),
        is_storage: true,
    };
    Some(Storage {
        volume,
        port: r.port(s, "port").unwrap_or_default(),
        class: r.text(s, "class", check_class).unwrap_or_default(),
        default_class: r.boolean(s, "default_class").unwrap_or_default(),
        deletes: r.choice(s, "reclaim") == Some("delete"),
        stop_timeout: r
            .duration(s, "stop_timeout", Duration::ZERO, Duration::from_secs(600))
            .unwrap_or_default(),
    })
}

fn check_class(text: &str) -> Result<(), Fault> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    if text.len() < 64
        && text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || c == '-')
    {
        return Ok(());
    }
    Err(format!("`{text}` is not the name of a class: up to 63 small letters and digits, with `-` between them").into())
}

/// xfs_quota splits its commands at blanks.
fn check_mount_point(text: &str) -> Result<(), Fault> {
    if !text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/-_.".contains(c))
    {
        return Err(
            format!("`{text}` may have only letters, digits, `/`, `-`, `_` and `.`").into(),
        );
    }
    names::mount_point(text)
}
