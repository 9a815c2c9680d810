# shellcheck shell=bash
# What CI checks. A step is a line of the table and a function step_NAME, which runs with `set -euo pipefail`.

source .ci/needs.sh

# Name, command, lane, description. In a whole run the lanes `build` and `install` come first, at the same time. Then `main`
# runs, whose steps often wait, and beside it `idle` with the lowest priority. A step with a server under load belongs in `main`.
# shellcheck disable=SC2034 # runner.sh reads it
STEPS='
build          run      build    compiles the tests and the programs that other steps use
downloads      run      install  installs what the steps of .ci/run need
tests          run      main     cargo test --workspace
power-cuts     run      main     the store after 50 simulated power cuts
cluster        run      main     each fault once in a cluster of three processes
ledger         run      main     no accepted mail is lost to kills, power cuts and a full disk
spam           run      main     the accuracy of the spam filter
mail           run      main     SMTP, POP3, TLS and StatsD with other programs; replies compared with Postfix
filters        run      main     sender authentication, scanners, Sieve, ACME and events with other programs
irregular      run      main     irregular mail, sendmail, DNS resolvers and old TLS
imap           run      main     IMAP clients
groupware      run      main     CalDAV, CardDAV, WebDAV and ActiveSync clients
jmap           run      main     JMAP clients, and the export of all mail
attacks        run      main     hostile clients beside honest ones
bucket         run      main     object storage in SeaweedFS
operations     run      main     restarts, mailing lists, forwarding, personal data and encryption
people         run      main     the chores of an organisation, SCIM, OpenLDAP, Samba, an OpenID provider and fail2ban
adoption       run      main     angarium adopt with Postfix and Dovecot: clients keep their caches, under load and with kills
postgres       run      main     the store in PostgreSQL: conformance, moving in and out, and ledger through each fault
shards         run      main     nodes that share databases: moves, outages, the console, and ledger through each fault
console        run      main     the app and the console in Chromium
firefox        run      main     the main stories of the app in Firefox
pages          run      idle     types, ESLint, format and catalogues of the pages
format         run      idle     cargo fmt
ruff           run      idle     lints Python files that are not exempt
mypy           run      idle     checks the types of those that are not tests
shellcheck     run      idle     lints shell scripts that are not exempt
licences       run      idle     cargo deny: licences, bans and sources; the licences of the packages of npm
defects        run      idle     the patches with planted defects still apply
release        run      idle     cargo build --release, and the first steps of the README with that program
clippy         run      idle     cargo clippy
documentation  run      idle     cargo doc
api            release  main     the REST API against its description, with generated requests
postgres-e2e   release  main     the end-to-end tests with their stores in PostgreSQL
shards-e2e     release  main     the same on a node with two shards
secrets        release  main     secrets from Vault and from an imitation of AWS
monitoring     release  main     alerts, also at Prometheus, and traces at a collector
dist           release  main     the dist build, and the first steps of the README with that program
deb            release  main     the first steps with the program of the Debian package
packages       release  main     the packages in a booted Debian and in Podman
cargo-install  release  main     cargo install of the last commit, and the first steps with that program
'

# Runs these scripts of tests/ against the server. Each starts a server of its own, so all run at the same time.
interop() {
    local script logs failed=()
    local -A running
    logs=$(mktemp --directory --tmpdir="$RUN")

    for script in "$@"; do
        "tests/$script" "$ANGARIUM" >"$logs/${script//\//-}" 2>&1 &
        running[$script]=$!
    done

    for script in "$@"; do
        wait "${running[$script]}" || failed+=("tests/$script")
        echo "tests/$script"
        cat "$logs/${script//\//-}"
    done
    [ "${#failed[@]}" -eq 0 ] || fail "failed: ${failed[*]}"
}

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
    fetch_python python groupware jmap lint
    need_npm npm
    need_npm console
    need_npm firefox
    need_npm oidc
    need_page_tools
    need_debian "${DIRECTORIES[@]}" firefox-esr:firefox-esr postgresql
    need_pyspf
    need_exim
    need_corpus
    need_conda shellcheck shellcheck
    need_conda cargo-deny cargo-deny
    need_conda seaweedfs weed
}

# With a new seed and more effort than `cargo test` has without these variables.
step_tests() {
    need_tools
    export FUZZ_SEED=$(($(date +%s) % 100000)) FUZZ_ROUNDS=2000
    export ANGARIUM_TEST_SPACE_OCTETS=1000000000 ANGARIUM_CHAOS_SECONDS=4
    echo "FUZZ_SEED=$FUZZ_SEED"

    # These tests pass without running, and cargo hides what they say about it.
    unshare --map-root-user --net true || echo "SKIPPED: tests that need a network namespace, which this machine forbids"
    if [ "$(id -u)" -ne 0 ] || ! losetup --find >/dev/null; then
        echo "SKIPPED: tests that need root or a loop device"
    fi

    cargo test --workspace --locked --no-fail-fast
}

