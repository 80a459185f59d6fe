# Gives mandoc's Markdown one title, and the lists, tables and links that mark.awk has marked. `page` is the source's name.

# The anchor that forges and MkDocs give a heading.
function name_anchor(title) {
    title = tolower(title)
    gsub(/[^a-z0-9_ -]/, "", title)
    gsub(/ /, "-", title)
    return title
}

function link_sections(text,    title) {
    while (match(text, /\*\*@SECTION [^*]*\*\*/)) {
        title = substr(text, RSTART + 11, RLENGTH - 13)
        text = substr(text, 1, RSTART - 1) "[" title "](#" name_anchor(title) ")" substr(text, RSTART + RLENGTH)
    }
    return text
}

function link_pages(text,    done, shown, file) {
    while (match(text, /(ocf\\_)?two-node-ha[-a-z0-9.\\_]*\([1-8]\)/)) {
        file = shown = substr(text, RSTART, RLENGTH)
        gsub(/[\\)]/, "", file)
        sub(/\(/, ".", file)
        done = done substr(text, 1, RSTART - 1) "[" shown "](" file ".md)"
        text = substr(text, RSTART + RLENGTH)
    }
    return done text
}

# What begins each line within so many of the open lists.
function indent(lists,    i, text) {
    for (i = 1; i <= lists; i++) {
        text = text (kind[i] == "tag" ? "> " : "    ")
    }
    return text
}

# Prints a line within so many lists, after an empty one if a paragraph has ended.
function put(text, lists,    gap) {
    if (is_new_paragraph) {
        gap = indent(lists < last_lists ? lists : last_lists)
        sub(/ +$/, "", gap)
        print gap
    }
    print indent(lists) text
    is_new_paragraph = 0
    last_lists = lists
}

NR == 1 {
    title = page
    sub(/\.[1-8]$/, "(" substr(page, length(page)) ")", title)
    print "# " title "\n\n<!-- `make docs` writes this file from man/" page ". Make changes there. -->"
    next
}

# The footer.
/^two-node-ha - [A-Z][a-z]+ [0-9]+, [0-9]+$/ { exit }

/^\t*$/ { is_new_paragraph = 1; next }
/^@LIST / { kind[++depth] = $2; items[depth] = 0; next }
/^@END/ { depth--; next }
/^@ITEM/ { is_new_item = 1; next }

# Code. After a quotation's mark, a tab would not be wide enough.
/^\t/ { put("    " substr($0, 2), depth); next }

{
    gsub(/&#45;/, "-")
    # MkDocs garbles an escaped bracket in its table of contents.
    if (sub(/^#+ /, "#&")) {
        gsub(/\\\[/, "[")
    }
    $0 = link_pages(link_sections($0))
}

sub(/^@TERM /, "") { put($0, depth - 1); next }

sub(/^@ROW /, "| ") {
    cells = gsub(/ @CELL /, " | ") + 1
    is_new_paragraph = !items[depth]++
    put($0 " |", depth - 1)
    if (items[depth] == 1) {
        for (rule = "|"; cells > 0; cells--) {
            rule = rule "---|"
        }
        put(rule, depth - 1)
    }
    next
}

is_new_item {
    # Such a list has one line for each item.
    is_new_paragraph = !items[depth]++ || kind[depth] != "item"
    put((kind[depth] == "enum" ? "1.  " : "-   ") $0, depth - 1)
    is_new_item = 0
    last_lists = depth
    next
}

{ put($0, depth) }
