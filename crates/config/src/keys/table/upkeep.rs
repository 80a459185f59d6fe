//! The keys of unattended operation: backups and notifications.

use super::key;
use crate::keys::Key;
use crate::keys::Kind::{Boolean, Choice, Duration, Integer, Path, Text};

/// The tables `backup` and `notify`.
pub(super) const KEYS: &[Key] = &[
    // [backup]
    key(
        "backup.schedule",
        Choice(&["off", "hourly", "daily", "weekly"]),
        "When each node runs `two-node-ha backup` by itself.",
    )
    .more(
        "two-node-ha-backup.timer starts the backup. `two-node-ha status` warns if a backup has failed, or is \
         overdue. Unless this key is given, the backups from before the first scheduled one are never deleted. See two-node-ha-backup(7).",
    )
    .default("\"daily\""),
    key("backup.time", Text, "The local time of day for a daily or weekly backup, in place of midnight. Each node begins within 20 minutes of it.")
    .optional("\"02:30\""),
    key(
        "backup.directory",
        Path,
        "Where a node keeps its backups. They contain every Secret of the cluster.",
    )
    .default("\"/var/backups/two-node-ha\""),
    key(
        "backup.keep",
        Integer(1, 10_000),
        "How many of the newest backups each node keeps in backup.directory, and how many the cluster keeps in \
         backup.repository.",
    )
    .more(
        "The oldest is deleted once a new one is checked. Files with other names, and those of the \
         other node, are neither counted nor deleted.",
    )
    .default("7"),
    key("backup.keep_daily", Integer(0, 10_000), "For how many days the last backup of the day stays, too.")
    .more("This key and the next two work like the options of `restic forget`, by UTC, for backup.directory and for backup.repository. \
         A backup stays if any key keeps it. A day without a backup is not counted, and the oldest backup stays while days are left.")
    .default("0"),
    key("backup.keep_weekly", Integer(0, 10_000), "The same for weeks, which begin on Monday.")
    .default("0"),
    key("backup.keep_monthly", Integer(0, 10_000), "The same for months.")
    .default("0"),
    key(
        "backup.keep_files",
        Boolean,
        "Whether each node keeps its backups in backup.directory, where they are not encrypted.",
    )
    .more("Default: true without backup.repository, false with it.")
    .optional("true"),
    key(
        "backup.command",
        Text,
        "A shell command that copies each new backup elsewhere. The command gets the file on its standard \
         input, and its name in `$BACKUP_NAME`.",
    )
    .more(
        "It runs as root, and has to exit with 0. The file has every Secret and is not encrypted, so begin with a program \
         that encrypts, such as age(1) with a file of public keys. Nothing is deleted at the other end.",
    )
    .optional("'age -R /etc/two-node-ha.age | rclone rcat remote:k8s/$BACKUP_NAME.age'"),
    key("backup.repository", Text, "A repository of restic, to which the voter sends the datastore and the data of all \
     PersistentVolumeClaims on the storage.")
    .more("It is a directory that both nodes mount, `sftp:USER@HOST:/PATH`, with a port `sftp://USER@HOST:2222//PATH`, \
         `s3:https://HOST/BUCKET`, or any other location of restic. \
         `two-node-ha backup --restic init` creates it.")
    .optional("\"sftp:backup@nas.example.org:/srv/k8s\""),
    key("backup.password_file", Path, "The file with the repository's password, on both nodes. Keep a copy elsewhere: nothing can be \
     restored without the password.")
    .optional("\"/etc/two-node-ha.restic\""),
    key("backup.environment_file", Path, "A file with lines of `NAME=VALUE` for restic, such as `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.")
    .more("It is read as by a shell, but a line that a shell would expand or run is refused.")
    .optional("\"/etc/two-node-ha.restic-env\""),
    key("backup.append_only", Boolean, "Delete no backup in the repository, and leave that to its server.")
    .more("This is for a server that refuses deletions, such as rest-server with `--append-only`.")
    .default("false"),
    key("backup.verify", Choice(&["off", "daily", "weekly", "monthly"]), "How often a backup also checks the repository, and reads the next twelfth of its data back.")
    .default("\"weekly\""),
    key("backup.freeze_timeout", Duration, "How long a pod may be frozen while its claims are cloned. A claim that takes longer is left out of \
     the backup, and the backup counts as failed.")
    .default("\"10s\""),
    // [notify]
    key(
        "notify.command",
        Text,
        "A shell command that sends a message to a person. The command gets the message on its standard \
         input, and its first line in `$SUBJECT`.",
    )
    .more(
        "It runs as root, and has to exit with 0 within a minute. See two-node-ha(8), section \
         NOTIFICATIONS.",
    )
    .optional("'mail -s \"$SUBJECT\" root'"),
    key(
        "notify.webhook",
        Text,
        "A URL to which each message is posted as JSON, with the whole text in the field `text`.",
    )
    .optional("\"https://chat.example.org/hooks/change-me\""),
    key(
        "notify.after",
        Duration,
        "How long something has to be wrong before it is reported. A reboot or a move is usually over by \
         then.",
    )
    .default("\"5min\""),
    key(
        "notify.interval",
        Duration,
        "The least time between two messages of a node.",
    )
    .more("Only the first message that says that a person has to act does not wait for this interval.")
    .default("\"15min\""),
    key(
        "notify.repeat",
        Duration,
        "When a problem that lasts is reported again; with 0 it is reported once.",
    )
    .default("\"24h\""),
];
