//! The forwarder in front of k8s-dqlite's socket, which holds the API server's connections while the database loads.
//!
//! The agent puts a symbolic link to the forwarder in the place of the socket, and k8s-dqlite replaces that link when it
//! begins to listen. So new connections never depend on the forwarder once k8s-dqlite runs. A socket of the forwarder's
//! own in that directory would keep the volume from being unmounted.

use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use two_node_ha_disk::effects;

use super::connection::{HOLD, REDIAL, until_closed};

/// Makes the socket of a stopped datastore lead to the forwarder. The link need not survive a power cut.
pub fn divert(socket: &Path, holding: &Path) -> io::Result<()> {
    if socket.read_link().is_ok_and(|target| target == holding) {
        return Ok(());
    }
    if socket.symlink_metadata().is_ok() {
        effects::remove_file(socket)?;
    }
    effects::symlink(holding, socket)
}

/// Accepts up to `most` clients on `holding`, and passes them on to the datastore's socket.
pub async fn serve(holding: &Path, datastore: &Path, most: usize) -> io::Result<()> {
    let listener = UnixListener::bind(holding)?;
    // The lock allows one attempt to connect at a time, however many clients wait.
    let datastore = Arc::new(Mutex::new(datastore.to_owned()));
    let mut connections = JoinSet::new();
    sd_notify::notify(&[sd_notify::NotifyState::Ready])?;
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        let why = match accepted {
            Ok((client, _)) if connections.len() < most => {
                connections.spawn(forward(client, Arc::clone(&datastore)));
                continue;
            }
            Ok((_closed, _)) => format!("{most} connections are open"),
            Err(error) => error.to_string(),
        };
        tracing::warn!("a connection to {} is refused: {why}", holding.display());
        sleep(Duration::from_millis(100)).await;
    }
}

async fn forward(mut client: UnixStream, datastore: Arc<Mutex<PathBuf>>) -> io::Result<()> {
    let mut early = Vec::new();
    let mut server = tokio::select! {
        dialled = timeout(HOLD, dial(&datastore)) => dialled?,
        ended = until_closed(&mut client, &mut early) => return ended,
    };
    server.write_all(&std::mem::take(&mut early)).await?;
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

async fn dial(datastore: &Mutex<PathBuf>) -> UnixStream {
    let socket = datastore.lock().await;
    let mut waited = false;
    loop {
        // Connect only to a real socket: until the datastore listens, the path is a symlink to this forwarder.
        if socket
            .symlink_metadata()
            .is_ok_and(|found| found.file_type().is_socket())
        {
            if let Ok(stream) = UnixStream::connect(&*socket).await {
                if waited {
                    tracing::info!("passing the waiting connections on to {}", socket.display());
                }
                return stream;
            }
        }
        waited = true;
        sleep(REDIAL).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[test]
    fn a_client_waits_until_the_datastore_replaces_the_link_and_one_beyond_the_limit_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (holding, socket) = (dir.path().join("holding"), dir.path().join("socket"));
        let clients = async {
            // A killed datastore leaves its socket behind.
            drop(UnixListener::bind(&socket)?);
            divert(&socket, &holding)?;
            let mut client = UnixStream::connect(&socket).await?;
            client.write_u8(7).await?;
            assert_eq!(UnixStream::connect(&socket).await?.read(&mut [0]).await?, 0);
            // A forwarder that followed the link would have refused itself by the time it refuses this client.
            assert_eq!(UnixStream::connect(&socket).await?.read(&mut [0]).await?, 0);
            std::fs::remove_file(&socket)?;
            let (mut server, _) = UnixListener::bind(&socket)?.accept().await?;
            assert_eq!(server.read_u8().await?, 7);
            server.write_u8(8).await?;
            assert_eq!(client.read_u8().await?, 8);
            drop(server);
            assert_eq!(client.read(&mut [0]).await?, 0);
            io::Result::Ok(())
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            tokio::select! {
                biased;
                ended = serve(&holding, &socket, 1) => panic!("{ended:?}"),
                done = timeout(Duration::from_secs(30), clients) => done.unwrap().unwrap(),
            }
        });
    }
}
