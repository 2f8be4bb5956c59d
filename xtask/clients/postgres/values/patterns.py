"""Random regular expressions and patterns of LIKE and SIMILAR TO, with texts that they may match."""

from values.literals import quoted

LETTERS = "aaaabbbcAB12  _-.<{}[]\\&\néÉſ\u212a山٣€\u00a0\u3000"
CLASSES = "alpha alnum digit upper lower space blank punct xdigit word cntrl graph print ascii"
MEMBERS = r"a b a-c A-Z 0-9 é . [ && ~~ \] \\ \d \s \w \W \n [.-.] [=a=] +--"
ESCAPES = r"\d \D \s \S \w \W \. \< \> \\ \\m \B \b \n \u00e9 \x2e \141 \cJ \{ \[ \_ \- { } ] {,2} #"
CONSTRAINTS = r"^ $ ^ $ \A \Z \m \M \y \Y [[:<:]] [[:>:]]"
QUANTIFIERS = "* + ? * + ? {2} {1,} {0,2} *? +? ?? {1,2}?"
CALLS = [
    "{text} ~ {pattern}",
    "regexp_like({text}, {pattern}, '{flags}')",
    "regexp_replace({text}, {pattern}, '<\\&>', 'g{flags}')",
    "regexp_replace({text}, {pattern}, '\\0\\\\', {start}, 2, '{flags}')",
    "regexp_split_to_array({text}, {pattern}, '{flags}')",
    "regexp_count({text}, {pattern}, {start}, '{flags}')",
    "regexp_instr({text}, {pattern}, {start}, 1, 1, '{flags}')",
    "regexp_match({text}, {pattern}, '{flags}')",
    "regexp_substr({text}, {pattern}, {start}, 1, '{flags}', 1)",
    "substring({text}, {pattern})",
]


def word(draw, words):
    return draw.choice(words.split())


def bracket(draw):
    members = [word(draw, MEMBERS), word(draw, MEMBERS), f"[:{word(draw, CLASSES)}:]"]
    inner = "".join(draw.sample(members, draw.randint(1, 2)))
    return word(draw, "[ [ [ [^ [^ [] [^] [-") + inner + word(draw, "] ] ] -]")


def piece(draw, depth):
    match draw.randrange(12 if depth else 9):
        case 0:
            return word(draw, CONSTRAINTS)
        case 1:
            atom = word(draw, ESCAPES)
        case 2:
            atom = bracket(draw)
        case 9 if draw.random() < 0.3:
            return word(draw, "(?= (?! (?<= (?<!") + piece(draw, 0) + ")"
        case 9 | 10 | 11:
            atom = word(draw, "( ( (?:") + alternatives(draw, depth - 1) + ")"
        case _:
            atom = draw.choice("aaabb..Aé1 ")
    return atom + (word(draw, QUANTIFIERS) if draw.random() < 0.4 else "")


def alternatives(draw, depth):
    lengths = [draw.randint(1, 3) for _ in range(draw.choice([1, 1, 1, 2]))]
    return "|".join(
        "".join(piece(draw, depth) for _ in range(length)) for length in lengths
    )


def subject(draw):
    return quoted(
        "".join(draw.choices(draw.choice([LETTERS, "aab"]), k=draw.randrange(9)))
    )


def regular_expressions(draw):
    """Each pattern serves many calls, since compiling it is the main cost."""
    pattern = alternatives(draw, 1)
    if draw.random() < 0.15:
        pattern = (
            word(draw, r"(?i) (?n) (?x) (?q) (?ip) ***= ***: (?#c) (.)\1") + pattern
        )
    flags = word(draw, "i n p w x q ns ic") if draw.random() < 0.3 else ""
    for call in CALLS * 3:
        start = draw.randint(1, 3)
        yield call.format(
            text=subject(draw), pattern=quoted(pattern), flags=flags, start=start
        )


def like_and_similar_to(draw):
    parts = r"a a b A é % % % _ _ \% \_ \\ #% . $ (a|b) a* b+ a{2} [ab] [^a] [[:digit:]_] \d"
    pattern = quoted("".join(word(draw, parts) for _ in range(draw.randrange(4))))
    escape = draw.choice(["", "", " escape '#'", " escape ''"])
    for operator in ["like", "not ilike", "similar to"] * 5:
        yield f"{subject(draw)} {operator} {pattern}{escape}"
