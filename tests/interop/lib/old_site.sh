#!/bin/bash
# old_site.sh DIR: writes a small Postfix 3.x + Dovecot 2.3 site, configuration and data, into the new directory DIR.
#
# It starts nothing and writes nowhere else. It needs bash, GNU coreutils, sed, gzip and openssl; with postmap and postalias
# it also builds the .db files, which Postfix needs to run. To run the site, make it as root:
#   dovecot -c DIR/etc/dovecot/dovecot.conf;  postfix -c DIR/etc/postfix start
# Both listen on 127.0.0.1 only. Mail for other servers goes to ports on 127.0.0.1, too.
#
#   BASE=10000    added to the ports 25, 587, 143, 993 and 110
#   SEPARATOR=.   between levels of IMAP folders: "." is Dovecot's default for Maildir, "/" is the other usual choice
#   OWNER=5000    uid and gid of the mail, if root runs this
#
# The password of NAME@DOMAIN is NAME-secret; the master user is "master" with master-secret.
# DIR/expected.tsv lists what clients see of each message, and so what a migration must keep.
# shellcheck disable=SC2016 # hashes and keywords have dollar signs
set -euo pipefail
[ $# = 1 ] || { echo "usage: $0 DIR" >&2; exit 2; }
[ ! -e "$1" ] || [ -z "$(ls -A "$1")" ] || { echo "$1 is not empty" >&2; exit 2; }
mkdir -p "$1"; D=$(cd "$1" && pwd)
case $D in *[!A-Za-z0-9/._-]*) echo "Postfix and Dovecot need a path without spaces and special characters" >&2; exit 2;; esac
BASE=${BASE:-10000} S=${SEPARATOR:-.}
if [ "$(id -u)" = 0 ]; then U=${OWNER:-5000} G=${OWNER:-5000}; else U=$(id -u) G=$(id -g); fi
P=$D/etc/postfix V=$D/etc/dovecot K=$D/etc/opendkim M=$D/vmail
umask 022; export LC_ALL=C TZ=UTC
mkdir -p "$P" "$V/sieve-global" "$K/keys" "$D"/{etc/tls,run,log,spool/private,data,state} "$M"

# ---- TLS and DKIM. OpenDKIM's keys are PKCS#1 if they are old, and PKCS#8 if OpenSSL 3 made them: here is one of each.
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=mail.example.org -addext basicConstraints=critical,CA:FALSE \
    -addext subjectAltName=DNS:mail.example.org,DNS:localhost,IP:127.0.0.1 -keyout "$D/etc/tls/key.pem" -out "$D/etc/tls/cert.pem" 2>/dev/null
dkim() { # domain selector bits [option of genrsa]
    local key=$K/keys/$1/$2.private public; mkdir -p "$K/keys/$1"
    openssl genrsa "${@:4}" -out "$key" "$3" 2>/dev/null
    public=$(openssl rsa -in "$key" -pubout -outform DER 2>/dev/null | base64 -w 250 | sed 's/.*/"&"/' | tr '\n' ' ')
    echo "$2._domainkey IN TXT ( \"v=DKIM1; k=rsa; p=\" $public)" >"$K/keys/$1/$2.txt"
    echo "$2._domainkey.$1 $1:$2:$key" >>"$K/KeyTable"
    echo "*@$1 $2._domainkey.$1" >>"$K/SigningTable"
}
dkim example.org mail2021 2048
dkim example.net default 1024 -traditional
cat >"$D/etc/opendkim.conf" <<E
Socket inet:$((BASE + 8891))@127.0.0.1
Canonicalization relaxed/simple
OversignHeaders From
KeyTable $K/KeyTable
SigningTable refile:$K/SigningTable
E

