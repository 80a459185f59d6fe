//! Starts a thread that has a name, and runs as long as the agent.

pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    std::thread::Builder::new()
        .name(name.into())
        .spawn(work)
        .map(|_| ())
        .map_err(|error| format!("starting the thread for {name}: {error}"))
}
