//! A real node and the commands meet a bucket that is locked, away, damaged or full.

use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use super::bucket::Bucket;
use crate::ports::{free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT};
use crate::terminal::Terminal;

struct Scene {
    bucket: Bucket,
    /// With its options.
    location: String,
    etcd: String,
    terminal: Terminal,
    scratch: Scratch,
}

impl Scene {
    fn new(name: &str) -> Scene {
        let (bucket, etcd) = (Bucket::start(), loopback(free_ports(1)));
        let location = format!("s3://backups/shop?endpoint={}&env=OWN", bucket.url);
        Scene { bucket, location, terminal: Terminal::at(&etcd), etcd, scratch: Scratch::new(name) }
    }

    fn with_keys(&self, mut command: Command, key: &str) -> Command {
        command
            .current_dir(&self.scratch.0)
            .env("no_proxy", "*")
            .env("QUORATE_ARCHIVE_KEY", "none");
        command.env("OWN_AWS_ACCESS_KEY_ID", key).env("OWN_AWS_SECRET_ACCESS_KEY", "secret");
        command
    }

    fn start(&self, key: &str) -> Running {
        let Scene { etcd, location, .. } = self;
        let line = format!(
            "start --data-dir node --etcd {etcd} --peer 127.0.0.1:0 --admin 127.0.0.1:0 \
             --archive {location}"
        );
        Running::spawn(&mut self.with_keys(Terminal::at("").command(&line), key))
    }

    /// Whether a command has succeeded, and all that it has said. `@` stands for the location.
    fn run(&self, line: &str) -> (bool, String) {
        let command = self.terminal.command(&line.replace(" @ ", &format!(" {} ", self.location)));
        let output = self.with_keys(command, "test").output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.success(), said)
    }

    #[track_caller]
    fn expect(&self, line: &str, is_success: bool, words: &str) {
        let (has_succeeded, said) = self.run(line);
        assert!(has_succeeded == is_success && said.contains(words), "{line}: {said}");
    }

    fn until_it_says(&self, line: &str, words: &str) {
        let begun = Instant::now();
        while !self.run(line).1.contains(words) {
            assert!(begun.elapsed() < TIMEOUT, "{:?}", self.run(line));
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Archives a value that does not compress.
    fn put(&self, key: &str, bytes: usize) {
        let numbers =
            std::iter::successors(Some(1u64), |it| Some(it.wrapping_mul(0x9e37_79b9) + 1));
        let value: String =
            numbers.take(bytes).map(|it| (b'a' + (it >> 60) as u8) as char).collect();
        self.terminal.fed(&format!("put {key}"), &value);
        self.terminal.done(&format!("archive mark {key}"));
    }
}

#[test]
#[ignore = "processes"]
fn commands_outlast_an_outage_and_read_a_locked_bucket_once() {
    let scene = Scene::new("store-away");
    let node = scene.start("test");
    scene.terminal.eventually("archive mark empty");
    scene.put("small", 100_000);
    scene.put("large", 400_000);

    // No cut follows this time until the next mark.
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs_f64();
    let restore = format!("restore @ --data-dir quiet --at @{now:.3}");
    std::thread::scope(|scope| {
        let restoring = scope.spawn(|| scene.expect(&restore, true, "restored 2 keys"));
        while !restoring.is_finished() {
            scene.terminal.done("archive mark later");
        }
    });
    drop(node);

    scene.bucket.state().downloaded_bytes = 0;
    scene.expect("archive verify @ --replay", true, "the hashes match");
    let (downloaded, stored) = {
        let state = scene.bucket.state();
        (state.downloaded_bytes, state.size())
    };
    assert!(2 * downloaded <= 3 * stored, "{downloaded} of {stored} bytes");

    let whole = scene.bucket.state().objects.clone();
    scene.bucket.state().objects.retain(|name, _| !name.contains("/log/"));
    scene.expect("archive verify @ --replay", false, "is missing");
    scene.bucket.state().objects.extend(whole);
    scene.expect("archive status @ --archive-wait 5s", false, "may not be restorable");
    scene.expect("archive verify @ --replay", true, "the hashes match");
    scene.expect("archive status @ --archive-wait 5s", true, "a restore would lack all writes");

    let node = scene.start("wrong");
    scene.until_it_says("archive status", "last cut unknown");
    scene.expect("archive status", false, "correct the credentials");
    drop(node);
    scene.bucket.state().outage = Some(Duration::from_secs(8));
    scene.expect("restore @ --data-dir patient", true, "SlowDown: ; retrying for up to 600 s");
}

#[test]
#[ignore = "processes"]
fn a_damaged_and_then_full_archive_is_mended_by_the_named_commands() {
    let scene = Scene::new("store-mended");
    let _node = scene.start("test");
    scene.terminal.eventually("archive mark empty");
    scene.put("lost", 200_000);
    scene.terminal.done("del lost");
    scene.put("kept", 10);
    scene
        .bucket
        .state()
        .objects
        .retain(|name, it| !name.contains("/manifest/") || it.len() < 50_000);
    scene.expect("archive status @ --json", false, "is missing from the archive");
    scene.expect("restore @ --data-dir damaged", false, "quorate archive repair");
    scene.expect("archive verify @ --replay", false, "run quorate archive repair");
    scene.expect("archive repair", true, "can be restored");
    scene.until_it_says("archive status --json", "\"problems\":[]");
    scene.expect("archive status", true, "earlier cuts may be lost");
    scene.expect("archive verify @ --replay", true, "earlier cuts may be lost");
    scene.expect("restore @ --data-dir repaired", true, "restored 1 keys");

    ["one", "two"].iter().for_each(|key| scene.put(key, 10));
    let size = scene.bucket.state().size();
    scene.bucket.state().quota = Some(size);
    scene.expect("archive expire @ --archive-keep 1s", false, "--now");
    scene.expect("archive expire @ --archive-keep 1s --now", true, "deleted");
    scene.put("more", 10);
    scene.expect("archive verify @ --replay", true, "the hashes match");
}
