#!/bin/sh
# Has made the directory `backup` beside it, with version 1.0. It is here to show what that contains: never make it again.
#
#     tests/stored/version-1/backup.sh PROGRAM NEW-DIRECTORY
set -eu
program=$(realpath "$1") backup=$(realpath -m "$2") work=$(mktemp -d)
cd "$work"
export ANGARIUM__SERVER__PROFILE=testing ANGARIUM__SERVER__DATA="$work/data" SMTP_CONFIG_FILE=
angarium() { "$program" "$@" >/dev/null; }
mkfifo ready
"$program" serve >ready 2>log &
trap 'kill $!; wait; rm -r "$work"' EXIT
read -r _ <ready

alice=alice@example.org
for name in alice bob room; do echo secret | angarium account add $name@example.org; done
# No private keys in the repository.
angarium domain key retire example.org $("$program" domain key list example.org | cut -f1)
angarium tenant add acme --tier starter
angarium alias add sales@example.org $alice
angarium account identity add $alice sales@example.org
angarium account app-password add $alice phone
angarium role set $alice help-desk
angarium token add billing --scope tenants:read
angarium ban add 192.0.2.0/24
angarium suppression add press@elsewhere.example
angarium archive keep 3650d
angarium retention set Trash 14d
angarium hold add tax-audit
angarium mailing-list add team@example.org
angarium mailing-list member add team@example.org bob@example.org
angarium rule add $alice subject invoice folder Bills
angarium vacation set $alice Away --first-day 2027-07-01 --last-day 2027-07-14
echo 'require "fileinto"; if size :over 5M { fileinto "Archive"; }' | angarium sieve put $alice main --activate
angarium resource set room@example.org room
angarium event add $alice Planning 2027-03-01T09:30 --zone Europe/Berlin --repeat FREQ=WEEKLY --attendees bob@example.org
angarium collection share $alice Calendar bob@example.org read
angarium contact add $alice --first-name Dave
angarium task add $alice Taxes
printf 'Subject: Prize\n\nClick here\n' >junk && angarium filter learn spam junk --account $alice
angarium mail send bob@example.org --to $alice --subject 'An invoice' --text 'Please pay.' --keep
angarium mail send $alice --to friend@elsewhere.example --subject Lunch --text 'Today?'
until "$program" mailbox list $alice | grep -q Bills; do sleep 0.1; done
angarium queue hold --domain elsewhere.example
angarium backup "$backup"
