//! A healthy cluster, and ways to harm it. Members are numbered from 1.

use diagnosis::{
    Answer, AvailableReport, Contact, Diagnosis, GroupReport, MayRestart, Member, Progress, Report,
};

pub(crate) const KEYS: u32 = 1;
pub(crate) const TOPICS: u32 = 16;

pub(crate) struct Cluster(pub(crate) Vec<Member>);

pub(crate) fn id(number: usize) -> String {
    format!("a{number}")
}

impl Cluster {
    /// All members vote on the keys, the first three on the topics. The second one leads both.
    pub(crate) fn of(size: usize) -> Cluster {
        let leader = Some(id(size.min(2)));
        let member = |number: usize| {
            let group = |group, service: &str, voters: usize| GroupReport {
                group,
                service: service.to_owned(),
                term: 3,
                leader: leader.clone(),
                voters: (1..=voters).map(id).collect(),
                committed: 100,
                applied: 100,
                progress: if number <= voters { Progress::CaughtUp } else { Progress::NoCopy },
                ..GroupReport::default()
            };
            let report = Report {
                id: id(number),
                groups: vec![group(KEYS, "keys", size), group(TOPICS, "topics", size.min(3))],
                hears: (1..=size).filter(|other| *other != number).map(id).collect(),
                ..Report::default()
            };
            let (leader, report) = (leader.clone(), Some(report));
            let answer = Box::new(Answer { term: 3, leader, report, ..Answer::default() });
            let (name, contact) = (format!("n{number}"), Contact::Answered(answer));
            Member { id: id(number), name, is_voter: true, contact }
        };
        Cluster((1..=size).map(member).collect())
    }

    pub(crate) fn answer(mut self, number: usize, change: impl FnOnce(&mut Answer)) -> Cluster {
        let Contact::Answered(answer) = &mut self.0[number - 1].contact else {
            panic!("n{number} does not answer");
        };
        change(answer);
        self
    }

    pub(crate) fn report(self, number: usize, change: impl FnOnce(&mut Report)) -> Cluster {
        self.answer(number, |answer| change(answer.report.as_mut().expect("it reports")))
    }

    pub(crate) fn group(
        self,
        number: usize,
        id: u32,
        change: impl Fn(&mut GroupReport),
    ) -> Cluster {
        self.report(number, |report| {
            report.groups.iter_mut().filter(|group| group.group == id).for_each(change);
        })
    }

    pub(crate) fn contact(mut self, number: usize, contact: Contact) -> Cluster {
        self.0[number - 1].contact = contact;
        self
    }

    pub(crate) fn down(self, number: usize) -> Cluster {
        self.contact(number, Contact::Unreachable)
    }

    /// As etcd, or an older version.
    pub(crate) fn old(self, number: usize) -> Cluster {
        self.answer(number, |answer| answer.report = None)
    }

    pub(crate) fn progress(self, number: usize, group: u32, progress: Progress) -> Cluster {
        self.group(number, group, |group| group.progress = progress)
    }

    pub(crate) fn drops(self, from: usize, to: usize) -> Cluster {
        self.report(to, |report| assert!(report.hears.remove(&id(from))))
    }

    /// Gives all members available databases without changes.
    pub(crate) fn available(self, members_needed: usize) -> Cluster {
        let copy = AvailableReport { is_caught_up: true, members_needed, ..Default::default() };
        (1..=self.0.len()).fold(self, |cluster, number| {
            cluster.report(number, |report| report.available = Some(copy.clone()))
        })
    }

    pub(crate) fn copy(self, number: usize, change: impl FnOnce(&mut AvailableReport)) -> Cluster {
        self.report(number, |report| change(report.available.as_mut().expect("it has a copy")))
    }

    pub(crate) fn diagnosis(&self) -> Diagnosis {
        Diagnosis::of(&self.0)
    }

    /// `y`, `n` or `?` for each member.
    pub(crate) fn restarts(&self) -> String {
        let restarts = self.diagnosis().restarts.into_iter();
        let letters = restarts.map(|restart| match restart.may_restart {
            MayRestart::Yes => 'y',
            MayRestart::No => 'n',
            MayRestart::Unknown => '?',
        });
        letters.collect()
    }
}
