#!/usr/bin/env bash
# container.sh DIRECTORY start|stop|exec [COMMAND...]: Postfix and Dovecot with mounts, processes and a network of their own.
#
# Inside, DIRECTORY is what DIRECTORY/volume is outside. As with Docker, proxies hold the published ports while it runs, and
# a Postfix that ends is started again.

set -euo pipefail
directory=$1 action=$2
shift 2

first_process() {
    pgrep --parent "$(head -n 1 "$directory/pids")"
}

case $action in
start)
    [ ! -e "$directory/pids" ] || exit 0
    exec </dev/null &>>"$directory/container.log"
    unshare --mount --net --pid --fork --mount-proc "$0" "$directory" init &
    echo $! >"$directory/pids"

    for ports in 25:25 587:587 143:1143; do
        socat "TCP4-LISTEN:${ports%:*},bind=127.0.0.1,fork,reuseaddr" "EXEC:$0 $directory connect ${ports#*:}" &
        echo $! >>"$directory/pids"
    done
    ;;
init)
    ip link set lo up
    mount --bind "$directory/volume" "$directory"
    rm -f "$directory/run/master.pid"
    dovecot -c "$directory/dovecot.conf"
    while true; do
        MAIL_CONFIG=$directory/postfix postfix start-fg || sleep 1
    done
    ;;
connect)
    exec nsenter --target "$(first_process)" --net socat - "TCP4:127.0.0.1:$1"
    ;;
exec)
    exec nsenter --target "$(first_process)" --mount --net --pid "$@"
    ;;
stop)
    [ -e "$directory/pids" ] || exit 0
    first=$(first_process)
    tail -n +2 "$directory/pids" | xargs kill -KILL "$first"
    while [ -e "/proc/$first" ]; do
        sleep 0.05
    done
    rm "$directory/pids"
    ;;
esac
