# mandoc's Markdown has no tables and no links to sections, and loses the indentation of nested lists.
# So this replaces lists and such links in the source by marks, and finish.awk writes them.

function mark(words) {
    print ".Pp\n.No " words "\n.Pp"
}

/^\./ {
    sub(/^\.Sx /, ".Sy @SECTION ")
    gsub(/ Sx /, " Sy @SECTION ")
    # After Ql, mandoc 1.14.6 no longer knows what is code.
    sub(/^\.Ql /, ".Li ")
    gsub(/ Ql /, " Li ")
}
/^\.Bl / {
    kind[++depth] = substr($2, 2)
    mark("@LIST " kind[depth])
    next
}
/^\.El/ {
    depth--
    mark("@END")
    next
}
/^\.It/ {
    head = substr($0, 5)
    if (kind[depth] == "column") {
        gsub(/ Ta /, " No @CELL ", head)
        mark("@ROW " head)
    } else {
        mark(kind[depth] == "tag" ? "@TERM " head : "@ITEM")
    }
    next
}
{ print }
