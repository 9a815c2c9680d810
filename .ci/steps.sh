# shellcheck shell=bash
# What CI checks. A step is a line of the table and a function step_NAME, which runs with `set -euo pipefail`.

source .ci/needs.sh

# Name, command, stage, description. .ci/run takes its stages in turn, and several steps of a stage at a time, in this order: put
# long ones first. .ci/release takes one step at a time.
# shellcheck disable=SC2034 # runner.sh reads it
STEPS='
build            run      build    compiles the tests and the programs that other steps use
downloads        run      build    installs what the steps of .ci/run need
clippy           run      build    cargo clippy
format           run      build    cargo fmt
ruff             run      build    lints Python files that are not exempt
mypy             run      build    checks the types of those that are not tests
shellcheck       run      build    lints shell scripts that are not exempt
workflow         run      build    lints the workflows for GitHub, whose actions must be pinned
licences         run      build    cargo deny: licences, bans and sources; the licences of the packages of npm
defects          run      build    the patches with planted defects still apply
dashboards       run      build    the dashboards are those of their source, and name only metrics that exist
runner           run      build    the runner of these steps notices each kind of failure
tests            run      tests    cargo test --workspace; a test that cannot run here fails
console          run      servers  the main stories of the app and the console in Chromium
restrictions     run      servers  restricted passwords and tokens find no hidden marker word with any command, method, route or tool
adoption         run      servers  angarium adopt with Postfix and Dovecot: clients keep their caches, under load
postgres         run      servers  the store in PostgreSQL: conformance, moving in and out, and ledger through each fault
revocation       run      servers  each credential, event and protocol on one node
jmap             run      servers  JMAP, also with real clients and restricted tokens
installation     run      servers  setup and domain check in a private internet, also behind four proxies; DMARC and TLS reports
guards           run      servers  forged authors, the end of access, each credential on each protocol, and budgets
groupware        run      servers  CalDAV, CardDAV, WebDAV and ActiveSync clients; invitations
operations       run      servers  restarts, mailing lists, forwarding, personal data and encryption
mail             run      servers  SMTP, POP3, TLS and StatsD with other programs; replies compared with Postfix
imap             run      servers  IMAP clients, also with restricted passwords
sending          run      servers  irregular servers, compared with Postfix; late bounces; masked addresses
filters          run      servers  sender authentication, scanners, Sieve, ACME and events with other programs
pages            run      servers  types, ESLint, format and catalogues of the pages
irregular        run      servers  irregular mail, sendmail and old TLS
wrong-clock      run      servers  jumps of the clock: the alert and the timers
people           run      servers  the chores of an organisation, SCIM, and an OpenID provider
edge             run      servers  a server behind NAT in a private internet: ledger through each fault of its link to the edge
shards           run      servers  nodes that share databases: delivery, a move, stored data and a failover
assistants       run      servers  the tools of /mcp; the official clients from npm and PyPI in both protocol versions; the conformance suite
bucket           run      servers  object storage in SeaweedFS
cluster          run      servers  six faults in a cluster of three processes
ledger           run      servers  no accepted mail is lost to kills, power cuts and a full disk
power-cuts       run      servers  the store after 50 simulated power cuts
spam             run      servers  the accuracy of the spam filter
first-steps      run      servers  the first steps of the README
year             run      alone    30 simulated days of a firm, with a fixed seed
attacks          run      alone    hostile clients beside honest ones
adoption-more    release  -        angarium adopt from Exim and from another machine; questions from the logs of the old site
adoption-sites   release  -        angarium adopt with SQL, LDAP, users of the machine, filters, a container and Dovecot 2.4; its rehearsal
adoption-losses  release  -        angarium adopt keeps scripts and login names, asks for waivers only for losses, and goes back
postgres-more    release  -        recovery, hosts, poolers and URLs of PostgreSQL
shards-more      release  -        all checks of nodes that share databases, and their console
shard-nodes      release  -        which of those nodes delivers and searches; their settings; a start while a shard is down; panics
shard-faults     release  -        ledger through four faults of nodes that share databases
access-more      release  -        login names and bans on sending; what a restore keeps revoked; OpenLDAP, Samba and fail2ban
mailboxes-more   release  -        connected accounts with Dovecot; threads, labels, categories, signed mail, and the export of all mail
sending-more     release  -        routes, pauses, blocks and DNS resolvers; the senders of answers
setup-more       release  -        DNS providers, a lost server and refused mail in a private internet; a server behind edges
hosted-dns       release  -        zones in use at the Route 53 of moto and at imitations of six other DNS providers
groupware-more   release  -        scheduling, the order of updates, proposals, reminders, feeds and winmail.dat
meetings         release  -        series of meetings between Thunderbird, python-caldav, the app, ActiveSync and other servers
clock-more       release  -        jumps of the clock: the queue and backups
year-plans       release  -        the small plans with which the simulated year has shown faults
firefox          release  -        a day with the app in Firefox
soak             release  -        cargo test --workspace with a new seed, more rounds, more kills and more data
model            release  -        the store against its model with five new seeds, on each engine
cluster-all      release  -        each fault once in the cluster, and power cuts, with a new seed
year-seeds       release  -        30 simulated days with each of twenty new seeds, which must exercise every event and invariant
year-long        release  -        430 simulated days with a new seed, and 420 more without accounts
revocation-all   release  -        the whole table of credentials and events in a cluster whose link drops, and on PostgreSQL
database-faults  release  -        each fault of PostgreSQL and of shards, with a new seed
renaming         release  -        the commands of the manual for a new host name, a new address and certbot, in a private internet
edge-faults      release  -        ledger through 200 faults of the link, the edges and home, with a new seed
upgrade-node     release  -        a node is upgraded under load from each earlier release, which this builds
upgrade-cluster  release  -        the same with a cluster, one node at a time
upgrade-postgres release  -        the same with PostgreSQL and a spare, and with shards
patroni          release  -        ledger through a switchover, a killed and a frozen primary under Patroni, with a new seed
postgres-18      release  -        URLs, certificates, hosts and PgBouncer with PostgreSQL 18 and its psql
adoption-all     release  -        angarium adopt from mdbox, and with kills; scripts and the way back with Dovecot 2.4
clients-all      release  -        IMAP clients also against Dovecot; attacks, irregular mail and answers to masked mail with a new seed
meetings-all     release  -        300 random steps of those meetings, with a new seed
console-all      release  -        all stories of the app and the console in Chromium
api              release  -        the REST API against its description, with generated requests
postgres-e2e     release  -        the end-to-end tests with their stores in PostgreSQL
shards-e2e       release  -        the same on a node with two shards
bucket-postgres  release  -        direct uploads, offloading on each node, and orphans, with PostgreSQL and SeaweedFS
secrets          release  -        secrets from Vault and from an imitation of AWS
monitoring       release  -        alerts, also at Prometheus; the numbers of the dashboards in Graphite and Prometheus; traces at collectors
documentation    release  -        cargo doc
rust-api         release  -        the public Rust items of 1.0.0 are kept, and the check finds planted breaks
rust-api-latest  release  -        those of each later release are kept
release          release  -        cargo build --release, and the first steps of the README with that program
counts           release  -        instructions, allocations and syncs of four operations against the last release, which this builds
dist-libraries   release  -        the first half of the dist build
dist             release  -        its second half, and the first steps with that program
deb              release  -        the first steps with the program of the Debian package
packages         release  -        the packages in a booted Debian and in Podman
release-files    release  -        the command that makes a release; the first steps with its programs, and the static one as a service
arm64-build      release  -        cargo build --release for arm64
arm64            release  -        its package and image; under emulation the first steps, TLS, kills and the stored data of all releases
other-systems    release  -        cargo check for macOS and FreeBSD
cargo-install    release  -        cargo install of the last commit, and the first steps with that program
'

