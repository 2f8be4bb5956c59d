//! Consumers of all protocols come and go in the order that a seed draws.
//!
//! At every step, no partition has two readers. Whenever the group comes to rest, every partition
//! has one, and the group is a classic one exactly if all its members are. Without faults, every
//! member can also commit before it gives a partition up, so no record is read twice.

use crate::client::{Client, Protocol};
use crate::server::{GROUP, Indexes, Server};
use kafka_coordinators::AssignedGroups;
use std::time::Duration;

const SEEDS: u64 = 100;
const CLIENTS_MAX: usize = 5;

struct Model {
    seed: u64,
    random: u64,
    server: Server,
    clients: Vec<Client>,
    started: usize,
    conversions: usize,
}

impl Model {
    fn draw(&mut self, below: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as usize % below
    }

    fn start(&mut self, instance: Option<String>) {
        let protocol = [Protocol::Eager, Protocol::Cooperative, Protocol::Consumer][self.draw(3)];
        // In a classic group, the successor of a static member that ends amid a cooperative
        // rebalance does not finish it. That is so in Kafka, too.
        let is_unsound = instance.is_some() && protocol == Protocol::Cooperative;
        let protocol = if is_unsound { Protocol::Eager } else { protocol };
        self.started += 1;
        self.clients.push(Client::new(protocol, self.started, instance));
    }

    /// A client starts or ends. A static one restarts, with any protocol.
    fn change_members(&mut self, may_crash: bool) {
        if self.draw(CLIENTS_MAX) >= self.clients.len() {
            let instance = (self.draw(4) == 0).then(|| format!("i{}", self.started));
            return self.start(instance);
        }
        let at = self.draw(self.clients.len());
        let client = self.clients.remove(at);
        let instance = client.name.instance.clone();
        if !may_crash || self.draw(3) > 0 {
            client.leave(&mut self.server);
        }
        if instance.is_some() && self.draw(4) > 0 {
            self.start(instance);
        }
    }

    fn step(&mut self, has_faults: bool) {
        let was_upgraded = self.server.is_upgraded();
        let client = self.draw(self.clients.len().max(1));
        match self.draw(100) {
            0..4 => self.change_members(has_faults),
            4 if has_faults => {
                self.server.fail_over();
                self.clients.iter_mut().for_each(Client::disconnect);
            }
            5..7 if has_faults => self.server.fail_write(),
            7..10 if has_faults => {
                self.clients.iter_mut().skip(client).take(1).for_each(Client::disconnect)
            }
            10..15 => self.server.wait(Duration::from_millis(100)),
            15..45 => _ = self.server.write_step(),
            _ => self.step_client(client),
        }
        self.conversions += usize::from(was_upgraded != self.server.is_upgraded());
    }

    fn step_client(&mut self, at: usize) {
        let Some(client) = self.clients.get_mut(at) else { return };
        client.step(&mut self.server);
        let reads: usize = self.clients.iter().map(|client| client.owned.len()).sum();
        assert_eq!(
            reads,
            self.read().len(),
            "seed {}: two readers: {:#?}",
            self.seed,
            self.clients
        );
    }

    fn read(&self) -> Indexes {
        self.clients.iter().flat_map(|client| client.owned.clone()).collect()
    }

    /// Long enough for the sessions of crashed members to end.
    fn rest(&mut self) {
        for _ in 0..60 {
            for at in 0..self.clients.len() {
                self.step_client(at);
                self.server.write_all();
            }
            self.server.wait(Duration::from_secs(2));
        }
        self.server.write_all();
        let what = format!("seed {}: {:#?}", self.seed, self.clients);
        if !self.clients.is_empty() {
            assert_eq!(self.read(), (0..self.server.partitions).collect(), "{what}");
        }
        let shares = || self.clients.iter().map(|client| client.owned.len());
        assert!(shares().max() <= shares().min().map(|least| least + 1), "{what}");
        let is_mixed = self.clients.iter().any(|client| client.protocol == Protocol::Consumer);
        let is_stored = self.server.stored.contains_key(&AssignedGroups::record_name(GROUP));
        assert_eq!((self.server.is_upgraded(), is_stored), (is_mixed, is_mixed), "{what}");
    }
}

fn run(has_faults: bool) {
    let mut conversions = 0;
    for seed in 0..SEEDS {
        let (server, clients) = (Server::new(1 + seed as i32 % 7), Vec::new());
        let mut model = Model { seed, random: seed, server, clients, started: 0, conversions: 0 };
        for _ in 0..4 {
            for _ in 0..model.draw(600) {
                model.step(has_faults);
                let has_lost = model.clients.iter().any(|client| client.losses > 0);
                assert!(has_faults || !has_lost, "seed {seed}: no commit: {:#?}", model.clients);
            }
            model.rest();
        }
        conversions += model.conversions;
    }
    assert!(conversions as u64 > 2 * SEEDS, "only {conversions} upgrades and downgrades");
}

#[test]
fn members_of_all_protocols_hand_partitions_over_with_a_commit() {
    run(false);
}

#[test]
fn no_partition_has_two_readers_through_failovers_and_lost_answers() {
    run(true);
}
