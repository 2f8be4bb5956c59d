//! What a text means: its tokens, its precedence, and the nodes that a visitor finds.

use sql_syntax::lexer::{TokenKind, tokenize};
use sql_syntax::tree::{ExprKind, Literal};
use sql_syntax::visit::{Flow, Node, NodeMut};
use sql_syntax::{parse_expression, parse_query};

#[test]
fn tokens_have_their_values() {
    for (text, kind, value) in [
        (r"'it''s \n'", TokenKind::String, r"it's \n"),
        ("'a' -- more\n 'b'", TokenKind::String, "ab"),
        (r"E'\xc3\244\n\'\u00e4\ud83d\ude00\q'", TokenKind::String, "ä\n'ä😀q"),
        (r"U&'d\0061t\+000061\\'", TokenKind::String, r"data\"),
        (r"u&'d!0061' uescape '!'", TokenKind::String, "da"),
        ("$a$ $$ ' $a$", TokenKind::String, " $$ ' "),
        (r#""A""b""#, TokenKind::QuotedName, "A\"b"),
        (r#"U&"\0041""#, TokenKind::QuotedName, "A"),
        ("X'1F'", TokenKind::Bits, "x1F"),
        ("0x_FF", TokenKind::Number, "255"),
        ("1_000.5e-1", TokenKind::Number, "1000.5e-1"),
        ("/* /* a */ */ != -- b", TokenKind::Symbol, "<>"),
        ("$12", TokenKind::Parameter, "12"),
    ] {
        let tokens = tokenize(text).unwrap();
        let found: Vec<_> = tokens.iter().map(|token| (token.kind, &*token.text)).collect();
        assert_eq!(found, [(kind, value)], "{text}");
    }
    let tokens = tokenize("A$1>-1..2@-ä").unwrap();
    let texts: Vec<&str> = tokens.iter().map(|token| &*token.text).collect();
    assert_eq!(texts, ["a$1", ">", "-", "1", "..", "2", "@-", "ä"]);
}

#[test]
fn operators_have_the_precedence_of_postgresql() {
    for (written, meant) in [
        ("a or b and not c = d", "a or (b and (not (c = d)))"),
        ("a = b is null", "(a = b) is null"),
        ("a is null = b", "(a is null) = b"),
        ("a < b like c || d", "a < (b like (c || d))"),
        ("a || b + c * d ^ e ^ f", "a || (b + (c * ((d ^ e) ^ f)))"),
        ("- a ^ b", "(- a) ^ b"),
        ("- 1::text", "- (1::text)"),
        ("@ a + b || c", "(@ (a + b)) || c"),
        ("a + not b = c", "a + (not (b = c))"),
        ("a & b << c | d", "((a & b) << c) | d"),
        ("a between b and c and d", "(a between b and c) and d"),
        ("a * b at time zone c collate d", "a * (b at time zone (c collate d))"),
        ("a operator(s.*) b + c", "a operator(s.*) (b + c)"),
        ("a not ilike all (b)", "a !~~* all (b)"),
        ("a in ((select 1))", "a in (select 1)"),
        ("((select 1) union select 2)", "(select 1 union select 2)"),
        (
            "(table t except table u intersect table v)",
            "(table t except (table u intersect table v))",
        ),
        ("((table t order by a) limit 1)", "(select * from t order by a fetch first row only)"),
        ("(select from a join b join c on x on y)", "(select from a join (b join c on x) on y)"),
        ("a::national char varying(2) array", "a::pg_catalog.varchar(2)[]"),
        ("a::char || b::float(24)", "a::pg_catalog.bpchar(1) || b::pg_catalog.float4"),
    ] {
        assert_eq!(parse_expression(written).unwrap(), parse_expression(meant).unwrap());
    }
}

#[test]
fn clauses_of_other_dialects_without_effect_leave_no_node() {
    for (written, meant) in [
        ("select from t with (nolock) global join u on t.a", "select from t join u on t.a"),
        ("select from t global join u on global.a", "select from t as global join u on global.a"),
        ("select try_cast(a as int), try_cast(a)", "select cast(a as int), \"try_cast\"(a)"),
        ("select lag(a) respect nulls over w", "select lag(a) over w"),
        ("delete t from t on cluster c order by a", "delete from t"),
    ] {
        assert_eq!(parse_query(written).unwrap(), parse_query(meant).unwrap());
    }
}

#[test]
fn text_of_earlier_releases_keeps_its_meaning() {
    for (stored, meant) in [
        ("a = b = c", "(a = b) = c"),
        ("end > left", "\"end\" > \"left\""),
        ("f(a)[1]", "(f(a))[1]"),
        ("current_date()", "current_date"),
        ("a::int(11) + b::double", "a::int + b::double precision"),
        ("a + interval 1 day", "a + interval '1' day"),
        ("substr(a from 1)", "substring(a from 1)"),
        ("(select from a left join b)", "(select from a left join b on true)"),
    ] {
        assert_eq!(parse_expression(stored).expect(stored), parse_expression(meant).unwrap());
    }
}

/// Every parameter is in another kind of place, and their numbers are in the order of the text.
const PLACES: &str = "with u as (update t set a[$1] = $2, (b[$3:$4]) = $5 from f($6) where $7 \
    returning $8), d as (delete from t using t tablesample system ($9) repeatable ($10) where $11 \
    returning $12), m as (merge into t using (values ($13)) v on $14 when matched and $15 then \
    update set a = $16 when not matched then insert (a[$17]) values ($18)) insert into t (a[$19]) \
    select distinct on ($20) f($21 order by $22) filter (where $23) over (partition by $24 order \
    by $25 rows between $26 preceding and $27 following), case $28 when $29 then $30 else $31 end \
    from t join t on $32 like $33 escape $34 where $35 between $36 and $37 group by grouping sets \
    ($38, cube ($39)) having $40 in ($41) window w as (order by $42) union select $43 = any ($44) \
    order by $45 limit $46 offset $47 on conflict (($48)) where $49 do update set a = $50 where \
    $51 returning $52";

#[test]
fn visitors_reach_every_place_in_order() {
    let mut query = parse_query(PLACES).unwrap();
    let mut found = Vec::new();
    Node::Query(&query).walk(&mut |node| {
        if let Node::Expr(expr) = node
            && let ExprKind::Parameter(number) = expr.kind
        {
            assert_eq!(expr.span.of(PLACES), format!("${number}"));
            found.push(number);
        }
        Flow::Descend
    });
    assert_eq!(found, Vec::from_iter(1..=52));

    NodeMut::Query(&mut query).walk(&mut |node| {
        if let NodeMut::Expr(expr) = node
            && matches!(expr.kind, ExprKind::Parameter(_))
        {
            expr.kind = ExprKind::Literal(Literal::Null);
        }
        Flow::Descend
    });
    assert!(!query.to_string().contains('$'));
}