# The commits from which an upgrade is tested, the oldest first.
RELEASES=(89d9491d 84412482 a9b79e85)
# The last commit in which every public Rust item is promised. Later items are internal unless they are listed.
LAST_OPEN_API=6917c953

# Runs these scripts of tests/ against the server; a name may be followed by arguments. Each starts a server of its own, so all run
# at the same time.
interop() {
    local script words logs failed=()
    local -A running
    logs=$(mktemp --directory --tmpdir="$RUN")

    # At the time limit, this shows how far each has come.
    trap 'tail --verbose --lines=40 "$logs"/*; exit 143' TERM

    for script in "$@"; do
        read -r -a words <<<"$script"
        (
            TIMEFORMAT="tests/$script <%1Rs>"
            time "tests/${words[0]}" "$ANGARIUM" "${words[@]:1}"
        ) >"$logs/${script//\//-}" 2>&1 &
        running[$script]=$!
    done

    for script in "$@"; do
        wait "${running[$script]}" || failed+=("tests/$script")
        echo "tests/$script"
        cat "$logs/${script//\//-}"
    done
    trap - TERM
    [ "${#failed[@]}" -eq 0 ] || fail "failed: ${failed[*]}"
}

# Runs a file of tests/web. Further arguments are options of Node.js.
stories() {
    node --test-reporter=spec "${@:2}" "tests/web/$1"
}

