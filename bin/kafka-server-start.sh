#!/bin/sh
# Starts a node with kraftd, as Kafka's command of this name does: in the foreground, or with -daemon in the
# background. Then its output is appended to $LOG_DIR/kafkaServer.out. LOG_DIR is `logs` beside `bin` by default.
set -u
usage="USAGE: $0 [-daemon] server.properties [--override property=value]*"
if [ $# -lt 1 ] || [ "$*" = -daemon ]; then
    echo "$usage"
    exit 1
fi
bin=$(dirname "$(readlink -f "$0")")
kraftd=$bin/kraftd.sh
case "$1" in
-daemon) ;;
--version) exec "$kraftd" server --version ;;
-h | --help)
    # Kafka treats this as an error, too.
    "$kraftd" server --help >&2
    exit 1
    ;;
*)
    for word in "$@"; do
        case "$word" in
        # Common mistakes: two words, letters swapped, or a web page has turned the hyphen into a dash.
        - | -daemon | --daemon | –daemon | —daemon | -deamon | --deamon)
            echo "\`$word\` is not valid here: write -daemon as one word with one hyphen, before the file. $usage" >&2
            exit 1
            ;;
        esac
    done
    exec "$kraftd" server "$@"
    ;;
esac
shift
# Reports problems with the file or the directories to the user, not only in the log.
"$kraftd" server --check "$@" || exit 1
logs=${LOG_DIR:-$(dirname "$bin")/logs}
if ! (mkdir -p "$logs" && true >>"$logs/kafkaServer.out"); then
    echo "cannot write $logs/kafkaServer.out: set LOG_DIR to a directory that this user can write to" >&2
    exit 1
fi
# Appends, so that the reason why the last process ended stays in the log.
setsid "$kraftd" server "$@" >>"$logs/kafkaServer.out" 2>&1 </dev/null &
