# Prints the CPU time of each part of the gate, and warns if it has grown. It never fails the gate.
# Input: cpu-times.txt; then, for each part, the output of the shell's `times` and the part's name.

function seconds(time, fields) {
    split(time, fields, "m")
    return 60 * fields[1] + fields[2]
}

NR == FNR { expected[$1] = $2; next }

# The last line of `times` has the user and system time of all children.
NF == 2 { total = seconds($1) + seconds($2); next }

{
    spent = total - before
    before = total
    if ($1 == "reference") reference = spent
    printf "== %s: %d CPU seconds", $1, spent
    # A reference that was built before measures nothing.
    if (reference >= 5 && $1 in expected) {
        printf ", %.1f times the reference", spent / reference
        if (spent / reference > 1.15 * expected[$1]) printf "; WARNING: it was %s", expected[$1]
    }
    print ""
}
