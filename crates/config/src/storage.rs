//! `[storage]`: a second volume, for the claims of applications.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use toml::de::DeTable;

use crate::places::STATE;
use crate::reader::{Fault, Reader};
use crate::schema::{AfterSb, Backing, Config, LossAction, NoCopyPolicy, Storage, Volume};
use crate::upkeep::Schedule;
use crate::{names, rules};

/// mkfs.xfs refuses less than 300 MB.
const SMALLEST: u64 = 320 << 20;

/// One of the two volumes. Code that both share makes its texts from this, which is displayed as the volume's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeKind {
    /// `[volume]`
    Datastore,
    /// `[storage]`
    Storage,
}

impl VolumeKind {
    fn choose<T>(self, datastore: T, storage: T) -> T {
        match self {
            Self::Datastore => datastore,
            Self::Storage => storage,
        }
    }

    /// The name of its table in the configuration.
    #[must_use]
    pub fn table(self) -> &'static str {
        self.choose("volume", "storage")
    }

    /// The key of its TCP port.
    #[must_use]
    pub fn port_key(self) -> &'static str {
        self.choose("drbd.port", "storage.port")
    }

    /// The key that moves its protected copies, if there is one.
    #[must_use]
    pub fn copies_key(self) -> Option<&'static str> {
        self.choose(Some("hooks.copy_dir"), None)
    }

    /// What to type for a command that works on either volume, such as `copies list`.
    #[must_use]
    pub fn command(self, words: &str) -> String {
        format!("two-node-ha {words}{}", self.choose("", " --storage"))
    }
}

impl std::fmt::Display for VolumeKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.choose("the volume", "the storage"))
    }
}

impl Volume {
    /// Whether this is the storage.
    #[must_use]
    pub fn is_storage(&self) -> bool {
        self.is_storage
    }

    /// Which of the two this is.
    #[must_use]
    pub fn kind(&self) -> VolumeKind {
        if self.is_storage {
            VolumeKind::Storage
        } else {
            VolumeKind::Datastore
        }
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

    /// The first volume whose backing file or device has another path in `former`: as it is there, and here.
    #[must_use]
    pub fn find_other_disk<'a>(&'a self, former: &'a Self) -> Option<(&'a Volume, &'a Volume)> {
        let mut both = former.volumes().zip(self.volumes());
        both.find(|(old, new)| old.backing.path() != new.backing.path())
    }

    /// The volumes, the datastore's first.
    pub fn volumes(&self) -> impl DoubleEndedIterator<Item = &Volume> {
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
        default_class: r.boolean(s, "default_class"),
        deletes: r.choice(s, "reclaim") == Some("delete"),
        stop_timeout: r
            .duration(s, "stop_timeout", Duration::ZERO, Duration::from_secs(600))
            .unwrap_or_default(),
        snapshot_schedule: Schedule::named(r.choice(s, "snapshot_schedule")),
        snapshot_keep: r.integer(s, "snapshot_keep").unwrap_or(1),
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
