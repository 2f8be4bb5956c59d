//! Searches: feeds, searches for partners, and the queries that indexes on ranges and points serve.

use super::{Generator, Index, NUMBER, Query, reversed};

impl Generator {
    /// The first rows of those whose key is in a list, mostly in the order of an index's next key.
    pub(super) fn feed(&mut self) -> Query {
        let place = self.below(self.indexes.len());
        let Index { table, mut keys, .. } = self.indexes[place].clone();
        let is_column = |key: &str| ["a", "b", "c", "id"].contains(&key);
        keys.retain(|(key, _)| is_column(key));
        let key = keys.first().map(|(key, _)| *key).filter(|key| *key != "c").unwrap_or("a");
        let any = (self.pick(&["id", "a", "b", "c"]), "");
        let (value, order) = keys.get(1).copied().filter(|_| !self.one_in(4)).unwrap_or(any);
        let order = if self.one_in(2) { reversed(order) } else { order };
        let (other, listed) = (self.below(self.tables), self.pick(&["a", "b", "id"]));
        let own =
            format!("f.{} {} {NUMBER}", self.pick(&["a", "b", "id"]), self.pick(&["=", "=", "<"]));
        let rows = match self.below(4) {
            0 => format!("where x.{key} in ({NUMBER}, {NUMBER}, 0, 1)"),
            1 => format!("where x.{key} in (select f.{listed} from t{other} f where {own})"),
            2 => format!(
                "where exists (select from t{other} f where f.{listed} = x.{key} and {own})"
            ),
            _ => format!("join t{other} f on f.{listed} = x.{key} where {own}"),
        };
        let (second, sorted) = if self.one_in(2) { (", x.id", 2) } else { ("", 1) };
        let order =
            format!("1{order}{}", if sorted == 2 { self.pick(&[", 2", ", 2 desc"]) } else { "" });
        let limit = 1 + self.below(5);
        let text = format!(
            "select x.{value}{second} from t{table} x {rows} order by {order} limit {limit}"
        );
        Query { text, sorted, writes: false, page: Some((table, value)) }
    }

    /// All rows that have a partner, or lack one. The keys are of any type, and of two kinds of
    /// numbers.
    pub(super) fn with_partners(&mut self) -> Query {
        let numbers = ["#.id", "#.id", "#.a", "#.a", "#.b", "#.d", "#.d::float8", "#.a + #.b"];
        let equal = |this: &mut Self| {
            let [own, other] = match this.one_in(3) {
                true => [this.pick(&["#.c", "lower(#.c)", "#.j", "#.g", "#.e", "#.f", "#.r"]); 2],
                false => [this.pick(&numbers), this.pick(&numbers)],
            };
            format!("{} = {}", own.replace('#', "x"), other.replace('#', "y"))
        };
        let on = match self.below(8) {
            0 => format!("{} and {}", equal(self), equal(self)),
            1 => format!("{} and y.b < {NUMBER}", equal(self)),
            2 => format!("{} and y.a <> x.b", equal(self)),
            _ => equal(self),
        };
        let (table, other) = (self.below(self.tables), self.below(self.tables));
        let (not, limit) = (self.pick(&["", "not "]), self.pick(&["", "", " limit 1", " limit 0"]));
        let exists = format!("{not}exists (select from t{other} y where {on}{limit})");
        let (value, rows) = match self.below(7) {
            0 | 1 => ("x.a", format!("where {exists}")),
            2 => ("x.c", format!("where x.a > 0 and {exists} and x.b in (select a from t0)")),
            3 => ("z.id", format!("join t0 z on z.a = x.b where {exists}")),
            4 => {
                let column = self.pick(&["id", "a", "b"]);
                ("y.c", format!("left join t{other} y on {on} where y.{column} is null"))
            }
            _ => ("y.id", format!("{}join t{other} y on {on}", self.pick(&["", "left "]))),
        };
        let sorted = self.below(2);
        let text = format!("select x.id, {value} from t{table} x {rows}{}", self.order(sorted));
        Query { text, sorted, writes: false, page: None }
    }

    pub(super) fn nearest(&mut self) -> Query {
        let (table, point, limit) = (self.below(self.tables), self.point(), 1 + self.below(9));
        let condition = match self.below(4) {
            0 => self.on_cells("x"),
            1 => "b = 1".to_owned(),
            _ => "true".to_owned(),
        };
        let text = format!(
            "select p <-> {point}::point from t{table} x where {condition} order by 1 limit {limit}"
        );
        Query { text, sorted: 1, writes: false, page: None }
    }

    pub(super) fn on_cells(&mut self, table: &str) -> String {
        let (range, point) = (self.range(), self.point());
        match self.below(6) {
            0 => format!("{table}.p <@ box({point}::point, {}::point)", self.point()),
            1 => format!("circle({point}::point, {NUMBER}) @> {table}.p"),
            2 => format!("{table}.r @> {NUMBER}"),
            3 => format!("{range}::int4range {} {table}.r", self.pick(&["&&", "@>", "<@"])),
            _ => format!(
                "{table}.r {} {range}::int4range",
                self.pick(&["&&", "@>", "<@", "-|-", "="])
            ),
        }
    }

    pub(super) fn range(&mut self) -> String {
        let lower = self.below(12) as i64 - 3;
        match self.below(10) {
            0 => format!("'[{lower},)'"),
            1 => format!("'(,{lower})'"),
            _ => format!("'[{lower},{})'", lower + [0, 1, 1, 3, 4, 5, 16, 70][self.below(8)]),
        }
    }

    pub(super) fn point(&mut self) -> String {
        let [x, y] =
            [0; 2].map(|_| self.pick(&["-4", "-1", "-0.5", "0", "0", "1", "2", "3.25", "90"]));
        format!("'({x},{y})'")
    }
}