# ---- Dovecot
cat >"$V/users" <<'E'
# user:password:uid:gid:gecos:home:shell:extra fields
alice@example.org:{SHA512-CRYPT}$6$xoOg0BbJhR/dYYBe$Pdc1iHetwQouuexQtvWY6vvLyCTF00yji/CR7QZ/xCocRLom7WA922eVnrvj0L8dHp/rQ6Xybnb.Uf/Dk9Zcn1:::Alice Archer:::userdb_quota_rule=*:storage=5G
bob@example.org:{BLF-CRYPT}$2y$05$EuPX3roGfYmFHj/w6BWCIOMMxZn/kYXLjA8AUIn9pYrj5iQXv8v42:::Bob Baker:::
carol@example.net:{SSHA}4k2Rp5rk2O0Fc8MoiPC30t0PgbfSoE34:::Carol Clark:::
dave@example.org:{SSHA512}isKHAlT65dTpB8wDNAvzkAbdWR9Xx5+rvbNJBFs3QnOzOrPxQaxt8T3SDQqx6fr+mLSWzRH7YD6bcI4Cn8yinB7otBY=:::Dave, who uses POP3:::
erin@example.org:{ARGON2ID}$argon2id$v=19$m=65536,t=3,p=1$4e1Dm1RRfYWhyHXKkyLVRw$+t2/Hle0RHKT8rv+EEWBZyX47xeiJr5SNPQbjImjrCY:::Erin, whose mail is compressed:::
frank@example.net:$1$4HpICSLN$EUddrE48K.otNF5pJGMFn1:::Frank, whose hash has no prefix:::
gone@example.org:{SHA256-CRYPT}$5$LHhi4d7TYxE/kAfv$pDPwvx2rrfnlIWPR/AvxDBORWXTf94.Qpmn6Lsg7h2B:::Has left:::nologin
info@example.org:*:::Shared mailbox without a log-in:::
E
echo 'master:{SHA512-CRYPT}$6$kwHP7W6iH8yNGC72$iTYxpyjbSdPdFVz6sLXC5sPOKsDNJEcQb0ticKKqtosZZqs1AYXRJfjQsujkjiSiLiUY9c0s1ThkxYvcOt2tK1' >"$V/master-users"
echo '* user=master@example.org lrwstipekxa' >"$V/global-acl" # with the acl plugin a master user sees nothing without this
cat >"$V/dovecot.conf" <<E
base_dir = $D/run
state_dir = $D/state
log_path = $D/log/dovecot.log
listen = 127.0.0.1
protocols = imap pop3 lmtp
ssl_cert = <$D/etc/tls/cert.pem
ssl_key = <$D/etc/tls/key.pem
auth_mechanisms = plain login
auth_default_realm = example.org
auth_master_user_separator = *
recipient_delimiter = +
postmaster_address = postmaster@example.org
submission_host = 127.0.0.1:$((BASE + 25))
mail_home = $M/%d/%n
mail_location = maildir:~/Maildir
mail_uid = $U
mail_gid = $G
first_valid_uid = 1
mail_plugins = acl quota zlib
pop3_uidl_format = %08Xu%08Xv
passdb {
  driver = passwd-file
  args = username_format=%n $V/master-users
  master = yes
  result_success = continue
}
passdb {
  driver = passwd-file
  args = scheme=CRYPT $V/users
}
userdb {
  driver = passwd-file
  args = $V/users
}
namespace inbox {
  inbox = yes
  separator = $S
$(for f in Drafts Junk Sent Trash; do printf '  mailbox %s {\n    special_use = \\%s\n  }\n' $f $f; done)
}
namespace shared {
  type = shared
  separator = $S
  prefix = shared$S%%n$S
  location = maildir:%%h/Maildir:INDEXPVT=~/shared/%%u
  subscriptions = no
  list = children
}
namespace public {
  type = public
  separator = $S
  prefix = Public$S
  location = maildir:$M/public:INDEXPVT=~/public
  subscriptions = no
}
protocol imap {
  mail_plugins = \$mail_plugins imap_acl imap_quota
}
protocol lmtp {
  mail_plugins = \$mail_plugins sieve
}
plugin {
  acl = vfile:$V/global-acl
  acl_anyone = allow
  acl_shared_dict = file:$M/shared-mailboxes
  quota = maildir:User quota
  quota_rule = *:storage=1G
  sieve = file:~/sieve;active=~/.dovecot.sieve
  sieve_before = $V/before.sieve
  sieve_global = $V/sieve-global
}
service imap-login {
  inet_listener imap {
    port = $((BASE + 143))
  }
  inet_listener imaps {
    port = $((BASE + 993))
  }
}
service pop3-login {
  inet_listener pop3 {
    port = $((BASE + 110))
  }
  inet_listener pop3s {
    port = 0
  }
}
service lmtp {
  unix_listener $D/spool/private/dovecot-lmtp {
    mode = 0666
  }
}
service auth {
  unix_listener auth-userdb {
    mode = 0777
  }
  unix_listener $D/spool/private/auth {
    mode = 0666
  }
}
E
echo 'require ["fileinto", "mailbox"]; if header :is "X-Spam-Flag" "YES" { fileinto :create "Junk"; stop; }' >"$V/before.sieve"
echo 'require ["fileinto", "mailbox"]; if exists "List-Id" { fileinto :create "Lists"; stop; }' >"$V/sieve-global/lists.sieve"

