//! The requests of a shop's SQL sessions: first on one group, then with its orders split.

use super::{Cluster, NODES};
use crate::cluster::network::Slot;
use crate::workloads::sql::connection::Member;
use clocks::GroupId;
use tasks::Pending;

const ORDERS: usize = 200;
const SCHEMA: &str = "
    create table customers (id int primary key, discount int);
    create table items (id int primary key, price int);
    create table stock (item int primary key references items, quantity int);
    create table districts (id int primary key, next_order int);
    create table orders (id serial primary key, customer int references customers,
        item int references items, total int);
    create table order_lines (order_id int references orders, line int,
        item int references stock, primary key (order_id, line));
    create index on orders (customer);
    create index on orders (total);
    insert into customers select g, g % 10 from generate_series(1, 50) g;
    insert into items select g, g % 9 from generate_series(1, 50) g;
    insert into stock select g, 1000 from generate_series(1, 50) g;
    insert into districts values (1, 1);
    insert into orders (customer, item, total)
        select g * 7 % 50 + 1, g * 13 % 50 + 1, g * 37 % 200 from generate_series(1, 200) g";

/// In later statements, `#` stands for the number that it returns.
const NEW_ORDER: &str = "insert into orders (customer, item, total) values (7, 9, -1) returning id";
const PAGE: [&str; 4] = [
    "select * from customers where id = 7",
    "select o.id, c.discount, i.price from orders o join customers c on c.id = o.customer
        join items i on i.id = o.item where o.id < 110 order by o.id desc limit 25",
    "select * from stock where item in (3, 11, 19, 27, 35, 43)",
    "select count(*) from orders where customer = 8",
];

pub(super) fn count(cluster: &mut Cluster) {
    for statement in [SCHEMA, "analyze"] {
        let setup = send(cluster, 0, &[statement]);
        cluster.run(0, setup);
    }
    let first = cluster.world.groups.last().copied().expect("the tables have a group");
    count_all(cluster, first, "sql");
    // As the balancer does it: the lowest keys leave, and new rows stay with their family.
    for part in (1..NODES).rev() {
        let moving = format!("alter table orders move before values ({})", ORDERS * part / NODES);
        let moving = send(cluster, 0, &[moving]);
        cluster.run(0, moving);
    }
    count_all(cluster, first, "split");
    count_move(cluster, first);
}

/// A thousand rows with two versions each go to another group and come back.
fn count_move(cluster: &mut Cluster, first: GroupId) {
    let rows = [
        "create table events (id int primary key, seen bool)",
        "insert into events select generate_series(1, 1000)",
        "update events set seen = true",
    ];
    let setup = send(cluster, 0, &rows);
    cluster.run(0, setup);
    let other = cluster.world.groups.last().copied().expect("the orders have groups");
    let moves = [other, first].map(|group| format!("alter table events move to group {}", group.0));
    cluster.count("split-move", first, |cluster, slot| send(cluster, slot, &moves));
}

fn count_all(cluster: &mut Cluster, first: GroupId, layout: &str) {
    cluster.await_placement();
    let mut count = |name: &str, statements: &[&str]| {
        let name = format!("{layout}-{name}");
        cluster.count(&name, first, |cluster, slot| send(cluster, slot, statements));
    };
    count("point-read", &PAGE[..1]);
    count("page", &PAGE);
    count("index-range", &["select * from orders where total between 100 and 109"]);
    count("insert", &[NEW_ORDER]);
    count("update", &["update stock set quantity = quantity + 1 where item = 50"]);
    count("new-order", &new_order().iter().map(String::as_str).collect::<Vec<_>>());
}

/// 25 statements for five lines.
fn new_order() -> Vec<String> {
    let head = [
        "begin",
        "select discount from customers where id = 7",
        "update districts set next_order = next_order + 1 where id = 1",
        NEW_ORDER,
    ];
    let line = |item| {
        [
            format!("select price from items where id = {item}"),
            format!("select quantity from stock where item = {item} for update"),
            format!("update stock set quantity = quantity - 1 where item = {item}"),
            format!("insert into order_lines values (#, {item}, {item})"),
        ]
    };
    let lines = [10, 20, 30, 40, 45].into_iter().flat_map(line);
    head.into_iter().map(str::to_owned).chain(lines).chain(["commit".to_owned()]).collect()
}

/// Sends one statement after the other, in the session that the node has for it.
fn send(cluster: &mut Cluster, slot: Slot, statements: &[impl ToString]) -> Pending<()> {
    let member = Member::at(&mut cluster.world, slot);
    let statements: Vec<String> = statements.iter().map(ToString::to_string).collect();
    Box::pin(async move {
        let mut connection = member.connection_of(0).await.expect("a session begins");
        let mut order = String::new();
        for statement in statements {
            let answer = connection.query(&statement.replace('#', &order)).await;
            let mut rows = answer.expect("nothing is in its way").rows;
            if statement == NEW_ORDER {
                order = rows.remove(0).remove(0);
            }
        }
        member.keep(0, connection);
    })
}
