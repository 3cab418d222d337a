//! Tests what a platform needs from a node: mounted settings, an access log, and rotating keys of an identity provider.
use crate::access::{RunningNode, free_ports, http, pervade, succeed};
use pervade_testkit::Process;
use std::{
    fs::{self, Permissions},
    io::{BufRead, BufReader},
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Stdio,
};

#[test]
fn member_runs_and_is_backed_up_with_files_that_kubernetes_has_mounted() {
    let (dir, [port]) = (tempfile::tempdir().unwrap(), free_ports());
    let (dir, mount) = (dir.path(), dir.path().join("mount"));
    succeed(dir, "member init a --host 127.0.0.1 --dir a");
    succeed(dir, "genesis new --chain-id 7 --out genesis.json a.member.json");
    succeed(dir, "member join genesis.json --dir a");
    fs::create_dir(&mount).unwrap();
    fs::rename(dir.join("a"), mount.join("..2027")).unwrap();
    symlink("..2027", mount.join("..data")).unwrap();
    for file in fs::read_dir(mount.join("..data")).unwrap().map(Result::unwrap) {
        fs::set_permissions(file.path(), Permissions::from_mode(0o440)).unwrap();
        symlink(Path::new("..data").join(file.file_name()), mount.join(file.file_name())).unwrap();
    }
    let flags = "--config node.toml --datadir ../data --metrics 127.0.0.1:0 --addr 127.0.0.1 --port 0";
    let node = RunningNode::start(&mount, port, flags);
    node.wait_until("it is healthy", || http(port, "GET /health", "").contains("200 OK"));
    assert!(!succeed(dir, "backup backup --dir mount --datadir data").contains("outside"));
    let manifest = fs::read_to_string(dir.join("backup/manifest.json")).unwrap();
    assert_eq!(manifest.matches("validator.json").count(), 1, "{manifest}");
}

#[test]
fn socket_is_in_the_data_directory_if_the_working_directory_is_read_only() {
    let data = tempfile::tempdir().unwrap();
    let command = |arguments: &str| {
        // Not even root can write to this directory.
        let mut command = pervade(Path::new("/proc/sys"), arguments);
        command.env("PERVADE_DATADIR", data.path());
        command
    };
    let start = "node --dev --http.port 0 --ws=false --ipcpath";
    let error = String::from_utf8(command(&format!("{start} /proc/sys/a.ipc")).output().unwrap().stderr).unwrap();
    assert!(error.contains("--ipcpath") && !error.contains("--http.port"), "{error}");

    let (log, writer) = std::io::pipe().unwrap();
    let _node = Process::spawn(command(&format!("{start} pervade.ipc")).stdout(Stdio::null()).stderr(writer)).unwrap();
    assert!(BufReader::new(&log).lines().any(|line| line.unwrap().contains("node started")));
    assert!(command("admin log-level info").output().unwrap().status.success());
}
