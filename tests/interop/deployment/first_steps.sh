#!/usr/bin/env bash
# The first steps of the README with a copy of a program, in an empty directory: first_steps.sh PROGRAM
#
# It runs in namespaces where the default ports are free and the checkout is hidden. Needs swaks, curl and iproute2.

set -euo pipefail

if [ $# -ne 1 ] || [ ! -f "$1" ] || [ ! -x "$1" ]; then
    echo "usage: $0 PATH-OF-ANGARIUM" >&2
    exit 2
fi

ISOLATE=(unshare --map-root-user --net --mount)
if [ -z "${FIRST_STEPS_ISOLATED:-}" ] && "${ISOLATE[@]}" true; then
    FIRST_STEPS_ISOLATED=1 exec "${ISOLATE[@]}" bash "$0" "$1"
fi

CHECKOUT=$(realpath "$(dirname "$0")/../../..")
WORK=$(mktemp -d)
SERVER=
SETTINGS=()

finish() {
    if [ -n "$SERVER" ] && kill "$SERVER" 2>/dev/null; then
        wait "$SERVER" || true
    fi
    rm -r "$WORK"
}
trap finish EXIT

fail() {
    echo "FAILED $1"
    tail --lines=30 --verbose "$WORK"/*.log
    exit 1
}

# expect PATTERN COMMAND...: the command succeeds, prints a line that matches, and nothing on standard error.
expect() {
    local pattern=$1
    shift
    timeout 120 "$@" </dev/null >"$WORK/output.log" 2>"$WORK/errors.log" || fail "$*: exit status $?"
    grep --quiet --extended-regexp -- "$pattern" "$WORK/output.log" || fail "$*: no line matches $pattern"
    [ ! -s "$WORK/errors.log" ] || fail "$*: wrote to standard error"
    echo "ok     ${*:1:2}"
}

# Repeats a command until it succeeds, for as long as the server runs.
wait_for() {
    local what=$1 deadline=$((SECONDS + 120))
    shift
    until "$@"; do
        kill -0 "$SERVER" 2>/dev/null || fail "the server has ended before $what"
        [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for $what"
        sleep 0.1
    done
}

# Prints the address of this listener.
address_of() {
    sed -n -E "s/^ready.* $1=([^ ]+).*/\1/p" "$WORK/ready.log"
}

is_delivered() {
    [[ $(curl --silent --max-time 60 --user "$LOGIN" "imap://$IMAP/" --request 'STATUS INBOX (MESSAGES)') == *'MESSAGES 1'* ]]
}

mkdir "$WORK/bin" "$WORK/home"
cp "$1" "$WORK/bin/angarium"
cd "$WORK/home"
PATH=$WORK/bin:$PATH:/usr/sbin:/sbin
unset "${!ANGARIUM@}"

if [ -n "${FIRST_STEPS_ISOLATED:-}" ]; then
    ip link set lo up
    mount --no-mtab --types tmpfs empty "$CHECKOUT"
else
    echo "SKIPPED: the default ports, and hiding the checkout, because this machine forbids namespaces"
    SETTINGS=(--set=listeners.{mx,submission,submissions,pop3,imap,imaps,sieve,web}.bind=127.0.0.1:0)
fi

touch "$WORK/ready.log"
angarium serve "${SETTINGS[@]}" </dev/null >"$WORK/ready.log" 2>"$WORK/server.log" &
SERVER=$!
wait_for 'the line "ready"' grep --quiet '^ready ' "$WORK/ready.log"

MX=$(address_of mx)
IMAP=$(address_of imap)
WEB=$(address_of web)
if [ "${#SETTINGS[@]}" -eq 0 ] && [ "$MX $IMAP $WEB" != '127.0.0.1:2525 127.0.0.1:2143 127.0.0.1:2080' ]; then
    fail "the addresses are not those of the README"
fi

LOGIN=$(sed -n -E 's/^ *(postmaster@localhost) +password ([^ ]+)$/\1:\2/p' "$WORK/server.log")
[ -n "$LOGIN" ] || fail "the first start has printed no password"
[ -d angarium-data ] || fail "there is no ./angarium-data"
echo "ok     angarium serve"

# The sender is given, because swaks would look up the name of this machine.
expect '^<- +250 ' swaks --server "$MX" --to postmaster@localhost --from alice@example.org --ehlo client.example.org
wait_for 'the delivery' is_delivered
expect '^This is a test mailing' curl --silent --show-error --user "$LOGIN" "imap://$IMAP/INBOX;UID=1"
expect 'alice@example.org' angarium find
expect '\<serve\>' angarium help
expect '<script' curl --silent --show-error --fail --location "http://$WEB/mail"

kill "$SERVER"
wait "$SERVER" || fail "the server has stopped with status $?"
SERVER=
echo "ok     the server stops"