# ---- Maildirs
serial=0
printf 'account\tfolder\tuidvalidity\tuidnext\tuid\tflags\treceived\tmessage-id\tpop3-uidl\n' >"$D/expected.tsv"
folder() { # account|public  name-on-disk|INBOX  uidvalidity  uidnext  [keyword…]: begins a folder
    account=$1 name=$2 validity=$3 next=$4; shift 4; keywords=("$@")
    if [ "$account" = public ]; then root=$M/public; else root=$M/${account#*@}/${account%@*}/Maildir; fi
    if [ "$name" = INBOX ]; then dir=$root; else dir=$root/.$name; fi
    mkdir -p "$dir"/{cur,new,tmp} "$root"
    [ -e "$root/subscriptions" ] || [ "$account" = public ] || printf 'V\t2\n\n' >"$root/subscriptions"
    if [ "$name" != INBOX ]; then
        : >"$dir/maildirfolder"
        [ "$account" = public ] || [ "$name" = Old ] || printf '%s\n' "${name//./$'\t'}" >>"$root/subscriptions"
    fi
    printf '3 V%d N%d G%s\n' "$validity" "$next" "$(echo "$account $name" | md5sum | cut -c1-32)" >"$dir/dovecot-uidlist"
    local i; for i in "${!keywords[@]}"; do echo "$i ${keywords[i]}" >>"$dir/dovecot-keywords"; done
}
message() { # uid  letters-of-flags  subject  [plain|new|gzip|nul|uidl=TEXT]: adds to the last folder
    local uid=$1 letters=$2 kind=${4:-plain} time=$((1600000000 + ++serial * 86400)) file=$dir/tmp/m size wire base extra='' flags='' uidl='' i
    {   printf 'Return-Path: <partner@outside.example>\nDate: %s\nFrom: Partner <partner@outside.example>\n' "$(date -R -d @$time)"
        printf 'To: %s\nSubject: %s\nMessage-ID: <%d@outside.example>\n\nText number %d.\n' "$account" "$3" $serial $serial
        if [ "$kind" = nul ]; then printf 'A NUL \0, a CR \r and Latin-1 \344, as old mail has them.\n'; fi
    } >"$file"
    size=$(wc -c <"$file"); wire=$((size + $(wc -l <"$file")))
    base=$time.M${serial}P100.mail,S=$size,W=$wire
    if [ "$kind" = gzip ]; then gzip -n "$file"; mv "$file.gz" "$file"; fi
    touch -d @$time "$file"
    if [ "$kind" = new ]; then mv "$file" "$dir/new/$base"; else mv "$file" "$dir/cur/$base:2,$letters"; fi
    if [ "$name" = INBOX ]; then uidl=$(printf '%08x%08x' "$uid" "$validity"); fi
    case $kind in uidl=*) uidl=${kind#uidl=}; extra=" P$uidl";; esac
    echo "$uid$extra :$base" >>"$dir/dovecot-uidlist"
    for ((i = 0; i < ${#letters}; i++)); do
        case ${letters:i:1} in
            D) flags+=' \Draft';; F) flags+=' \Flagged';; R) flags+=' \Answered';; S) flags+=' \Seen';; T) flags+=' \Deleted';;
            [a-z]) flags+=" ${keywords[$(printf %d "'${letters:i:1}") - 97]}";;
        esac
    done
    printf '%s\t%s\t%d\t%d\t%d\t%s\t%d\t%s\t%s\n' "$account" "${name//./$S}" "$validity" "$next" "$uid" "${flags# }" $time \
        "<$serial@outside.example>" "$uidl" >>"$D/expected.tsv"
}
script() { # name [active], with the text on standard input: for the account of the last folder
    mkdir -p "$root/../sieve"; cat >"$root/../sieve/$1.sieve"
    if [ $# = 2 ]; then ln -s "sieve/$1.sieve" "$root/../.dovecot.sieve"; fi
}

folder alice@example.org INBOX 1500000001 4100 '$label1' '$Forwarded' NonJunk 'Kunde-M&APw-ller'
message 3 S Welcome; message 17 RSb 'Answered and forwarded'; message 18 FSa Important; message 950 Scd 'Two keywords'
message 951 ST 'Deleted, not expunged'; message 4000 S 'Odd bytes' nul; message 4001 '' Unread; message 4002 '' 'In new' new
folder alice@example.org Sent 1500000002 12; message 10 S 'Sent by Thunderbird'; message 11 S 'Sent by Thunderbird, too'
folder alice@example.org 'Sent Messages' 1500000003 3; message 2 S 'Sent by an iPhone'
folder alice@example.org Drafts 1500000004 90; message 88 DS Unfinished
folder alice@example.org Trash 1500000005 700
folder alice@example.org Junk 1500000006 6 Junk; message 5 Sa 'You have won'
folder alice@example.org Projects.2025 1500000007 44 todo '$label1'; message 40 Sa Plan; message 43 Sb Budget # "Projects" does not exist
folder alice@example.org 'Projects.2025.Q1 Reports' 1500000008 2; message 1 S Report
folder alice@example.org 'Pers&APY-nlich' 1500000009 8; message 7 S 'A folder with an umlaut'
folder alice@example.org INBOX.Invoices 1500000010 3; message 2 S Invoice
folder alice@example.org Old 1500000011 2; message 1 S 'Not subscribed'
script roundcube active <<E
require ["fileinto", "imap4flags"];
# rule:[Projects]
if header :contains "subject" "project" { addflag "todo"; fileinto "Projects${S}2025"; stop; }
E
script holiday <<'E'
require "vacation";
vacation :days 3 :addresses ["a.archer@example.org"] :subject "Away" "Back on Monday.";
E

folder bob@example.org INBOX 1500000021 31; message 29 S Hello; message 30 '' 'Hello again'
folder bob@example.org Spam 1500000022 2; message 1 '' Pills
folder bob@example.org 'Gesendete Elemente' 1500000023 2; message 1 S 'Sent by a German Outlook'
script main active <<'E'
require ["include", "fileinto"];
include :global "lists";
if header :contains "subject" "pills" { fileinto "Spam"; }
E

folder carol@example.net INBOX 1500000031 3; message 2 S Hello
folder carol@example.net Spam 1500000032 2; message 1 '' Pills
folder carol@example.net Scans 1500000033 1
script main active <<'E'
require ["mime", "fileinto"];
if header :mime :anychild :contenttype "Content-Type" "application/pdf" { fileinto "Scans"; }
E

folder dave@example.org INBOX 1500000041 204
message 200 S 'From the server before Dovecot' uidl=UID17-1200000000; message 201 S 'Left on the server'; message 203 S 'Left there, too'
script main active <<'E'
require "fileinto";
if header :contains "subject" "pills" { fileinto "Spam"; }
E
folder dave@example.org Spam 1500000042 1

folder erin@example.org INBOX 1500000051 3; message 1 S 'Not compressed'; message 2 S 'Compressed by the zlib plugin' gzip
script forward active <<'E'
require "copy";
redirect :copy "erin@outside.example";
E
folder frank@example.net INBOX 1500000061 2; message 1 S Hello
folder gone@example.org INBOX 1500000071 2; message 1 S 'A contract that must be kept'

folder info@example.org INBOX 1500000081 13; message 11 '' 'A question'; message 12 R 'An answered question'
printf 'user=alice@example.org ilprstwe\nuser=bob@example.org lrs\n' >"$dir/dovecot-acl"
folder info@example.org Done 1500000082 2; message 1 R Done
echo 'user=alice@example.org ilprstwe' >"$dir/dovecot-acl"
for who in alice bob; do printf 'shared/shared-boxes/user/%s@example.org/info@example.org\n1\n' $who; done >"$M/shared-mailboxes"
printf 'shared\tinfo\n' >>"$M/example.org/alice/Maildir/subscriptions"
folder public Notices 1500000091 2; message 1 '' 'For everybody'
echo 'anyone lrs' >"$dir/dovecot-acl"

# ---- Postfix
cat >"$P/main.cf" <<E
compatibility_level = 3.6
queue_directory = $D/spool
data_directory = $D/data
maillog_file = $D/log/postfix.log
maillog_file_prefixes = $D
myhostname = mail.example.org
mydomain = example.org
myorigin = \$myhostname
mydestination = \$myhostname, localhost
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
smtpd_peername_lookup = no
# 127.0.5.0/24 stands for the printers and applications of the office.
mynetworks = 127.0.0.1/32 127.0.5.0/24
message_size_limit = 73400320
mailbox_size_limit = 0
recipient_delimiter = +
alias_maps = hash:$D/etc/aliases
alias_database = \$alias_maps
virtual_mailbox_domains = example.org, example.net
virtual_alias_domains = example.com
virtual_mailbox_maps = hash:$P/vmailbox
virtual_alias_maps = hash:$P/virtual,
    regexp:$P/virtual.regexp
virtual_transport = lmtp:unix:private/dovecot-lmtp
relay_domains = branch.example
relay_recipient_maps = hash:$P/relay_recipients
transport_maps = hash:$P/transport
relayhost = [127.0.0.1]:$((BASE + 2526))
sender_dependent_relayhost_maps = hash:$P/sender_relay
smtp_generic_maps = hash:$P/generic
recipient_bcc_maps = hash:$P/recipient_bcc
smtpd_tls_security_level = may
smtpd_tls_cert_file = $D/etc/tls/cert.pem
smtpd_tls_key_file = $D/etc/tls/key.pem
smtpd_sasl_type = dovecot
smtpd_sasl_path = private/auth
smtpd_sender_login_maps = hash:$P/sender_login
smtpd_sender_restrictions = check_sender_access hash:$P/sender_access
smtpd_relay_restrictions = permit_mynetworks, permit_sasl_authenticated, reject_unauth_destination
smtpd_milters = inet:127.0.0.1:$((BASE + 8891))
non_smtpd_milters = \$smtpd_milters
milter_default_action = accept
E
{   echo "127.0.0.1:$((BASE + 25)) inet n - n - - smtpd"
    echo "127.0.0.1:$((BASE + 587)) inet n - n - - smtpd"
    printf '  -o %s\n' smtpd_tls_security_level=encrypt smtpd_sasl_auth_enable=yes smtpd_sender_restrictions=reject_sender_login_mismatch \
        smtpd_relay_restrictions=permit_sasl_authenticated,reject
    printf '%s\n' 'pickup unix n - n 60 1 pickup' 'cleanup unix n - n - 0 cleanup' 'qmgr unix n - n 300 1 qmgr' 'tlsmgr unix - - n 1000? 1 tlsmgr' \
        'rewrite unix - - n - - trivial-rewrite' 'flush unix n - n 1000? 0 flush' 'relay unix - - n - - smtp' 'showq unix n - n - - showq' \
        'retry unix - - n - - error' 'local unix - n n - - local' 'postlog unix-dgram n - n - 1 postlogd'
    for s in bounce defer trace; do echo "$s unix - - n - 0 bounce"; done
    for s in verify anvil scache; do echo "$s unix - - n - 1 $s"; done
    for s in proxymap smtp error discard lmtp; do echo "$s unix - - n - - $s"; done
} >"$P/master.cf"
accounts=$(sed -n 's/^\([^#:]*\):.*/\1/p' "$V/users")
for a in $accounts; do echo "$a OK"; done >"$P/vmailbox"
cat >"$P/virtual" <<'E'
# Usual aliases. Keys match in any case.
postmaster@example.org   alice@example.org
Abuse@Example.org        postmaster@example.org
a.archer@example.org     alice@example.org
sales@example.org        alice@example.org, carol@example.net
# A line that begins with a space continues the one before, also after a comment.
all@example.org          sales@example.org,
#                        gone@example.org,
                         bob@example.org dave@example.org erin@example.org
accountant@example.org   books@outside.example
# An account that is also an alias: Bob keeps his mail, and Alice gets a copy.
bob@example.org          bob@example.org, alice@example.org
# An account whose mail goes only to somebody else.
gone@example.org         alice@example.org
# A catch-all also catches the accounts of its domain, unless they are listed.
@example.net             carol@example.net
carol@example.net        carol@example.net
frank@example.net        frank@example.net
# A whole domain is an alias of another.
@example.com             @example.org
# Goes on to the aliases file.
tickets@example.org      tickets@localhost
E
echo '/^invoice-[0-9]+@example\.org$/ info@example.org' >"$P/virtual.regexp"
cat >"$D/etc/aliases" <<E
root: alice@example.org
www-data: root
noreply: /dev/null
tickets: "|cat >/dev/null"
board: :include:$D/etc/board.list
E
printf 'alice@example.org\ncarol@example.net\n' >"$D/etc/board.list"
{   for a in $accounts; do [ "$a" = info@example.org ] || echo "$a $a"; done
    echo 'a.archer@example.org alice@example.org'
    echo 'sales@example.org alice@example.org, carol@example.net'
    echo 'info@example.org alice@example.org'
    echo '@example.net carol@example.net'
} >"$P/sender_login"
printf 'pest@outside.example REJECT\nspam.example REJECT We do not want your mail\n' >"$P/sender_access"
printf 'office@branch.example OK\n' >"$P/relay_recipients"
printf 'branch.example relay:[127.0.0.1]:%d\n' $((BASE + 2527)) >"$P/transport"
printf 'carol@example.net [127.0.0.1]:%d\n' $((BASE + 2528)) >"$P/sender_relay"
printf 'www-data@mail.example.org info@example.org\n' >"$P/generic"
printf 'info@example.org records@outside.example\n' >"$P/recipient_bcc"
if command -v postmap >/dev/null; then
    touch -d '1 minute ago' "$P/main.cf" # Postfix waits for a file that has just been changed
    for m in vmailbox virtual sender_login sender_access relay_recipients transport sender_relay generic recipient_bcc; do postmap -c "$P" "hash:$P/$m"; done
    postalias -c "$P" "hash:$D/etc/aliases"
fi

if [ "$(id -u)" = 0 ]; then
    chown "$U:$G" "$V" "$V/sieve-global" # Dovecot saves compiled scripts there
    chown -hR "$U:$G" "$M"
    if id postfix >/dev/null 2>&1; then chown postfix "$D/data" "$D/spool/private"; fi
fi
chmod -R go-rwx "$M" "$K/keys" "$D/spool/private"
echo "$D: $(echo "$accounts" | wc -l) accounts, $serial messages"
