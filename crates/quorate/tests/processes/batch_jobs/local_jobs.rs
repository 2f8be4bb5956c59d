//! Batch jobs without a cluster: the contract of their commands, crashes, and what is refused.

use super::job_folder::JobFolder;
use crate::running::Running;

/// Counts the words of `in`, with the mapper in `map.sh`.
const WORD_COUNT: &str = "quorate mapreduce --input in --mapper 'sh map.sh' --reducer 'uniq -c' \
                          --output out --workers 2 --env HERE=$HERE";
const WORDS: &str = "tr -cs A-Za-z '\\n'";

#[test]
fn word_count_equals_the_shells_and_runs_each_mapper_once() {
    let folder = JobFolder::new("word-count");
    folder.write_books(8, 500);
    let map = format!("echo run >> $HERE/runs; echo reporter:counter:books,read,1 >&2; {WORDS}");
    folder.write("map.sh", map);
    let said = folder.done(WORD_COUNT);
    assert!(said.contains("map 8/8  reduce 2/2  0 repeated, 0 backups"), "{said}");
    assert!(said.contains("counter books,read: 8"), "{said}");
    folder.check_word_count();
    assert_eq!(folder.done("wc -l < runs; ls -A"), "8\nin\nmap.sh\nout\nruns\n");
    folder.fails(WORD_COUNT, 2, &["out exists already"]);
}

#[test]
#[ignore = "processes"]
fn two_maps_and_two_reducers_see_each_other_running() {
    let folder = JobFolder::new("parallel");
    folder.write_books(2, 1);
    let meet = "touch $HERE/$1$mapreduce_task_partition
                until [ -f $HERE/${1}0 ] && [ -f $HERE/${1}1 ]; do sleep 0.05; done";
    folder.write("meet.sh", meet);
    folder.done(
        "quorate mapreduce --input in --mapper 'sh meet.sh m' --reducer 'sh meet.sh r' \
         --output out --workers 2 --no-backups --task-timeout 20s --env HERE=$HERE",
    );
}

#[test]
#[ignore = "processes"]
fn files_as_people_have_them_pass_unchanged() {
    let folder = JobFolder::new("odd-files");
    folder.write("in/with space and 'quotes\"", "b\r\nno newline");
    folder.write("in/$(touch hacked)", "a\0b\tc\n\n");
    folder.write("in/empty", "");
    folder.done("(echo one | gzip; echo two | gzip) > in/packed; echo odd > in/$(printf '\\377')");
    folder.done(
        "quorate mapreduce --input 'in/*' --mapper cat --reducer cat --partitions 9 --output out \
         --workers 2 --split-bytes 3",
    );
    assert_eq!(folder.done("sort out/part-*"), "\na\0b\tc\nb\r\nno newline\nodd\none\ntwo\n");
    assert_eq!(folder.done("ls out | wc -l; ls -A"), "10\nin\nout\n");
}

#[test]
#[ignore = "processes"]
fn files_of_windows_give_a_warning_and_options_strip_their_marks_and_headers() {
    let folder = JobFolder::new("windows-files");
    folder.write("in/a.csv", "\u{feff}name,country\r\nann,DE\r\nbob,DE\r\n");
    folder.write("in/b.csv", "name,country\ncy,DE\n");
    let job = "quorate mapreduce --input in --mapper 'cut -d, -f2' --workers 1 --split-bytes 16";
    let said = folder.done(&format!("{job} --output plain 2>&1"));
    let words = ["a.csv: CRLF", "a.csv: a byte order mark", "--normalize-text"];
    assert!(words.iter().all(|word| said.contains(word)), "{said}");
    let graph = "[stage.a]\ninputs = ['in']\ngrouped = true\noutput = 'graph'\n";
    folder.write("job.toml", format!("{graph}normalize_text = true\nskip_header = true\n"));
    let said = folder.done(&format!(
        "{job} --output out --normalize-text --skip-header 2>&1 && \
         quorate batch run job.toml --workers 1 2>&1"
    ));
    assert!(!said.contains("warning"), "{said}");
    assert_eq!(folder.done("cat out/part-* graph/part-*"), "DE\nDE\nDE\nann,DE\nbob,DE\ncy,DE\n");
}

