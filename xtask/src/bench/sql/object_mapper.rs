//! Object mapper: wide tables, and unprepared statements that name every column, as Django, Rails
//! and Sequelize send them.

/// Each refers to the next one.
const TABLES: [&str; 4] = ["ticket", "project", "account", "team"];
/// The types of the further columns take turns. Each has its value in row `g`.
const KINDS: [(&str, &str); 4] = [
    ("varchar(100)", "'text ' || g"),
    ("int", "g % 1000"),
    ("timestamptz", "to_timestamp(1.7e9 + g * 600)"),
    ("bool", "g % 2 = 0"),
];
const FIELDS: usize = 24;

/// Creates and fills the tables. The first has so many rows, and the others a twentieth.
pub(in crate::bench) fn tables(rows: u32) -> String {
    let (definitions, parents) =
        (fields(|at| format!("field_{at} {}", KINDS[at % 4].0)), rows / 20);
    let table = |table: &str| {
        let count = if table == TABLES[0] { rows } else { parents };
        format!(
            "create table {table} (id bigserial primary key, parent_id bigint not null, \
             state varchar(20), {definitions});
             {} from generate_series(1, {count}) g;
             create index on {table} (parent_id); create index on {table} (state);
             create index on {table} (field_2);\n",
            insert(table, parents)
        )
    };
    TABLES.map(table).concat()
}

/// Scripts of pgbench, with their names. Those that write come last.
pub(super) fn statements(rows: u32) -> Vec<(&'static str, String)> {
    let (one, four) = (selection(&TABLES[..1]), selection(&TABLES));
    let keys = |step| Vec::from_iter((1..rows).step_by(step).take(500).map(|id| id.to_string()));
    let cases: String = keys(1).iter().map(|id| format!(" when id = {id} then {id}")).collect();
    let (parents, open) = (rows / 20, "ticket.state = 'open'");
    let inserted = |count| {
        format!("{} from generate_series(1, {count}) g returning id", insert(TABLES[0], parents))
    };
    let all = [
        ("by key", format!("{one} where id = :n limit 21")),
        ("first child", format!("{one} where parent_id = :n and {open} order by id limit 1")),
        ("newest page", format!("{one} where {open} order by field_2 desc limit 20")),
        ("join by key", format!("{four} where ticket.id = :n")),
        ("page of a join", format!("{four} where {open} order by ticket.id desc limit 20")),
        ("list of keys", format!("{one} where id in ({})", keys(37).join(", "))),
        ("count of a state", "select count(*) from ticket where state = 'closed'".to_owned()),
        ("count of all", "select count(*) from ticket".to_owned()),
        ("page at an offset", format!("{one} order by field_2 desc limit 20 offset {}", rows / 4)),
        ("icontains", format!("{one} where upper(field_0::text) like upper('%xt 77%') limit 21")),
        (
            "count by month",
            "select date_trunc('month', field_6), count(*) from ticket group by 1".to_owned(),
        ),
        (
            "bulk update",
            format!(
                "update ticket set field_1 = case{cases} end where id in ({})",
                keys(1).join(", ")
            ),
        ),
        ("insert", inserted(1)),
        ("insert of 500 rows", inserted(500)),
    ];
    all.map(|(name, text)| (name, format!("\\set n random(1, {parents})\n{text};\n"))).into()
}

/// A script of pgbench. Each request reads its user, a page and a count. One in five also writes
/// two rows in a transaction.
pub(in crate::bench) fn web_request(rows: u32) -> String {
    let (user, tickets, parents) = (selection(&TABLES[2..3]), selection(&TABLES[..2]), rows / 20);
    format!(
        "\\set n random(1, {parents})
         \\set writes random(0, 4)
         {user} where id = :n limit 21;
         {tickets} where ticket.parent_id = :n order by ticket.id desc limit 20;
         select count(*) from ticket where parent_id = :n and state = 'open';
         \\if :writes = 0
         begin;
         {} from (select :n::int as g) as given returning id;
         update project set field_1 = field_1 + 1 where id = :n;
         commit;
         \\endif\n",
        insert(TABLES[0], parents)
    )
}

/// All columns of tables, each of which refers to the next one.
fn selection(tables: &[&str]) -> String {
    let join = |pair: &[&str]| format!(" join {1} on {0}.parent_id = {1}.id", pair[0], pair[1]);
    let joins: String = tables.windows(2).map(join).collect();
    let all = Vec::from_iter(tables.iter().copied().map(columns)).join(", ");
    format!("select {all} from {}{joins}", tables[0])
}

fn insert(table: &str, parents: u32) -> String {
    format!(
        "insert into {table} (parent_id, state, {}) select 1 + g * 7 % {parents}, \
         case when g % 5 = 0 then 'open' else 'closed' end, {}",
        fields(|at| format!("field_{at}")),
        fields(|at| KINDS[at % 4].1.to_owned())
    )
}

fn columns(table: &str) -> String {
    let fields = fields(|at| format!("\"{table}\".\"field_{at}\""));
    format!("{table}.id, {table}.parent_id, {table}.state, {fields}")
}

fn fields(each: impl Fn(usize) -> String) -> String {
    Vec::from_iter((0..FIELDS).map(each)).join(", ")
}