step_power_cuts() {
    need_tools
    need_programs
    "$PROGRAMS/chaos" power-cuts --cuts 50
}

step_cluster() {
    need_tools
    unshare --map-root-user --net --pid --fork --mount-proc nft add table probe || skip "this machine has no namespaces or no nftables"
    need_programs
    "$PROGRAMS/chaos" cluster "$ANGARIUM" --rate 15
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
    interop interop/{events.py,certificates.py,authentication.py,scanners.py,managesieve.sh} differential/sieve.py
}

step_irregular() {
    need_clients
    interop differential/irregular.py interop/{sendmail.py,resolvers.py,old_tls.py}
}

# Alone, because its browser and thousands of messages would slow the others down.
step_imap() {
    need_clients
    tests/interop/imap_clients.py "$ANGARIUM"
}

step_groupware() {
    need_clients groupware
    interop interop/{dav_clients.py,scheduling.py,activesync.py}
}

step_jmap() {
    need_clients jmap
    interop interop/jmap_{core,email,mailboxes,submission,groupware,clients}.py interop/export.py
}

step_attacks() {
    need_clients
    tests/attacks/run.py "$ANGARIUM" --crowd 2
}

step_bucket() {
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) tests/interop/bucket.py "$ANGARIUM"
}

step_operations() {
    need_clients
    interop interop/{restart.py,lists.py,forwarding.py,personal_data.py,encryption.py}
}

step_people() {
    need_debian "${DIRECTORIES[@]}"
    need_tools
    need_npm oidc
    need_programs
    interop interop/{chores.py,scim.py,directories.py,single_sign_on.py}
}

step_adoption() {
    [ "$(id -u)" -eq 0 ] || skip "Postfix and Dovecot need root"
    need_clients
    interop interop/adoption{,_faults,_remote}.py
}

# Runs `cargo test` with these arguments, and a PostgreSQL server for its stores.
test_on_postgres() (
    need_debian "${TOOLS[@]}" postgresql
    cd "${CARGO_SOURCES:-.}" || exit
    tests/interop/database.py cargo test --workspace --locked "$@"
)

step_postgres() {
    test_on_postgres --test conformance -- --ignored postgres
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop interop/postgres{,_faults}.py
}

step_shards() {
    need_debian "${TOOLS[@]}" postgresql
    need_conda seaweedfs weed
    need_clients
    WEED=$(command -v weed) interop interop/shards{,_faults}.py

    need_npm console
    need_page_tools
    tests/interop/database.py node tests/web/stories/shards.mjs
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

step_console() {
    need_peers
    need_npm console
    need_page_tools
    need_programs
    node tests/web/all.mjs
}

step_firefox() {
    need_debian firefox-esr:firefox-esr
    need_npm firefox
    need_page_tools
    need_programs
    FIREFOX=$(command -v firefox-esr) node tests/web/stories/app-day.mjs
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

step_defects() {
    need_tools
    chaos/defects/run.py --verify
}

step_release() {
    need_tools
    need_optimised release
    tests/interop/first_steps.sh "$ANGARIUM"
}

step_clippy() {
    cargo clippy --workspace --locked --all-targets -- -D warnings
}

step_documentation() {
    RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --locked --no-deps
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
    need_debian prometheus:promtool
    need_clients otlp
    interop interop/{alerts.py,traces.py}
}

step_dist() {
    need_tools
    need_optimised dist
    tests/interop/first_steps.sh "$ANGARIUM"
}

# Only unpacked, so this also runs where containers are forbidden. `packages` installs it.
step_deb() {
    need_debian "${TOOLS[@]}" dpkg-dev
    need_optimised dist

    packaging/release.py "$RUN/deb" --program "$ANGARIUM"
    dpkg-deb --extract "$RUN"/deb/angarium_*.deb "$RUN/deb/root"
    tests/interop/first_steps.sh "$RUN/deb/root/usr/bin/angarium"
}

step_packages() {
    need_conda kubernetes-helm helm
    need_debian "${TOOLS[@]}" dpkg-dev mmdebstrap systemd-container podman runc
    need_python packaging
    need_optimised dist

    export DEBIAN_ROOT=$CACHE/debian
    [ -d "$DEBIAN_ROOT" ] || [ "$(id -u)" -ne 0 ] || apt-get update -qq
    tests/interop/packages.py "$ANGARIUM"
}

step_cargo_install() {
    need_tools
    git diff --quiet HEAD || echo "SKIPPED: changes that are not committed, which cargo install does not see"

    # Cargo warns about a root that is not in PATH.
    local root=$RUN/cargo-install
    PATH=$root/bin:$PATH without_warnings cargo install --locked --git "file://$PWD" --root "$root" angarium
    tests/interop/first_steps.sh "$root/bin/angarium"
}