# Gives all that the step runs a random seed, or the one in TEST_SEED. Only for steps of .ci/release.
use_new_seed() {
    export TEST_SEED=${TEST_SEED:-$RANDOM}
    export FUZZ_SEED=$TEST_SEED MODEL_SEED=$TEST_SEED PROPTEST_RNG_SEED=$TEST_SEED
    echo "TEST_SEED=$TEST_SEED"
}

# With these options, `cargo test` prints the time of each test.
TIMED=(--config 'target."cfg(unix)".runner=".ci/timed-test"')

# Prints the files that are not exempt from linting and have this extension, or a shebang with one of these interpreters.
linted_files() {
    local extension=$1 shebang="^#!.*[/ ]($2)( |\$)" files file first
    files=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard)

    grep --invert-match --line-regexp --fixed-strings --file .ci/lint-exempt.txt <<<"$files" | while IFS= read -r file; do
        [ -f "$file" ] || continue
        first=
        IFS= read -r -n 100 first <"$file" || true
        if [[ $file == *."$extension" || $first =~ $shebang ]]; then
            echo "$file"
        fi
    done
}

# Runs a linter on each file that standard input names. One at a time, because mypy refuses two scripts of the same name.
lint_each() {
    local file checked=0 faulty=0
    while IFS= read -r file; do
        "$@" "$file" || faulty=$((faulty + 1))
        checked=$((checked + 1))
    done

    echo "$checked files checked, $faulty with findings"
    [ "$faulty" -eq 0 ]
}

step_build() {
    need_node
    cargo test --workspace --locked --no-run
    need_programs
}

# Every step installs what it needs. This one gets that done while `build` compiles.
step_downloads() {
    need_peers
    fetch_python python groupware jmap lint mcp
    need_npm npm
    need_npm console
    need_npm mcp-clients
    need_npm oidc
    need_page_tools
    need_debian "${DIRECTORIES[@]}" "${NAME_SERVER[@]}" "${PROXIES[@]}" postgresql libnss-wrapper
    need_pyspf
    need_exim
    need_corpus
    need_conda shellcheck shellcheck
    need_conda cargo-deny cargo-deny
    need_conda seaweedfs weed
    need_conda traefik traefik
}

step_tests() {
    need_tools
    cargo test --workspace --locked --no-fail-fast "${TIMED[@]}"
}

step_soak() {
    use_new_seed
    export FUZZ_ROUNDS=2000 ANGARIUM_TEST_SPACE_OCTETS=1000000000 ANGARIUM_CHAOS_SECONDS=4
    step_tests
}

step_model() {
    use_new_seed
    export MODEL_SEEDS=5
    need_node
    cargo test --workspace --locked "${TIMED[@]}" --test conformance
    test_on_postgres --test conformance -- --ignored postgres
}

step_power_cuts() {
    need_tools
    need_programs
    "$PROGRAMS/chaos" power-cuts --cuts 50 --seed "${TEST_SEED:-1}"
}

# Runs `chaos cluster` with these options.
cluster_faults() {
    need_tools
    unshare --map-root-user --net --pid --fork --mount-proc nft add table probe || skip "this machine has no namespaces or no nftables"
    need_programs
    "$PROGRAMS/chaos" cluster "$ANGARIUM" --rate 15 --seed "${TEST_SEED:-1}" "$@"
}

step_cluster() {
    cluster_faults --only kill,freeze,partition,full_disk,power_cut_of_all,lose_store
}

step_cluster_all() {
    use_new_seed
    step_power_cuts
    cluster_faults
}

