//! Why ssh has not logged in, by its own words.

pub(super) const UNKNOWN_HOST: &str = "The host's key is new or has changed";

/// The likely cause, and what to type.
pub(super) fn explain(said: &str, destination: &str) -> String {
    let denied = said
        .lines()
        .find_map(|line| line.split_once(": Permission denied"))
        .map(|(login, _)| login);
    match denied {
        Some(login) if login.starts_with("root@") => {
            "Root is locked on a server from Ubuntu's installer. Name a user who may use sudo: --ssh USER@HOST".into()
        }
        Some(login) => format!(
            "That account knows none of the keys, or AllowUsers there leaves it out: `ssh-copy-id {login}`, or --ssh USER@HOST \
             for another one. `journalctl -u ssh` there has the reason"
        ),
        None if said.contains("Host key verification failed") => {
            format!("{UNKNOWN_HOST}: `ssh {destination} id` shows it, and what to do")
        }
        None if said.contains("Could not resolve") => "The name is not known here: --ssh USER@ADDRESS".into(),
        None if said.contains("Connection refused") => {
            "No sshd listens there: `apt-get install openssh-server`, or --ssh ssh://USER@HOST:PORT".into()
        }
        None if said.contains("connect to host") => "The host is off, or a firewall is between: `ufw status` there".into(),
        None => format!(
            "Only this command needs the login, as root or as a user who may use sudo: --ssh USER@HOST. `ssh {destination} id`, \
             run by hand, shows what is missing"
        ),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_refusal_has_its_own_advice() {
        for (said, advice) in [
            (
                "Permission denied, please try again.\nroot@hatwo: Permission denied (publickey,password).",
                "Root is locked",
            ),
            (
                "admin@hatwo: Permission denied (publickey).",
                "`ssh-copy-id admin@hatwo`",
            ),
            ("Host key verification failed.", "new or has changed"),
            (
                "ssh: Could not resolve hostname hatwo: Name or service not known",
                "USER@ADDRESS",
            ),
            (
                "ssh: connect to host hatwo port 22: Connection refused",
                "No sshd",
            ),
            (
                "ssh: connect to host hatwo port 22: No route to host",
                "is off",
            ),
            ("", "run by hand"),
        ] {
            assert!(super::explain(said, "hatwo").contains(advice), "{said}");
        }
    }
}
