//! Real S3 servers on loopback.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::ports;
use crate::process::Process;

/// The access key that a server is to accept.
pub const USER: &str = "tester";
/// The secret of the access key.
pub const SECRET: &str = "only-for-tests";
/// The bucket that a new server has.
pub const BUCKET: &str = "backups";
const START: Duration = Duration::from_secs(120);

/// A running server. It is killed when this is dropped.
#[derive(Debug)]
pub struct S3Server {
    /// The server's `host:port`.
    pub address: String,
    /// The file for `store.credentials_file`.
    pub credentials_file: PathBuf,
    process: Process,
}

impl S3Server {
    /// Runs `command` in `directory`, and waits until it listens at `address`. The command has to serve the folder
    /// `served`, whose subfolders are its buckets.
    pub fn start(mut command: Command, directory: &Path, address: String) -> Result<S3Server> {
        std::fs::create_dir_all(directory.join("served").join(BUCKET))?;
        let credentials_file = directory.join("credentials");
        std::fs::write(
            &credentials_file,
            format!("AWS_ACCESS_KEY_ID={USER}\nAWS_SECRET_ACCESS_KEY={SECRET}\n"),
        )?;
        command.current_dir(directory).env("HOME", directory);
        let mut process = Process::spawn("the S3 server", command, &directory.join("log"))?;
        process.await_that("its port", START, || Ok(TcpStream::connect(&address)?))?;
        Ok(S3Server {
            address,
            credentials_file,
            process,
        })
    }

    /// Starts MinIO in `directory`, and waits until it takes writes. `program` is absolute, or a name in `PATH`.
    pub fn minio(program: &Path, directory: &Path) -> Result<S3Server> {
        let address = ports::free_address()?;
        let mut command = Command::new(program);
        command.args(["server", "served", "--quiet", "--address", &address]);
        command.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
        let mut server = S3Server::start(command, directory, address)?;
        server
            .process
            .await_ok(&server.address, "/minio/health/cluster", START)?;
        Ok(server)
    }
}
