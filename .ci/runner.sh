# shellcheck shell=bash
# Runs the steps of steps.sh, each in a process of its own with a time limit, and reports what became of them.

set -u
source .ci/steps.sh

usage() {
    echo "usage: $0 [STEP...]    runs these steps, or all of its own"
    echo "       $0 --list       lists the steps"
}

# Prints the names of the steps that belong to this command and lane. Both are patterns.
steps_of() {
    awk -v command="^($1)\$" -v lane="^($2)\$" '$2 ~ command && $3 ~ lane { print $1 }' <<<"$STEPS"
}

list_steps() {
    local command name owner description
    for command in run release; do
        echo ".ci/$command"
        while read -r name owner _ description; do
            [ "$owner" != "$command" ] || printf '  %-15s %s\n' "$name" "$description"
        done <<<"$STEPS"
    done
}

# Starts a step with its output in a log, and sets STEP_PROCESS. The other arguments are a command that wraps it.
start_step() {
    local name=$1 limit=2400
    shift

    # These compile with fat LTO, or only get the CPU time that other steps leave.
    if { steps_of release '.*' && steps_of run idle; } | grep -xF "$name" >/dev/null; then
        limit=7200
    fi

    # The log must exist before `tail` looks for it.
    : >"$RUN/$name.log"

    # Bash ignores SIGINT and SIGQUIT in background jobs, and the servers under test would inherit that.
    "$@" env --default-signal=INT,QUIT timeout --verbose --kill-after=10 "${ANGARIUM_STEP_SECONDS:-$limit}" \
        bash -euo pipefail -c "source .ci/steps.sh; step_${name//-/_}" </dev/null >>"$RUN/$name.log" 2>&1 &
    STEP_PROCESS=$!
    echo "$STEP_PROCESS" >"$RUN/$name.pid"
}

# Waits for the step that was started last, and records its outcome and its time since this value of SECONDS.
finish_step() {
    local name=$1 started=$2 outcome=FAILED status=0
    wait "$STEP_PROCESS" || status=$?

    # A program that fails may use the same status as `skip`.
    if [ "$status" -eq 0 ]; then
        outcome=passed
    elif [ "$status" -eq "$SKIPPED_STATUS" ] && [[ $(tail --lines=1 "$RUN/$name.log") == SKIPPED:* ]]; then
        outcome=skipped
    fi

    rm "$RUN/$name.pid"
    echo "$outcome $((SECONDS - started))" >"$RUN/$name.result"
}

print_outcome() {
    local name=$1 outcome seconds
    read -r outcome seconds <"$RUN/$name.result"
    echo "--- $name: $outcome in $seconds s"
}

# Runs steps one after the other, and shows their output as it comes.
run_shown() {
    local name started follower
    for name in "$@"; do
        printf '\n=== %s\n' "$name"
        started=$SECONDS
        start_step "$name"

        # With a pipe instead of a file, a daemon that the step leaves behind would keep us waiting.
        tail --lines=+1 --follow --sleep-interval=0.2 --pid="$STEP_PROCESS" "$RUN/$name.log" &
        follower=$!
        finish_step "$name" "$started"
        wait "$follower"
        print_outcome "$name"
    done
}

# Runs steps one after the other with this niceness, and shows nothing.
run_hidden() {
    local niceness=$1 name started
    shift
    for name in "$@"; do
        [ ! -e "$RUN/interrupted" ] || return
        started=$SECONDS
        start_step "$name" nice --adjustment="$niceness"
        finish_step "$name" "$started"
    done
}

# Runs two lanes at the same time, the second with this niceness. Its output follows that of the first.
run_lanes() {
    local command=$1 niceness=$4 shown hidden background name
    mapfile -t shown < <(steps_of "$command" "$2")
    mapfile -t hidden < <(steps_of "$command" "$3")

    run_hidden "$niceness" "${hidden[@]}" &
    background=$!
    run_shown "${shown[@]}"
    wait "$background"

    for name in "${hidden[@]}"; do
        printf '\n=== %s\n' "$name"
        cat "$RUN/$name.log"
        print_outcome "$name"
    done
}

# Ends the running steps. Ctrl-C does not reach them, because timeout gives each a process group of its own.
interrupt() {
    local file
    touch "$RUN/interrupted"
    for file in "$RUN"/*.pid; do
        [ ! -e "$file" ] || kill "$(<"$file")"
    done
    wait
    exit 130
}

# Prints the time of each of these steps, then what was skipped, then what has failed. Fails if a step has.
summarise() {
    local name outcome seconds
    local -A count=([passed]=0 [skipped]=0 [FAILED]=0)
    local failed=()

    # Whoever sees only the end of the output must find the causes there.
    for name in "$@"; do
        grep -q FAILED "$RUN/$name.result" || continue
        printf '\n=== failures of %s\n' "$name"
        grep -E --max-count=3 --after-context=20 '^ *(FAILED|not ok|error(\[|:)|---- )' "$RUN/$name.log" || tail --lines=20 "$RUN/$name.log"
    done

    printf '\n=== summary\n'
    for name in "$@"; do
        read -r outcome seconds <"$RUN/$name.result" || return
        printf '%-15s %-8s %5d s\n' "$name" "$outcome" "$seconds"
        count[$outcome]=$((count[$outcome] + 1))
        [ "$outcome" != FAILED ] || failed+=("$name")
    done
    printf '%-24s %5d s\n\n' 'from start to end' "$SECONDS"

    # The second form is how `chaos cluster` reports faults that it has left out.
    for name in "$@"; do
        sed -n -E "s/^(SKIPPED|- skipped): /SKIPPED in $name: /p" "$RUN/$name.log"
    done | grep . || echo "Nothing was skipped."

    [ "${#failed[@]}" -eq 0 ] || echo "FAILED: ${failed[*]}"
    echo "steps: ${count[passed]} passed, ${count[FAILED]} failed, ${count[skipped]} skipped"
    [ "${#failed[@]}" -eq 0 ]
}

# The first argument is the command, run or release; the others are the user's.
main() {
    local command=$1 name all
    shift

    for name in "$@"; do
        case $name in
        --list) list_steps && return ;;
        -h | --help) usage && return ;;
        esac
        if ! steps_of 'run|release' '.*' | grep -xF -- "$name" >/dev/null; then
            echo "$0: there is no step \"$name\"; $0 --list lists them" >&2
            return 2
        fi
    done

    mkdir -p "$CACHE" || return
    copy_sources || return
    RUN=$(mktemp -d) || return
    export RUN
    trap 'rm -r "$RUN"' EXIT
    trap interrupt INT TERM HUP

    if [ $# -gt 0 ]; then
        run_shown "$@"
        summarise "$@"
        return
    fi

    run_lanes "$command" build install 0
    run_lanes "$command" main idle 19
    mapfile -t all < <(steps_of "$command" '.*')
    summarise "${all[@]}"
}
