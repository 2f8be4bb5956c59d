//! `quorate topics` and `quorate groups`: Kafka's topics, and how far consumers lag.

use std::io::{BufRead, BufReader, Write};
use std::time::Duration;

use admin::line_consumer::{self, Begin};
use admin::line_producer;
use admin::topic_changes::{self, Created, NewTopic};
use admin::topic_contact::Whereabouts;
use admin::{group_offsets, shard_lists, topic_lists};
use clients::client_access::ClientAccess;

use crate::arguments::{
    AlterOptions, ConsumeOptions, CreateOptions, DeleteOptions, GroupOptions, GroupTask, ListTask,
    ProduceOptions, ResetOptions, TopicOptions, TopicTask, ViewOptions,
};
use crate::commands::{Failure, exists_already, on_one_thread, say};

pub(in crate::commands) fn topics(options: &TopicOptions) -> Result<(), Failure> {
    let view = &options.view;
    let (access, endpoints) = (view.contact.access.access()?, &view.contact.endpoints);
    let shown = match &options.task {
        Some(TopicTask::Show(task)) => Some(task),
        Some(task) => return change(task, &access, endpoints),
        None => None,
    };
    repeat(view, || {
        let topics = on_one_thread(topic_lists::topics(&access, endpoints, names(shown)))?;
        Ok(match shown {
            _ if view.json => topic_lists::to_json(&topics),
            Some(ListTask::Describe { .. }) => topic_lists::show_partitions(&topics),
            Some(ListTask::List) | None => topic_lists::show_topics(&topics),
        })
    })
}

fn change(task: &TopicTask, access: &ClientAccess, endpoints: &[String]) -> Result<(), Failure> {
    let at = Whereabouts { access, endpoints, kafka: kafka_addresses(task) };
    match task {
        TopicTask::Show(_) => unreachable!("it changes nothing"),
        TopicTask::Create(options) => {
            let topic = NewTopic {
                name: options.topic.clone(),
                partitions: options.partitions,
                replicas: options.replicas,
                settings: options.settings.clone(),
            };
            let created = topic_changes::create(at, &topic);
            let Some(Created { partitions, replicas, warning }) = on_one_thread(created)? else {
                return exists_already(&format!("topic {}", topic.name), options.if_not_exists);
            };
            say(format!("created {}: partitions {partitions}, replicas {replicas}", topic.name));
            warn(warning);
        }
        TopicTask::Alter(options) => {
            let (topic, changes) = (&options.topic, &options.changes);
            let (partitions, settings) = (changes.partitions, &changes.settings);
            let altered = topic_changes::alter(at, topic, partitions, settings);
            let warning = on_one_thread(altered)?;
            say(format!("changed {topic}"));
            warn(warning);
        }
        TopicTask::Delete(options) => {
            on_one_thread(topic_changes::delete(at, &options.topic))?;
            say(format!("deleted {}", options.topic));
        }
        TopicTask::Produce(options) => produce(at, options)?,
        TopicTask::Consume(options) => consume(at, options)?,
        TopicTask::Move { topic, partition, to_group } => {
            let place = (topic.as_str(), *partition);
            let moving = shard_lists::move_partition(access, endpoints, place, *to_group);
            let group = on_one_thread(moving)?;
            say(format!("partition {partition} of {topic} is in group {group}"));
        }
    }
    Ok(())
}

fn warn(warning: Option<String>) {
    if let Some(warning) = warning {
        eprintln!("quorate: {warning}");
    }
}

/// Where the user says that Kafka's clients reach the cluster.
fn kafka_addresses(task: &TopicTask) -> &[String] {
    match task {
        TopicTask::Create(CreateOptions { kafka, .. })
        | TopicTask::Alter(AlterOptions { kafka, .. })
        | TopicTask::Delete(DeleteOptions { kafka, .. })
        | TopicTask::Produce(ProduceOptions { kafka, .. })
        | TopicTask::Consume(ConsumeOptions { kafka, .. }) => &kafka.kafka,
        TopicTask::Show(_) | TopicTask::Move { .. } => &[],
    }
}

/// Writes the values of the command line, or else the lines of standard input.
fn produce(at: Whereabouts<'_>, options: &ProduceOptions) -> Result<(), Failure> {
    let given = options.values.clone().into_iter().map(String::into_bytes);
    let values: Box<dyn Iterator<Item = Vec<u8>> + Send> = match options.values.is_empty() {
        true => Box::new(BufReader::new(std::io::stdin()).split(b'\n').map_while(Result::ok)),
        false => Box::new(given),
    };
    let key = options.record_key.as_deref();
    let written = on_one_thread(line_producer::produce(at, &options.topic, key, values))?;
    say(format!("records written: {written}"));
    Ok(())
}

/// Prints values unchanged, until there are enough or the reader has gone.
fn consume(at: Whereabouts<'_>, options: &ConsumeOptions) -> Result<(), Failure> {
    let begin = if options.from_start { Begin::Start } else { Begin::Now };
    let mut left = options.count.unwrap_or(u64::MAX);
    let mut show = |value: &[u8]| {
        let mut out = std::io::stdout().lock();
        left -= 1;
        out.write_all(value).and_then(|()| out.write_all(b"\n")).is_ok() && left > 0
    };
    on_one_thread(line_consumer::consume(at, &options.topic, begin, &mut show))
}

pub(in crate::commands) fn groups(options: &GroupOptions) -> Result<(), Failure> {
    let view = &options.view;
    let (access, endpoints) = (view.contact.access.access()?, &view.contact.endpoints);
    let shown = match &options.task {
        Some(GroupTask::Show(task)) => Some(task),
        Some(GroupTask::Reset(options)) => {
            let at = Whereabouts { access: &access, endpoints, kafka: &options.kafka.kafka };
            return reset(at, options, view);
        }
        None => None,
    };
    repeat(view, || {
        let groups = on_one_thread(topic_lists::groups(&access, endpoints, names(shown)))?;
        Ok(match shown {
            _ if view.json => topic_lists::to_json(&groups),
            Some(ListTask::Describe { .. }) => topic_lists::show_positions(&groups),
            Some(ListTask::List) | None => topic_lists::show_groups(&groups),
        })
    })
}

fn reset(at: Whereabouts<'_>, options: &ResetOptions, view: &ViewOptions) -> Result<(), Failure> {
    let ResetOptions { group, topics, to, .. } = options;
    let changes = on_one_thread(group_offsets::plan(at, group, topics, to.target()))?;
    if options.execute {
        on_one_thread(group_offsets::commit(at, group, &changes))?;
    }
    let shown =
        if view.json { topic_lists::to_json(&changes) } else { group_offsets::show(&changes) };
    say(shown.trim_end());
    warn((!options.execute).then(|| "nothing was changed; add --execute to commit".to_owned()));
    Ok(())
}

fn names(shown: Option<&ListTask>) -> &[String] {
    match shown {
        Some(ListTask::Describe { names }) => names,
        Some(ListTask::List) | None => &[],
    }
}

/// Prints the answer, once or again and again.
fn repeat(view: &ViewOptions, ask: impl Fn() -> Result<String, Failure>) -> Result<(), Failure> {
    loop {
        say(ask()?.trim_end());
        let Some(seconds) = view.watch else { return Ok(()) };
        std::thread::sleep(Duration::from_secs(seconds.max(1)));
        if !view.json {
            say("");
        }
    }
}
