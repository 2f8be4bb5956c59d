//! The external sort gives what a sort in memory gives, and notices damage.

use mapreduce_sorting::limits::{LINE_BYTES_MAX, MERGE_WIDTH};
use mapreduce_sorting::{
    Buffer, ReadAt, Run, RunSet, Scratch, ScratchFile, Sorter, WholeLines, order,
};
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicUsize, Ordering};

struct MemoryFile(Vec<u8>);

impl Write for MemoryFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl ReadAt for MemoryFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        io::Read::read_exact(&mut self.0.get(offset as usize..).unwrap_or_default(), bytes)
    }
}

impl ScratchFile for MemoryFile {}

#[derive(Default)]
struct Memory {
    files: AtomicUsize,
}

impl Scratch for Memory {
    fn create(&self) -> io::Result<Box<dyn ScratchFile>> {
        self.files.fetch_add(1, Ordering::Relaxed);
        Ok(Box::new(MemoryFile(Vec::new())))
    }
}

fn sort(text: &[u8], bytes: usize, partitions: u32, scratch: &Memory) -> io::Result<Vec<u8>> {
    let mut sorter = Sorter::new(Buffer::new(bytes, partitions), scratch);
    let mut lines = WholeLines::new(&mut sorter);
    text.chunks(1021).try_for_each(|chunk| lines.write_all(chunk))?;
    lines.finish()?;
    let mut run = Vec::new();
    sorter.finish(&mut run)?;
    Ok(run)
}

fn read(runs: &[Vec<u8>], partition: u32, scratch: &Memory) -> io::Result<Vec<u8>> {
    let (mut set, mut text) = (RunSet::new(scratch, 1), Vec::new());
    for run in runs {
        set.add(Run::open(Box::new(MemoryFile(run.clone())), "run".into())?.only(partition)?)?;
    }
    set.write_text(&mut text)?;
    Ok(text)
}

fn text_of<'a>(lines: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    lines.into_iter().flat_map(|line| line.iter().chain(b"\n")).copied().collect()
}

/// Lines of the bytes around the tab, many of which begin alike.
fn lines(mut seed: u64, count: usize, length_max: u64) -> Vec<Vec<u8>> {
    let mut below = move |bound: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % bound
    };
    let beginnings: [&[u8]; 5] = [b"", b"a", b"key\t", b"0123456789abcde", &[b'x'; 150]];
    let line = |_| {
        let mut line = beginnings[below(5) as usize].to_vec();
        line.extend((0..below(length_max)).map(|_| b"\0\x01\x08\t\x0b\ra\xff"[below(8) as usize]));
        line
    };
    (0..count).map(line).collect()
}

/// Sorts the lines in `tasks` parts and merges these. Returns how many files were spilled.
fn check(mut lines: Vec<Vec<u8>>, tasks: usize, bytes: usize, partitions: u32) -> usize {
    let scratch = Memory::default();
    let run = |part: &[Vec<u8>]| sort(&text_of(part), bytes, partitions, &scratch).unwrap();
    let runs: Vec<Vec<u8>> = lines.chunks(lines.len().div_ceil(tasks).max(1)).map(run).collect();
    let key = |line: &[u8]| line.split(|byte| *byte == b'\t').next().unwrap().to_vec();
    lines.sort_by_cached_key(|line| (key(line), line.clone()));
    let mut expected = vec![Vec::new(); partitions as usize];
    for line in &lines {
        expected[order::partition(&key(line), partitions) as usize].push(line);
    }
    for (partition, expected) in (0..).zip(expected) {
        let found = read(&runs, partition, &scratch).unwrap();
        assert!(found == text_of(expected), "partition {partition} of {partitions}");
    }
    scratch.files.into_inner()
}

#[test]
fn lines_that_fit_into_memory_are_not_spilled() {
    for seed in 0..20 {
        let partitions = [1, 2, 7, 256][seed as usize % 4];
        assert_eq!(check(lines(seed, 200 * seed as usize, 2 + seed), 3, 8 << 20, partitions), 0);
    }
}

#[test]
fn spills_and_runs_beyond_one_merge_take_several_passes() {
    assert!(check(lines(1, 4_300, 12), 1, 0, 3) > MERGE_WIDTH * MERGE_WIDTH);
    assert!(check(lines(2, 20_000, 12), 2, 20 << 10, 2) > MERGE_WIDTH);
    assert_eq!(check(lines(3, 100 * MERGE_WIDTH, 5), MERGE_WIDTH, 1 << 20, 1), 0);
    assert_eq!(check(lines(3, 100 * (MERGE_WIDTH + 1), 5), MERGE_WIDTH + 1, 1 << 20, 1), 1);
}

#[test]
fn counts_survive_when_counting_is_given_up() {
    let mut all = lines(4, 1_000, 3);
    all.extend((0..60_000).map(|number| format!("{number}").into_bytes()));
    all.extend(lines(4, 1_000, 3));
    check(all, 1, 64 << 20, 2);
}

#[test]
fn equal_lines_take_the_room_of_one() {
    let (text, scratch) = (b"the\nlong line of words\n\n".repeat(100_000), Memory::default());
    let run = sort(&text, 16 << 10, 1, &scratch).unwrap();
    assert!(run.len() < 100, "{} bytes", run.len());
    assert_eq!(read(&[run], 0, &scratch).unwrap().len(), text.len());
    assert_eq!(scratch.files.into_inner(), 0);
}

#[test]
fn the_longest_line_passes_and_a_longer_one_is_refused() {
    let scratch = Memory::default();
    let run = sort(&vec![b'a'; LINE_BYTES_MAX], 1 << 20, 1, &scratch).unwrap();
    assert_eq!(read(&[run], 0, &scratch).unwrap().len(), LINE_BYTES_MAX + 1);
    let refused = sort(&vec![b'a'; LINE_BYTES_MAX + 1], 1 << 20, 1, &scratch).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidData);
}

#[test]
fn every_changed_byte_and_every_cut_of_a_run_is_noticed() {
    let scratch = Memory::default();
    let run = sort(&text_of(&lines(5, 40, 6)), 1 << 20, 1, &scratch).unwrap();
    for at in 0..run.len() {
        let mut changed = run.clone();
        changed[at] ^= 0x10;
        read(&[changed], 0, &scratch).expect_err("a byte is changed");
        read(&[run[..at].to_vec()], 0, &scratch).expect_err("the end is missing");
    }
}
