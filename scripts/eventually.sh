# How the tests in containers wait for a result. The caller defines `fail MESSAGE`.

# eventually WHAT COMMAND...: repeats the command until it succeeds, for up to $patience seconds.
eventually() {
    what=$1
    shift
    deadline=$(($(date +%s) + ${patience:-30}))
    until output=$("$@" 2>&1); do
        [ "$(date +%s)" -lt $deadline ] || fail "$what: $output"
        sleep 0.2
    done
    echo "ok: $what"
}

# prints PATTERN COMMAND...: the command succeeds, and its output has this pattern.
prints() {
    pattern=$1
    shift
    printed=$("$@" 2>&1) && echo "$printed" | grep -q -e "$pattern" && return
    echo "$printed"
    return 1
}
