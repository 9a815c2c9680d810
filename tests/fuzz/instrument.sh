#!/bin/sh
# RUSTC_WRAPPER of run.py: adds coverage counters to the crates in $FUZZ_INSTRUMENTED. Counters in the runtime and the store
# would only slow libFuzzer down, and make it keep inputs for their timing.
case " $FUZZ_INSTRUMENTED " in *" $CARGO_CRATE_NAME "*)
    set -- "$@" -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=3 \
        -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
        -Cllvm-args=-sanitizer-coverage-trace-compares
esac
if [ "$CARGO_CRATE_NAME" = fuzz ]; then
    set -- "$@" -Clink-arg="$(dirname "$0")/counters.c" -Clink-args="-O3 -march=native -funroll-loops" \
        -Clink-arg=-Wl,--wrap=__sanitizer_cov_8bit_counters_init,--wrap=__sanitizer_cov_pcs_init
fi
exec "$@"
