//! Generator: random tables, writes and queries.
//!
//! Every relation has the columns `id`, `a`, `b` (integers) and `c` (text), with few values and
//! many NULLs. Half of the tables are skewed: low values of `a` are the commonest, and `b` and `c`
//! mostly follow it. The result of a query follows from the rows alone: LIMIT gets a total order.

mod searches;

/// Stands for an integer, which becomes a literal or a parameter.
pub(super) const NUMBER: char = '§';

const TEXTS: [&str; 8] = ["''", "'a'", "'ab'", "'abc'", "'a%'", "'b'", "'Ba'", "'bb'"];
/// Days and times of 2024, around the hours that the clocks of [`ZONE`] left out or showed twice.
const TIMES: [&str; 6] =
    ["03-31 02:30", "03-31 02:30", "03-31 03:30", "10-27 00:00", "10-27 02:10", "10-27 02:30"];
const INSTANTS: [&str; 5] =
    ["03-31 03:10+02", "03-31 03:30+02", "03-31 03:30+02", "10-27 02:45+02", "10-27 02:30+01"];
pub(super) const ZONE: &str = "Europe/Berlin";
const COMPARISONS: [&str; 8] = ["=", "=", "=", "<", "<=", ">", ">=", "<>"];
const ORDERS: [&str; 6] = ["", "", " desc", " desc", " nulls first", " desc nulls last"];

pub(super) struct Generator {
    state: u64,
    tables: usize,
    indexes: Vec<Index>,
    /// The next new row gets this `id`.
    next_id: usize,
    /// The rows that are made next are skewed.
    is_skewed: bool,
    aliases: usize,
    /// The query at hand may name `w`.
    has_common_table: bool,
}