step_year_plans() {
    need_programs
    "$PROGRAMS/chaos" year replay "$ANGARIUM" chaos/year/plans/*.jsonl
}

# This seed has wrong clocks, restores, renames, forwarding, meetings and masks. A new kind of event changes what it has.
step_year() {
    need_programs
    "$PROGRAMS/chaos" year "$ANGARIUM" --seed 8 --days 30
}

step_year_seeds() {
    use_new_seed
    need_programs
    "$PROGRAMS/chaos" year "$ANGARIUM" --seed "$TEST_SEED" --seeds 20 --days 30 --complete
}

step_year_long() {
    use_new_seed
    need_programs
    "$PROGRAMS/chaos" year "$ANGARIUM" --seed "$TEST_SEED" --days 430 --events all
}

# With syncs ignored, ledger must find lost mail.
step_ledger() {
    if [ "$(id -u)" -ne 0 ] || ! losetup --find >/dev/null || ! unshare --mount --net --pid --fork true; then
        skip "this needs root, loop devices and namespaces"
    fi
    need_tools
    need_programs

    # They stay after a failure.
    local results
    results=$(mktemp -d)
    chaos/compare/run.py "$ANGARIUM" "$PROGRAMS/ledger" "$results" --servers angarium --faults kill cut full cut-without-syncs --count 2
    rm -r "$results"
}

step_spam() {
    need_peers
    need_corpus
    need_programs
    tests/filter/evaluate.py "$PROGRAMS/examples/classify" "$CACHE/corpus" short
}

# need_clients [SET...]: the server, and the clients from Debian, npm and PyPI, with these further sets of Python packages.
need_clients() {
    need_peers
    need_python "$@" python
    need_npm npm
    need_programs
}

step_mail() {
    need_clients
    need_exim
    interop interop/{senders.sh,submitters.sh,readers.sh,libraries.py,receivers.py,tls.sh,statsd.py} differential/run.py
}

step_filters() {
    need_clients
    need_pyspf
    interop interop/{events.py,certificates.py,deployment/mistaken_files.py,authentication.py,scanners.py,managesieve.sh} differential/sieve.py
}

step_irregular() {
    need_clients
    need_debian libfaketime
    interop differential/irregular.py interop/{sendmail.py,old_tls.py}
}

step_sending() {
    need_clients jmap
    need_exim
    interop differential/sending.py interop/outbound/{outcomes,masks}.py
}

step_sending_more() {
    need_clients jmap
    need_exim
    interop interop/outbound/{routes,pauses,neighbours,answers,mask_property,send_through}.py interop/resolvers.py
}

need_private_internet() {
    [ "$(id -u)" -eq 0 ] || skip "it needs root"
    unshare --net --mount true || skip "this machine forbids namespaces"
    need_clients
    need_debian "${NAME_SERVER[@]}"
}

step_edge() {
    need_private_internet
    interop interop/deployment/edge_faults.py
}

step_edge_faults() {
    need_private_internet
    use_new_seed
    EDGE_FAULTS=200 interop interop/deployment/edge_faults.py
}

step_renaming() {
    need_private_internet
    need_debian certbot:certbot
    interop interop/deployment/renaming.py
}

step_installation() {
    need_private_internet
    need_debian "${PROXIES[@]}"
    need_conda traefik traefik
    interop interop/deployment/installation.py interop/monitoring/reports.py
}

step_setup_more() {
    need_private_internet
    need_debian "${PROXIES[@]}" knot:knotd pdns-server pdns-backend-sqlite3 rsync:rsync
    interop interop/deployment/{lost_server,publishing,edge}.py interop/monitoring/refused_mail.py
}

step_hosted_dns() {
    need_private_internet
    need_python moto python
    interop interop/deployment/hosted_dns.py
}

step_imap() {
    need_clients
    interop interop/restrictions/restricted_imap.py
    tests/interop/imap_clients.py "$ANGARIUM" angarium
}

step_clients_all() {
    use_new_seed
    need_clients
    tests/interop/imap_clients.py "$ANGARIUM"
    tests/differential/irregular.py "$ANGARIUM"
    tests/differential/sending.py "$ANGARIUM"
    tests/interop/outbound/mask_property.py "$ANGARIUM" 2000
    step_attacks
}

step_groupware() {
    need_clients groupware
    interop interop/{dav_clients,activesync}.py interop/calendars/invitations.py interop/restrictions/restricted_dav.py
}

step_groupware_more() {
    need_clients groupware
    interop interop/scheduling.py \
        interop/calendars/{meeting_record,meeting_order,meeting_accounts,proposals,instances,reminders,feeds,winmail}.py
}

step_meetings() {
    need_debian thunderbird:thunderbird
    need_clients groupware
    tests/interop/calendars/meetings.py "$ANGARIUM" "$@"
}

step_meetings_all() {
    use_new_seed
    step_meetings 300
}

step_jmap() {
    need_clients jmap
    need_corpus
    export CORPUS=$CACHE/corpus
    interop interop/jmap_{core,email,mailboxes,submission,groupware,clients}.py interop/restrictions/jmap_restricted.py
}

step_mailboxes_more() {
    need_clients jmap
    need_corpus
    export CORPUS=$CACHE/corpus
    interop interop/export.py interop/mailboxes/{fetching,conversations,gmail_labels,signed_mail,inbox_categories}.py
}

# Alone, because the hostile tenant gets only the CPU time that is left over.
step_attacks() {
    need_clients
    tests/attacks/run.py "$ANGARIUM" --crowd 2
}

step_bucket_postgres() {
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) tests/interop/storage/bucket_postgres.py "$ANGARIUM" "$@"
}

step_bucket() {
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) tests/interop/bucket.py "$ANGARIUM"
}

step_operations() {
    need_clients
    need_debian libfaketime
    interop interop/{restart.py,lists.py,forwarding.py,personal_data.py,encryption.py} interop/outbound/{kept_forwards.py,forwarded_authors.py}
}

step_wrong_clock() {
    need_clients groupware
    need_debian libfaketime
    interop interop/wrong_clock/wrong_clock_{alert,timers}.py
}

step_clock_more() {
    need_clients groupware
    need_debian libfaketime
    interop interop/wrong_clock/wrong_clock_{queue,backups}.py
}

step_people() {
    need_debian "${DIRECTORIES[@]}"
    need_tools
    need_npm oidc
    need_programs
    interop interop/people/{chores,scim,single_sign_on}.py
}

step_access_more() {
    need_debian "${DIRECTORIES[@]}" postgresql
    need_clients jmap
    interop interop/access/{account_rules,restored_access}.py interop/people/directories.py
}

step_guards() {
    need_debian "${DIRECTORIES[@]}"
    need_tools
    need_programs
    interop interop/access/{strangers.py,end_of_access.py,credentials.py,budgets.py} interop/restrictions/restricted_credentials.py
}

step_restrictions() {
    need_clients
    interop interop/restrictions/markers.py
}

step_assistants() {
    need_python mcp
    need_npm mcp-clients
    need_programs
    interop interop/assistants/mcp_{tools,clients}.py
}

step_revocation() {
    need_debian "${DIRECTORIES[@]}"
    need_clients jmap
    interop 'interop/access/revocation.py the_table_has_every_pair on_one_node'
}

step_revocation_all() {
    need_debian "${DIRECTORIES[@]}" postgresql
    need_clients jmap
    export REVOCATION_PAIRS=all

    # The cluster runs by itself: a node that gets too little CPU time falls behind, and closes all its connections.
    interop 'interop/access/revocation.py in_a_cluster'
    interop 'interop/access/revocation.py '{on_a_shared_database,without_a_leader,without_the_database,on_postgres}
}

step_adoption() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    need_clients
    interop 'interop/adoption/adoption.py maildir'
}

step_adoption_more() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    need_clients
    need_exim
    interop interop/adoption/adoption_{remote,exim,logs}.py
}

step_adoption_sites() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    unshare --net --mount --pid --fork true || skip "this machine forbids namespaces"
    need_clients
    need_debian {postfix,dovecot}-{ldap,mysql,pgsql,sqlite} mariadb-server postgresql slapd procmail opendmarc amavisd-new redis-server socat procps
    need_debian_13
    interop interop/adoption/adoption_{sites,rehearsal,routing}.py "interop/adoption/in_root.sh $CACHE/debian-13 adoption_sites.py"
}

step_adoption_losses() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    unshare --net --mount --pid --fork true || skip "this machine forbids namespaces"
    need_clients
    need_debian {postfix,dovecot}-{ldap,sqlite} slapd socat procps
    interop interop/adoption/adoption_{dovecot,waivers,back}.py
}

step_adoption_all() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    need_clients
    need_debian_13
    interop 'interop/adoption/adoption.py mdbox' interop/adoption/adoption_faults.py
    interop "interop/adoption/in_root.sh $CACHE/debian-13 "adoption_{dovecot,back}.py
}

# Runs `cargo test` with these arguments, and a PostgreSQL server for its stores.
test_on_postgres() (
    need_debian "${TOOLS[@]}" postgresql
    need_node
    cd "${CARGO_SOURCES:-.}" || exit
    tests/interop/lib/database.py cargo test --workspace --locked "${TIMED[@]}" "$@"
)

step_postgres() {
    need_debian libnss-wrapper procps:ps
    test_on_postgres --test conformance -- --ignored postgres
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop interop/storage/postgres{,_faults}.py
}

step_postgres_more() {
    need_debian "${TOOLS[@]}" postgresql pgbouncer libnss-wrapper procps:ps
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop interop/storage/postgres_recovery.py interop/storage/database_{hosts,urls}.py
}

# Its nodes, databases and relays need most of a core. With less, their short time limits keep the nodes from recovering.
step_shard_faults() {
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop 'interop/storage/shards_faults.py --rate 2 --only killed_owner lost_reply failover interrupted_move'
}

step_shards() {
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop 'interop/storage/shards.py any_node two_shards a_tenant_moves stored_shards a_failover'
}

step_shards_more() {
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop interop/storage/shards.py

    need_npm console
    need_page_tools
    tests/interop/lib/database.py node --test-reporter=spec tests/web/stories/shards.mjs
}

step_shard_nodes() {
    TEST_SHARDS=1 test_on_postgres --test short -- --ignored panic_in_shard_actors
    need_clients
    interop 'interop/storage/shards_delivery.py each_node frozen_or_dead deliver_once' interop/storage/shards_directory.py
    interop 'interop/storage/shards_nodes.py is_down settings one_index follower_lacks taken_back before_a_move two_tenants forgotten silent lost_quorum'
}

step_patroni() {
    use_new_seed
    need_debian "${TOOLS[@]}" postgresql etcd-server procps:ps
    need_python patroni
    need_programs
    interop interop/storage/database_patroni.py
}

step_postgres_18() {
    need_debian "${TOOLS[@]}" pgbouncer libnss-wrapper procps:ps
    need_programs
    need_conda postgresql postgres
    POSTGRES_PROGRAMS=$(dirname "$(command -v postgres)") interop interop/storage/database_{hosts,urls}.py
}

step_database_faults() {
    use_new_seed
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients

    # In turn, for the same reason as in step_shard_faults.
    WEED=$(command -v weed) interop interop/storage/postgres_faults.py
    WEED=$(command -v weed) interop interop/storage/shards_faults.py
    WEED=$(command -v weed) interop interop/storage/shards_delivery.py interop/storage/shards_nodes.py
}

step_upgrade_node() {
    need_tools
    need_programs
    for commit in "${RELEASES[@]}"; do
        need_release "$commit"
        tests/interop/deployment/upgrade.py "$ANGARIUM" "$PREVIOUS"
    done
}

step_upgrade_cluster() {
    use_new_seed
    for commit in "${RELEASES[@]}"; do
        need_release "$commit"
        cluster_faults --previous "$PREVIOUS" --only kill,fall_behind
    done
}

step_upgrade_postgres() {
    use_new_seed
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients

    # The first release had only the embedded store.
    for commit in "${RELEASES[@]:1}"; do
        need_release "$commit"
        WEED=$(command -v weed) tests/interop/storage/postgres_faults.py "$ANGARIUM" --previous "$PREVIOUS"
        WEED=$(command -v weed) tests/interop/storage/shards_faults.py "$ANGARIUM" --previous "$PREVIOUS" --rate 2 --only killed_owner move
    done
}

# Runs the end-to-end tests that these files do not list.
e2e_on_postgres() {
    local skipped
    mapfile -t skipped < <(sed -n 's/^[^#]/--skip=&/p' "$@")
    test_on_postgres --test e2e -- "${skipped[@]}"
}

step_postgres_e2e() {
    e2e_on_postgres tests/e2e/only-on-fjall.txt
}

step_shards_e2e() {
    TEST_SHARDS=1 e2e_on_postgres tests/e2e/{only-on-fjall,not-on-shards}.txt
}

need_chromium() {
    need_peers
    need_npm console
    need_page_tools
    need_programs
}

step_console() {
    need_chromium
    stories main.mjs --test-skip-pattern='checks on a phone|alone stops hostile HTML'
}

step_console_all() {
    need_debian openssl:openssl gpg:gpg gpg-agent:gpg-agent libfaketime
    need_chromium
    stories all.mjs
}

step_firefox() {
    need_debian firefox-esr:firefox-esr
    need_npm firefox
    need_page_tools
    need_programs
    FIREFOX=$(command -v firefox-esr) stories stories/app-day.mjs
}

step_pages() {
    need_page_tools
    need_programs
    node tests/web/api-types.mjs

    cd ui || exit
    npm run --silent types
    npm run --silent lint
    node_modules/.bin/prettier --check --log-level warn .
    node catalogues.mjs
}

step_format() {
    cargo fmt --all --check
}

step_ruff() {
    need_python lint
    linted_files py 'python[0-9.]*' | lint_each "$CACHE/lint/bin/ruff" check --config .ci/ruff.toml --no-cache --quiet
}

step_mypy() {
    need_python lint
    linted_files py 'python[0-9.]*' | sed -E '\:(^|/)tests/:d' |
        lint_each python3 -m mypy --config-file .ci/mypy.ini --cache-dir "$RUN/mypy"
}

step_shellcheck() {
    need_conda shellcheck shellcheck
    linted_files sh 'sh|bash|dash' | lint_each shellcheck --external-sources --source-path=SCRIPTDIR
}

step_licences() {
    need_node
    node ui/licences.mjs
    need_conda cargo-deny cargo-deny
    cargo deny --locked --log-level error check licenses bans sources
}

step_runner() {
    .ci/test-runner.sh
}

step_defects() {
    need_tools
    chaos/defects/run.py --verify
}

step_dashboards() {
    need_debian python3:python3
    docs/dashboards/source/generate.py --check
}

step_first_steps() {
    need_tools
    need_programs
    tests/interop/deployment/first_steps.sh "$ANGARIUM"
}

step_release() {
    need_tools
    need_optimised release
    tests/interop/deployment/first_steps.sh "$ANGARIUM"
}

step_counts() {
    [ -z "${ANGARIUM_PROGRAMS:-}" ] || skip "ANGARIUM_PROGRAMS is set, and only builds of the same profile and compiler can be compared"
    need_debian python3:python3 valgrind:valgrind libssl-dev
    need_optimised release
    need_optimised_release "${RELEASES[-1]}"

    tests/bench/counts_test.py "$ANGARIUM"
    tests/bench/counts.py "$ANGARIUM" "$PREVIOUS"
}

step_clippy() {
    need_node
    cargo clippy --workspace --locked --all-targets -- -D warnings
}

step_documentation() {
    need_node
    RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --locked --no-deps
}

step_rust_api() {
    need_debian python3:python3 rsync:rsync
    .ci/rust-api/test.py
    .ci/rust-api/check.py 89d9491d "$CACHE/rust-api"
}

step_rust_api_latest() {
    need_debian python3:python3 rsync:rsync
    for commit in "${RELEASES[@]:1}" "$LAST_OPEN_API"; do
        .ci/rust-api/check.py "$commit" "$CACHE/rust-api"
    done
}

step_api() {
    need_python api
    need_programs
    tests/interop/api.py "$ANGARIUM"
}

step_secrets() {
    need_conda vault vault
    need_tools
    need_python moto
    need_programs
    VAULT=$(command -v vault) tests/interop/secret_sources.py "$ANGARIUM"
}

step_monitoring() {
    need_debian prometheus:promtool graphite-carbon:carbon-cache
    need_conda jaeger-all-in-one jaeger-all-in-one
    need_clients otlp
    interop interop/{alerts.py,traces.py,monitoring/dashboards.py}
}

step_dist_libraries() {
    [ -z "${ANGARIUM_PROGRAMS:-}" ] || skip "ANGARIUM_PROGRAMS is set"
    need_node
    without_warnings cargo build --locked --profile dist --lib
}

step_dist() {
    need_tools
    need_optimised dist
    tests/interop/deployment/first_steps.sh "$ANGARIUM"
}

# Only unpacked, so this also runs where containers are forbidden. `packages` installs it.
step_deb() {
    need_debian "${TOOLS[@]}" dpkg-dev ca-certificates
    need_optimised dist

    packaging/release.py "$RUN/deb" --program "$ANGARIUM"
    dpkg-deb --extract "$RUN"/deb/angarium_*.deb "$RUN/deb/root"
    tests/interop/deployment/first_steps.sh "$RUN/deb/root/usr/bin/angarium"
}

# Runs packages.py with these arguments.
test_packages() {
    need_conda kubernetes-helm helm
    need_debian "${TOOLS[@]}" dpkg-dev ca-certificates mmdebstrap systemd-container podman runc
    need_python packaging

    export DEBIAN_ROOT=$CACHE/debian
    [ -d "$DEBIAN_ROOT" ] || [ "$(id -u)" -ne 0 ] || apt-get update -qq
    tests/interop/packages.py "$@"
}

step_packages() {
    need_optimised dist
    test_packages "$ANGARIUM"
}

step_release_files() {
    need_debian "${TOOLS[@]}" dpkg-dev ca-certificates
    need_node
    local files=$RUN/release-files
    packaging/release.py "$files"

    dpkg-deb --extract "$files"/angarium_*.deb "$RUN/package"
    tests/interop/deployment/first_steps.sh "$RUN/package/usr/bin/angarium"
    tar --extract --file "$files"/*-static.tar.gz --directory "$RUN"
    tests/interop/deployment/first_steps.sh "$RUN"/angarium-*-static/angarium
    test_packages "$files" static first_steps
}

step_arm64_build() {
    need_arm64_program
}

step_arm64() {
    [ "$(id -u)" -eq 0 ] || skip "the libraries of arm64 and Podman need root"
    need_debian "${TOOLS[@]}" dpkg-dev ca-certificates podman runc postgresql libfaketime
    need_conda seaweedfs weed
    need_arm64_emulation
    need_arm64_program
    need_programs

    # Compressing this program takes minutes.
    DPKG_DEB_COMPRESSOR_TYPE=none packaging/release.py "$RUN/arm64" --program "$ARM64_PROGRAM"
    WEED=$(command -v weed) tests/interop/deployment/arm64.py "$ANGARIUM" "$RUN/arm64"
}

step_other_systems() {
    need_rust_target aarch64-apple-darwin
    # rustup may have no standard library for FreeBSD, so that is compiled here.
    [ -d "$(rustc --print sysroot)/lib/rustlib/src" ] || rustup component add rust-src

    export TARGET_{CC,CXX,AR}="$PWD/.ci/no-compiler" ANGARIUM_PAGES=none RUSTC_BOOTSTRAP=1
    local check=(check --locked --keep-going --bin angarium --target-dir "$CACHE/other-systems")
    check+=(--config 'profile.dev.package."*".opt-level=0')
    without_warnings cargo "${check[@]}" --target aarch64-apple-darwin
    without_warnings cargo "${check[@]}" --target x86_64-unknown-freebsd -Zbuild-std
}

step_workflow() {
    need_conda shellcheck shellcheck
    need_conda actionlint actionlint
    actionlint .github/workflows/*.yml

    # Whoever controls an action can move its tags to other code.
    if grep --line-number 'uses:' .github/workflows/*.yml | grep --invert-match -E 'uses: [^ ]+@[0-9a-f]{40} # v[0-9]'; then
        fail "pin these actions to a full commit hash, with the version in a comment"
    fi
}

step_cargo_install() {
    need_tools
    git diff --quiet HEAD || echo "SKIPPED: changes that are not committed, which cargo install does not see"

    # Cargo warns about a root that is not in PATH. In a used target directory, it would keep the crates of another commit.
    local root=$RUN/cargo-install
    PATH=$root/bin:$PATH without_warnings cargo install --locked --git "file://$PWD" --root "$root" --target-dir "$root/target" angarium
    tests/interop/deployment/first_steps.sh "$root/bin/angarium"
}
