//! Runs nginx as an object store that supports GET and WebDAV PUT.
use crate::harness::free_ports;
use eyre::{Context, bail};
use std::{
    fs::File,
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

const READY_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(10);
/// The location of nginx on Debian, which is only on root's `PATH`.
const DEBIAN: &str = "/usr/sbin/nginx";

/// A running object store. It is killed when dropped.
#[derive(Debug)]
pub struct ObjectStore {
    objects: PathBuf,
    /// The store's port on 127.0.0.1.
    pub port: u16,
    child: Child,
}

impl ObjectStore {
    /// Starts a store that keeps its objects in `dir`.
    ///
    /// # Errors
    /// Returns an error if nginx is not installed or does not accept connections.
    pub fn start(dir: &Path) -> eyre::Result<Self> {
        let [port] = free_ports()?;
        let (root, objects) = (dir.display(), dir.join("objects"));
        std::fs::create_dir_all(objects.join("ipfs"))?;
        let config = format!(
            "daemon off; master_process off; error_log stderr; pid {root}/pid; events {{}}
             http {{ access_log off; client_body_temp_path {root}/b; proxy_temp_path {root}/p;
                    fastcgi_temp_path {root}/f; uwsgi_temp_path {root}/u; scgi_temp_path {root}/s;
                    server {{ listen 127.0.0.1:{port}; root {root}/objects; location /ipfs/ {{ dav_methods PUT; }} }} }}"
        );
        let file = dir.join("nginx.conf");
        std::fs::write(&file, config)?;
        let log = File::create(dir.join("nginx.log"))?;
        let mut command = Command::new(DEBIAN);
        command.arg("-c").arg(&file).arg("-p").arg(dir).stdin(Stdio::null());
        let child = command.stdout(log.try_clone()?).stderr(log).spawn().wrap_err("failed to start nginx")?;
        let mut store = Self { objects, port, child };
        let started = Instant::now();
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            if let Some(status) = store.child.try_wait()? {
                bail!("nginx exited ({status}); see {}", dir.join("nginx.log").display());
            }
            if started.elapsed() > READY_MAX {
                bail!("nginx is not listening on port {port}");
            }
            std::thread::sleep(POLL);
        }
        Ok(store)
    }

    /// Returns the file of the object that is served at `/ipfs/NAME`.
    pub fn object(&self, name: &str) -> PathBuf {
        self.objects.join("ipfs").join(name)
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