pub(super) struct Query {
    pub(super) text: String,
    /// The rows are sorted by so many of their first columns.
    pub(super) sorted: usize,
    pub(super) writes: bool,
    /// For a page: its table, and the first value that it sorts by.
    pub(super) page: Option<(usize, &'static str)>,
}

/// A B-tree of a table.
#[derive(Clone)]
struct Index {
    table: usize,
    /// Each value with its order.
    keys: Vec<(&'static str, &'static str)>,
    predicate: &'static str,
}

#[derive(Clone)]
struct Alias {
    name: String,
    /// It has the further columns of a table.
    is_table: bool,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            state: seed,
            tables: 0,
            indexes: Vec::new(),
            next_id: 0,
            is_skewed: false,
            aliases: 0,
            has_common_table: false,
        }
    }

    /// SplitMix64.
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((bits ^ (bits >> 31)) % end as u64) as usize
    }

    pub(super) fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    fn pick(&mut self, all: &[&'static str]) -> &'static str {
        all[self.below(all.len())]
    }

    /// Statements that create and fill up to five tables.
    pub(super) fn schema(&mut self) -> Vec<String> {
        self.tables = 1 + self.below(5);
        let mut statements = Vec::new();
        for table in 0..self.tables {
            statements.extend(self.table(table));
            (self.next_id, self.is_skewed) = (0, self.one_in(2));
            let rows = if self.one_in(10) { 0 } else { 1 + self.below(22) };
            let rows: Vec<String> = (0..rows).map(|_| self.row()).collect();
            if !rows.is_empty() {
                statements.push(format!("insert into t{table} values {}", rows.join(", ")));
            }
        }
        self.next_id = 50;
        statements
    }

    fn table(&mut self, table: usize) -> Vec<String> {
        let name = format!("t{table}");
        let key =
            self.pick(&[", primary key (id)", ", primary key (id)", ", primary key (b, id)", ""]);
        let parts: &[&str] = match self.below(8) {
            0 => &[
                "range (id)",
                "for values from (0) to (7)",
                "for values from (12) to (30)",
                "default",
            ],
            1 => &[
                "hash (id)",
                "for values with (modulus 2, remainder 0)",
                "for values with (modulus 2, remainder 1)",
            ],
            2 if key.is_empty() => {
                &["list (a)", "for values in (1, null)", "for values in (2, 4)", "default"]
            }
            _ => &[],
        };
        let divided = parts.first().map_or(String::new(), |by| format!(" partition by {by}"));
        let mut all = vec![format!(
            "create table {name} (id int not null, a int, b int not null, c text, d numeric(4, 1), \
             f bool, j jsonb, g int[], e timestamp, r int4range, p point{key}){divided}"
        )];
        for (part, bound) in parts.iter().enumerate().skip(1) {
            all.push(format!("create table {name}_{part} partition of {name} {bound}"));
        }
        let keys = if key.contains("(b") { vec![("b", ""), ("id", "")] } else { vec![("id", "")] };
        // Twice: only its scans read rows without a get, which would be checked by itself.
        let primary = Index { table, keys, predicate: "" };
        self.indexes.extend([primary.clone(), primary]);
        all.push(format!(
            "create function of_{name}(low int) returns table (id int, a int, b int, c text) \
             stable language sql as 'select id, a, b, c from {name} where b >= $1 \
             or id in (select a + $1 from {name})'"
        ));
        all.extend((0..self.below(5)).map(|_| self.index(table, parts.is_empty())));
        all
    }

    fn index(&mut self, table: usize, may_be_unique: bool) -> String {
        if self.one_in(10) {
            return format!("create index on t{table} using gin (g)");
        }
        if self.one_in(4) {
            let keys = self.pick(&["r", "p", "r, p", "p) where (b = 1"]);
            return format!("create index on t{table} using gist ({keys})");
        }
        let values = [
            "a", "a", "a", "b", "b", "c", "c", "id", "d", "f", "j", "(a + b)", "lower(c)", "e", "e",
        ];
        let keys = (0..=self.below(3)).map(|_| (self.pick(&values), self.pick(&ORDERS)));
        let mut keys: Vec<_> = keys.collect();
        let unique = if may_be_unique && self.one_in(5) { "unique " } else { "" };
        keys.extend((!unique.is_empty()).then_some(("id", "")));
        let predicate = self.pick(&["", "", "", "", "b = 1", "a is not null", "f"]);
        let list: Vec<String> =
            keys.iter().map(|(value, order)| format!("{value}{order}")).collect();
        self.indexes.push(Index { table, keys, predicate });
        let word = if predicate.is_empty() { "" } else { "where" };
        format!("create {unique}index on t{table} ({}) {word} {predicate}", list.join(", "))
    }

    fn row(&mut self) -> String {
        self.next_id += 1 + self.below(2);
        let (id, mut a, mut b, mut text) =
            (self.next_id, self.below(6), self.below(4), self.pick(&TEXTS));
        if self.is_skewed {
            a = self.below(a + 1) * self.below(2);
            if !self.one_in(4) {
                (b, text) = (a % 4, TEXTS[a]);
            }
        }
        let (a, r, p) = (a.to_string(), self.range(), self.point());
        let d = self.pick(&["-1.5", "1", "2", "2.5", "10"]);
        let f = self.pick(&["true", "false"]);
        let j = self.pick(&["'1'", "'1.0'", "'9'", "'10'", "'\"a\"'"]);
        let g = self.pick(&["'{}'", "'{1}'", "'{1,2}'", "'{2,3}'"]);
        let e = format!("'2024-{}'", self.pick(&TIMES));
        let [a, c, d, f, j, g, e, r, p] = [&a, text, d, f, j, g, &e, &r, &p]
            .map(|value| if self.one_in(5) { "null" } else { value });
        format!("({id}, {a}, {b}, {c}, {d}, {f}, {j}, {g}, {e}, {r}, {p})")
    }

    /// A statement that adds rows, to the table of a page if there is one.
    pub(super) fn refill(&mut self, query: Option<&Query>) -> String {
        let any = self.below(self.tables);
        let table = query.and_then(|query| query.page).map_or(any, |(table, _)| table);
        format!("insert into t{table} values {}, {}", self.row(), self.row())
    }

    /// A statement that changes a few rows.
    pub(super) fn write(&mut self) -> String {
        let table = self.below(self.tables);
        self.write_to(table)
    }

    /// A write that is likely to concern a query, whose last row begins with `last`.
    pub(super) fn write_beside(&mut self, query: &Query, last: Option<&str>) -> String {
        match (query.page, last.filter(|last| *last != "NULL" && !self.one_in(3))) {
            (Some((table, key)), Some(last)) => {
                format!("delete from t{table} where {key} = '{last}'")
            }
            (Some((table, _)), None) => self.write_to(table),
            (None, _) => self.write(),
        }
    }

    fn write_to(&mut self, table: usize) -> String {
        let (id, value) = (self.below(30), self.below(6));
        let rows = match self.below(4) {
            0 => format!("a = {value}"),
            1 => format!("id = (select {}(id) from t{table})", self.pick(&["min", "max"])),
            _ => format!("id between {id} and {id} + 2"),
        };
        match self.below(5) {
            0 => self.refill(None),
            1 => format!("delete from t{table} where {rows}"),
            2 => format!("update t{table} set c = {}, f = not f where {rows}", self.pick(&TEXTS)),
            _ => format!(
                "update t{table} set a = {}, b = {} where {rows}",
                self.below(6),
                self.below(4)
            ),
        }
    }

    pub(super) fn query(&mut self) -> Query {
        (self.aliases, self.has_common_table) = (0, false);
        if self.one_in(15) {
            return self.writing_query();
        }
        if self.below(5) < 2 {
            return self.page();
        }
        match self.below(10) {
            0 | 1 => return self.feed(),
            2 => return self.nearest(),
            3 | 4 => return self.with_partners(),
            _ => {}
        }
        let mut with = String::new();
        if self.one_in(8) {
            with = format!(
                "with w as {}({}) ",
                self.pick(&["", "", "materialized "]),
                self.derived(&[])
            );
            self.has_common_table = true;
        }
        let (from, scope) = self.from(&[], 2);
        let mut values: Vec<String> =
            (0..=self.below(3)).map(|_| self.sort_value(&scope)).collect();
        let (mut distinct, mut grouped) = ("", String::new());
        match self.below(10) {
            0 => values
                .iter_mut()
                .for_each(|one| *one = format!("{}({one})", self.pick(&["min", "max"]))),
            1 => {
                grouped = format!(" group by {}", values.join(", "));
                values.push("count(*)".to_owned());
            }
            2 => distinct = "distinct ",
            3 => values.push(self.scalar(&scope)),
            _ => values.push(self.integer(&scope)),
        }
        let mut sorted = self.below(values.len() + 1);
        let mut limit = String::new();
        if sorted > 0 && !self.one_in(3) {
            limit = format!(" limit {} offset {}", self.below(5), self.below(4) / 3 * 2);
            match self.one_in(2) {
                true => values.truncate(sorted),
                false => sorted = values.len(),
            }
        }
        let (values, order) = (values.join(", "), self.order(sorted));
        let text = format!("{with}select {distinct}{values} from {from}{grouped}{order}{limit}");
        Query { text, sorted, writes: false, page: None }
    }

    /// A query that an index nearly serves: its first keys are fixed, and the next ones sort.
    fn page(&mut self) -> Query {
        let place = self.below(self.indexes.len());
        let Index { table, mut keys, predicate } = self.indexes[place].clone();
        let mut conditions = vec![if predicate.is_empty() { "true" } else { predicate }.to_owned()];
        while keys.len() > 1 && self.one_in(3) {
            let (key, _) = keys.remove(0);
            conditions.push(match self.one_in(5) {
                true => format!("{key} is null"),
                false if self.one_in(3) => {
                    format!("{key} in ({}, {})", self.value_for(key), self.value_for(key))
                }
                false => format!("{key} = {}", self.value_for(key)),
            });
        }
        let (key, how) = (keys[0].0, self.pick(&COMPARISONS));
        let [one, two, three] = [key; 3].map(|key| self.value_for(key));
        conditions.push(match self.below(6) {
            0 | 1 => format!("{key} in ({one}, {two}, {three})"),
            2 => format!("({key} < {one} or {key} > {two})"),
            3 => format!("({key}, id) {how} ({one}, {NUMBER})"),
            4 => format!("{key} {how} {one}"),
            _ => "true".to_owned(),
        });
        // Equal documents have different texts.
        keys.retain(|(key, _)| *key != "j");
        keys.push(("id", ""));
        keys.truncate(1 + self.below(3));
        let is_backward = self.one_in(2);
        let order = keys.iter().zip(1..).map(|((_, order), place)| match self.one_in(8) {
            true => format!("{place}{}", self.pick(&ORDERS)),
            false => format!("{place}{}", if is_backward { reversed(order) } else { order }),
        });
        let order = order.collect::<Vec<_>>().join(", ");
        let values = keys.iter().map(|(key, _)| *key).collect::<Vec<_>>().join(", ");
        let rows = format!("from t{table} where {}", conditions.join(" and "));
        let limit = self.pick(&["1", "1", "2", "3", "all", "2 offset 1", "all offset 3"]);
        let text = match self.below(9) {
            0 => format!("select {values}, count(*) {rows} group by {values}"),
            1 => {
                let (operation, other) =
                    (self.pick(&["union", "union all"]), self.below(self.tables));
                format!("select {values} {rows} {operation} select {values} from t{other}")
            }
            2 => format!("select {values}, {} {rows}", self.window_call(&keys)),
            _ => format!("select {values} {rows}"),
        };
        let text = format!("{text} order by {order} limit {limit}");
        Query { text, sorted: keys.len(), writes: false, page: Some((table, keys[0].0)) }
    }

    /// A function over a window in the order of some keys. Rows with equal keys get equal results.
    fn window_call(&mut self, keys: &[(&str, &str)]) -> String {
        let (partition, order) = keys.split_at(self.below(keys.len()));
        let partition: Vec<&str> = partition.iter().map(|(key, _)| *key).collect();
        let order: Vec<String> = order.iter().map(|(key, order)| format!("{key}{order}")).collect();
        let words = if partition.is_empty() { "" } else { "partition by" };
        let call = self.pick(&[
            "rank()",
            "dense_rank()",
            "cume_dist()",
            "sum(b)",
            "count(*)",
            "min(a)",
            "avg(d)",
        ]);
        let frame = self.pick(&[
            "",
            "",
            "groups between 1 preceding and 1 following",
            "groups 1 preceding",
            "range between current row and unbounded following",
            "groups between 2 following and 4 following",
        ]);
        format!(
            "{call} over ({words} {} order by {} {frame})",
            partition.join(", "),
            order.join(", ")
        )
    }

    /// A value to compare a key of an index with.
    fn value_for(&mut self, key: &str) -> String {
        match key {
            "c" | "lower(c)" => self.pick(&TEXTS).to_owned(),
            "f" => self.pick(&["true", "false"]).to_owned(),
            "j" => self.pick(&["'1'", "'9'", "'10'"]).to_owned(),
            "id" => self.below(25).to_string(),
            "e" if self.one_in(6) => "date '2024-10-27'".to_owned(),
            "e" => format!("timestamptz '2024-{}'", self.pick(&INSTANTS)),
            _ if self.one_in(8) => format!("{NUMBER}::bigint"),
            _ if self.one_in(12) => "2.0".to_owned(),
            _ => NUMBER.to_string(),
        }
    }

    fn writing_query(&mut self) -> Query {
        let (table, target) = self.table_alias();
        let (other, joined) = self.relation(&[], 1);
        let scope = [target.clone(), joined];
        let (own, both) = (self.condition(&scope[..1], 1), self.joining(&scope[..1], &scope[1]));
        let name = &target.name;
        let text = match self.below(3) {
            0 => format!("delete from {table} where {own} returning {name}.id"),
            1 => format!("delete from {table} using {other} where {both} returning {name}.id"),
            _ => format!(
                "update {table} set c = 'x' from {other} where {both} and {own} returning {name}.*"
            ),
        };
        Query { text, sorted: 0, writes: true, page: None }
    }

    fn order(&mut self, keys: usize) -> String {
        let same = self.pick(&ORDERS);
        let key = |key| format!("{key}{}", if self.one_in(3) { self.pick(&ORDERS) } else { same });
        let keys: Vec<String> = (1..=keys).map(key).collect();
        if keys.is_empty() { String::new() } else { format!(" order by {}", keys.join(", ")) }
    }

    /// FROM and WHERE. Conditions may name the relations `around` them.
    fn from(&mut self, around: &[Alias], depth: usize) -> (String, Vec<Alias>) {
        let (mut text, first) = self.relation(&[], depth);
        let (mut scope, mut conditions, mut has_comma) = (vec![first], Vec::new(), false);
        for _ in 0..[0, 0, 0, 1, 1, 2, 3][self.below(3 + 2 * depth)] {
            let join = self.pick(&[
                ",",
                "join",
                "join",
                "left join",
                "left join",
                "right join",
                "full join",
            ]);
            // ON sees no table before a comma.
            let join = if has_comma { "," } else { join };
            let is_lateral = !["right join", "full join"].contains(&join) && self.one_in(5);
            let (relation, alias) = self.relation(if is_lateral { &scope } else { &[] }, depth);
            let on = self.joining(&scope, &alias);
            has_comma = join == ",";
            match has_comma {
                true => {
                    text += &format!(", {relation}");
                    conditions.push(on);
                }
                false => text += &format!(" {join} {relation} on {on}"),
            }
            scope.push(alias);
        }
        for _ in 0..self.below(3) {
            conditions.push(self.condition(&scope, depth));
        }
        if !around.is_empty() {
            let own = scope[self.below(scope.len())].clone();
            conditions.push(self.joining(around, &own));
        }
        if !conditions.is_empty() {
            text += &format!(" where {}", conditions.join(" and "));
        }
        (text, scope)
    }

    fn table_alias(&mut self) -> (String, Alias) {
        self.aliases += 1;
        let name = format!("r{}", self.aliases);
        (format!("t{} {name}", self.below(self.tables)), Alias { name, is_table: true })
    }

    fn relation(&mut self, lateral: &[Alias], depth: usize) -> (String, Alias) {
        let text = match self.below(12) {
            _ if !lateral.is_empty() => format!("lateral ({})", self.derived(lateral)),
            0..=3 if self.has_common_table => "w".to_owned(),
            4 | 5 if depth > 0 => format!("({})", self.derived(&[])),
            6 if depth > 1 => format!("(values (1, {NUMBER}, 2, 'a'), (3, null, {NUMBER}, 'b'))"),
            7 if self.one_in(2) => format!("of_t{}({NUMBER})", self.below(self.tables)),
            8 if self.one_in(2) => self.first_ranks(),
            _ => return self.table_alias(),
        };
        self.aliases += 1;
        let name = format!("r{}", self.aliases);
        (format!("{text} {name} (id, a, b, c)"), Alias { name, is_table: false })
    }

    /// The first rows of a table in some order, with their rank as `b`.
    fn first_ranks(&mut self) -> String {
        let order = self.pick(&ORDERS);
        let rank = match self.pick(&["id", "a", "c"]) {
            "id" => format!("row_number() over (order by id{order}, a, b, c)"),
            key => format!("rank() over (order by {key}{order})"),
        };
        let (table, how) = (self.below(self.tables), self.pick(&COMPARISONS));
        format!(
            "(select id, a, k::int, c from (select *, {rank} k from t{table}) x \
             where k {how} {NUMBER} - 1)"
        )
    }

    /// A query with the four columns.
    fn derived(&mut self, around: &[Alias]) -> String {
        let depth = usize::from(self.one_in(4));
        let (from, scope) = self.from(around, depth);
        let own = scope[0].name.clone();
        let all = format!("{own}.id, {own}.a, {own}.b, {own}.c");
        match self.below(11) {
            8 | 9 => format!(
                "select {own}.id, {own}.a, {}::int, {own}.c from {from}",
                self.scalar(&scope)
            ),
            0 => format!("select distinct {own}.b, {own}.a, {own}.b, {own}.c from {from}"),
            1 => format!(
                "select max({own}.id), {own}.a, count(*)::int, min({own}.c) from {from} group by 2"
            ),
            2 => format!(
                "select {own}.id, {own}.a, \
                 rank() over (partition by {own}.a order by {own}.b)::int, {own}.c from {from}"
            ),
            3 => format!("select {all} from {from}{} limit {}", self.order(4), self.below(6)),
            4 => {
                let operation =
                    self.pick(&["union all", "union all", "union", "except all", "intersect"]);
                format!(
                    "select {all} from {from} {operation} select id, a, b, c from t{}",
                    self.below(self.tables)
                )
            }
            5 => format!(
                "select {own}.id, coalesce({own}.a, 1), {own}.a + {own}.b, lower({own}.c) \
                 from {from}"
            ),
            6 => format!("select distinct on ({own}.a) {all} from {from} order by 2, 1, 3, 4"),
            7 => format!(
                "select {own}.b, {own}.a, count(*)::int, max({own}.c) from {from} \
                 group by rollup ({own}.b, {own}.a)"
            ),
            _ => format!("select {all} from {from}"),
        }
    }

    fn integer(&mut self, scope: &[Alias]) -> String {
        format!("{}.{}", scope[self.below(scope.len())].name, self.pick(&["id", "a", "a", "b"]))
    }

    fn sort_value(&mut self, scope: &[Alias]) -> String {
        let Alias { name, is_table } = &scope[self.below(scope.len()) * self.below(2)];
        match self.below(12) {
            0 | 1 => format!("{name}.c"),
            2 => format!("lower({name}.c)"),
            3 => format!("{name}.a + {name}.b"),
            4 if *is_table => format!("{name}.d"),
            _ => format!("{name}.{}", self.pick(&["id", "a", "b"])),
        }
    }

    /// A condition between a relation and those before it.
    fn joining(&mut self, earlier: &[Alias], new: &Alias) -> String {
        let own = std::slice::from_ref(new);
        let equal = |this: &mut Self| format!("{} = {}", this.integer(own), this.integer(earlier));
        let first = equal(self);
        let other = &earlier[self.below(earlier.len())].name;
        match self.below(14) {
            0 => format!("{first} and {}", equal(self)),
            1 => format!("({first} or {})", equal(self)),
            2 => format!("{first} and {}", self.condition(own, 0)),
            3 => format!("{first} and {}", self.condition(earlier, 0)),
            4 => format!("{first} and {} < {}", self.integer(own), self.integer(earlier)),
            5 => format!("{}.c = {other}.c", new.name),
            6 => format!("{} between {other}.a and {other}.a + 1", self.integer(own)),
            7 if new.is_table => format!("{}.d = {other}.b", new.name),
            8 => {
                let [one, two] = [own, own].map(|scope| self.condition(scope, 0));
                format!(
                    "({first} and {one} and {other}.b < 2 or {first} and {two} and {other}.b > 0)"
                )
            }
            _ => first,
        }
    }

    fn condition(&mut self, scope: &[Alias], depth: usize) -> String {
        let alias = scope[self.below(scope.len())].clone();
        let (own, name) = (std::slice::from_ref(&alias), &alias.name);
        let (value, how) = (self.integer(own), self.pick(&COMPARISONS));
        match self.below(if depth > 0 { 24 } else { 19 }) {
            0 => format!("{name}.{} is {}null", self.pick(&["a", "c"]), self.pick(&["", "not "])),
            17 if self.one_in(2) => self.among_many(&value, how),
            18 if self.one_in(2) => format!(
                "{name}.c {}",
                self.pick(&["~ '^a'", "~ '^ab?'", "~ '^ab*c'", "~ '^a|b'", "~ '^a.$'", "^@ 'a%'"])
            ),
            18 if alias.is_table => {
                let (table, rows) = (self.below(self.tables), self.pick(&COMPARISONS));
                format!("{name}.ctid in (select ctid from t{table} where a {rows} {NUMBER})")
            }
            1 | 2 => format!("{value} in ({NUMBER}, {NUMBER}, {})", self.pick(&["1", "3", "null"])),
            3 => format!("{value} between {NUMBER} and {NUMBER} + 3"),
            4 => format!("{name}.c {how} {}", self.pick(&TEXTS)),
            5 => format!(
                "{name}.c like {}",
                self.pick(&["'a%'", "'ab%'", "'a_'", "'%b'", "'a\\%'", "'b'"])
            ),
            6 => format!("({value}, {name}.id) {how} ({NUMBER}, {NUMBER})"),
            7 | 8 => {
                format!("({} or {})", self.condition(scope, 0), self.condition(scope, depth / 2))
            }
            9 => format!("not ({})", self.condition(scope, depth)),
            10 => format!("{value} {how} {}", self.pick(&["2.0", "2.5", "1::float8", "null::int"])),
            11 => format!("{name}.a + {name}.b {how} {NUMBER}"),
            12 => format!("{value} {how} {}", self.integer(scope)),
            13 if alias.is_table => {
                let rest = [
                    "f",
                    "f is not true",
                    "f = true",
                    "f is false",
                    "j = '1'",
                    "j > '9'",
                    "g @> '{1}'",
                    "g && '{2,3}'",
                    "d > 1",
                    "d = 2",
                ];
                format!("{name}.{}", self.pick(&rest))
            }
            14 if alias.is_table => format!("{name}.e {how} {}", self.value_for("e")),
            15 if alias.is_table && self.one_in(2) => self.on_cells(name),
            15 => format!("{name}.b = 1"),
            16 => self.optional(&format!("{value} {how}"), &value),
            19 | 20 => format!(
                "{}exists (select from {})",
                self.pick(&["", "", "not "]),
                self.from(scope, depth - 1).0
            ),
            21 | 22 => {
                let around = if self.one_in(3) { scope } else { &[] };
                let (from, inner) = self.from(around, depth - 1);
                let (not, found) = (self.pick(&["", "", "not "]), self.integer(&inner));
                match self.one_in(4) {
                    true => format!(
                        "({value}, {name}.b) {not}in (select {found}, {}.a from {from})",
                        inner[0].name
                    ),
                    false => format!("{value} {not}in (select {found} from {from})"),
                }
            }
            23 => format!("{} {how} {}", self.integer(scope), self.scalar(scope)),
            _ => format!("{value} {how} {NUMBER}"),
        }
    }

    /// A comparison with a list that is long enough to be sorted.
    fn among_many(&mut self, value: &str, how: &str) -> String {
        let (least, spread) = (self.below(4), 1 + self.below(20));
        let list: Vec<String> = (0..20).map(|_| (least + self.below(spread)).to_string()).collect();
        let (last, quantifier) = (self.pick(&["null", "2", "§"]), self.pick(&["any", "all"]));
        format!("{value} {how} {quantifier} (array[{}, {last}])", list.join(", "))
    }

    /// A condition that depends on a choice which is the same for all rows.
    fn optional(&mut self, comparison: &str, value: &str) -> String {
        match self.below(5) {
            0 => format!("{NUMBER} < 4"),
            1 => format!("{comparison} coalesce({}, {value})", self.pick(&["null", "2"])),
            2 => format!("case when {NUMBER} < 3 then {comparison} {NUMBER} else true end"),
            3 => format!("({NUMBER} < 3 and {comparison} {NUMBER} or {NUMBER} = null)"),
            _ => format!("({NUMBER} < 2 or {comparison} {NUMBER})"),
        }
    }

    /// A correlated query with one integer.
    fn scalar(&mut self, around: &[Alias]) -> String {
        let (from, scope) = self.from(around, 0);
        let value = self.integer(&scope);
        match self.pick(&["count", "min", "max", ""]) {
            "" => format!("(select {value} from {from}{} limit 1)", self.order(1)),
            aggregate => format!("(select {aggregate}({value}) from {from})"),
        }
    }
}

fn reversed(order: &str) -> &'static str {
    match order {
        "" => " desc",
        " desc" => "",
        " nulls first" => " desc nulls last",
        _ => " nulls first",
    }
}