#[test]
#[ignore = "processes"]
fn a_shipped_script_is_found_its_standard_error_is_shown_and_empty_reducers_add_nothing() {
    let folder = JobFolder::new("streaming");
    folder.write("in", "DE\nDE\n");
    folder.write("scripts/map.sh", "#!/bin/sh\n(cat; no-such-program) | sort");
    let said = folder.done(
        "quorate mapreduce --input in --file scripts/map.sh --mapper map.sh --reducer 'wc -l' \
         --partitions 3 --output out --workers 1 2>&1",
    );
    assert!(
        said.contains("standard error of map 0:") && said.contains("no-such-program"),
        "{said}"
    );
    assert_eq!(folder.done("cat out/part-*"), "2\n");
}

#[test]
#[ignore = "processes"]
fn one_key_larger_than_memory_arrives_in_order() {
    let folder = JobFolder::new("large-key");
    let line = |n: u64| format!("key\t{:020}\n", n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    folder.write("in", (0..150_000).map(line).collect::<String>());
    folder.done(
        "quorate mapreduce --input in --combiner cat --reducer cat --output out --workers 1 \
         --sort-mib 1",
    );
    folder.done("sort in | cmp - out/part-00000");
}

#[test]
#[ignore = "processes"]
fn a_failed_job_names_task_input_status_and_last_words() {
    let folder = JobFolder::new("failed-job");
    folder.write_books(1, 1);
    folder.write("map.sh", "echo run >> $HERE/runs; echo cannot parse this >&2; exit 7");
    let words = ["map 0 failed 4 times", "book0.txt", "exit status 7", "cannot parse this"];
    folder.fails(WORD_COUNT, 1, &words);
    assert_eq!(folder.done("wc -l < runs; ls -A"), "4\nin\nmap.sh\nruns\n");
    folder.write("map.sh", "echo stuck >&2; sleep 100");
    let words = ["map 0 failed", "book0.txt", "limit of 1 s", "stuck"];
    folder.fails(&format!("{WORD_COUNT} --task-timeout 1s"), 1, &words);
    folder.write("map.sh", "echo changed > $HERE/in/book1.txt; cat");
    folder.write_books(2, 1);
    let one_worker = WORD_COUNT.replace("--workers 2", "--workers 1");
    folder.fails(&one_worker, 1, &["book1.txt", "has changed"]);
}

#[test]
#[ignore = "processes"]
fn commands_that_kill_their_workers_or_hang_do_not_change_the_output() {
    let folder = JobFolder::new("crashes");
    folder.write_books(4, 100);
    // The first two attempts print lines that must not count.
    let map = format!(
        "if mkdir $HERE/killed; then echo wrong; kill -9 $WORKER; sleep 100; fi
         if mkdir $HERE/hung; then echo wrong; sleep 100; fi
         {WORDS}"
    );
    folder.write("map.sh", map);
    let job = WORD_COUNT.replace("sh map.sh", "WORKER=$PPID sh map.sh");
    let said = folder.done(&format!("{job} --no-backups --task-timeout 3s"));
    assert!(said.contains("0 backups") && !said.contains(" 0 repeated"), "{said}");
    folder.check_word_count();
}

#[test]
#[ignore = "processes"]
fn a_slow_attempt_gets_a_backup_and_is_killed() {
    let folder = JobFolder::new("backup-task");
    folder.write_books(2, 10);
    let stall = "sleep 300 & echo $! > $HERE/pid; wait";
    folder.write("map.sh", format!("if mkdir $HERE/slow; then {stall}; fi; {WORDS}"));
    let said = folder.done(WORD_COUNT);
    assert!(said.contains("0 repeated, 1 backup"), "{said}");
    folder.check_word_count();
    folder.until("! grep -q 'sleep) S' /proc/$(cat pid)/stat");
}

#[test]
#[ignore = "processes"]
fn the_same_command_goes_on_after_an_interruption_and_a_kill() {
    let folder = JobFolder::new("resume");
    folder.write_books(4, 10);
    let map = format!(
        "case $mapreduce_map_input_file in *book3.txt)
           [ -f $HERE/go ] || {{ echo $$ > $HERE/waits; sleep 300; }};;
         esac
         basename $mapreduce_map_input_file >> $HERE/runs; {WORDS}"
    );
    folder.write("map.sh", map);
    let job = WORD_COUNT.replace("--workers 2", "--workers 1");
    for signal in ["-INT", "-KILL"] {
        let mut running = Running::spawn(&mut folder.shell(&format!("exec {job}")));
        folder.until("test -s waits");
        folder.fails(&job, 2, &["out.job belongs to a job that is running"]);
        running.signal(signal);
        assert!(!running.wait().success());
        folder.until("! grep -q 'sh) S' /proc/$(cat waits)/stat");
        assert_eq!(folder.done("rm waits; test ! -e out && stat -c %a out.job"), "700\n");
    }
    folder.write("go", "");
    folder.done(&job);
    folder.check_word_count();
    assert_eq!(folder.done("cat runs"), "book0.txt\nbook1.txt\nbook2.txt\nbook3.txt\n");
}

#[test]
#[ignore = "processes"]
fn a_new_file_begins_a_new_job_and_the_state_of_a_job_is_no_input() {
    let folder = JobFolder::new("new-file");
    folder.write("in/a", "one\n");
    let waits = "touch $HERE/waits; until test -e $HERE/go; do sleep 0.1; done; cat";
    let job = format!("quorate mapreduce --input in --mapper '{waits}' --env HERE=$HERE");
    let job = format!("{job} --workers 1 --output in/out");
    let mut running = Running::spawn(&mut folder.shell(&format!("exec {job}")));
    folder.until("test -e waits");
    running.signal("-INT");
    assert!(!running.wait().success());
    folder.done("quorate mapreduce --input in --output other --workers 1");
    assert_eq!(folder.done("cat other/part-*"), "one\n");
    folder.write("in/b", "two\n");
    folder.write("go", "");
    assert_eq!(folder.done(&format!("{job} >&2 && sort in/out/part-*")), "one\ntwo\n");
}

#[test]
#[ignore = "processes"]
fn what_cannot_run_is_refused_at_the_start() {
    let folder = JobFolder::new("refused-jobs");
    let job = "quorate mapreduce --output out --input";
    folder.fails(&format!("{job} 'none/*.txt'"), 2, &["no file matches", "none/*.txt"]);
    folder.write("logs.zip", b"PK\x03\x04\x14\0");
    folder.fails(&format!("{job} logs.zip"), 2, &["logs.zip", "the format zip"]);
    folder.done("rm logs.zip");
    folder.fails(&format!("{job} gs://lake/in"), 2, &["gs://lake/in"]);
    folder.fails(&format!("{job} in --temporal 127.0.0.1:1"), 2, &["--store"]);
    folder.write("job.toml", "[stage.a]\nneeds = ['a']\noutput = 'out'\n");
    folder.fails("quorate batch run job.toml", 2, &["cycle: a needs a"]);
    folder.write("job.toml", "[stage.a]\ninput = ['in']\n");
    folder.fails("quorate batch run job.toml", 2, &["line 2", "unknown field `input`"]);
    folder.fails("quorate batch run /dev/zero", 2, &["larger than 16 MiB"]);
    folder.write("out.job/mine", "a user's own file");
    folder.fails(&format!("{job} job.toml"), 2, &["out.job", "no job's private directory"]);
    assert_eq!(folder.done("ls -A . out.job"), ".:\njob.toml\nout.job\n\nout.job:\nmine\n");
}
