/* Gives libFuzzer only the coverage counters that a target has reached. It clears and scans all that it knows for each input, and
 * the program has some 600,000 for all targets together: that took nine tenths of the time of a small target.
 *
 * instrument.sh links this file, and redirects to it the calls by which the program announces its counters. */

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* libFuzzer takes at most 4,096 ranges of counters. */
enum { MAX_BLOCKS = 4096, BLOCK = 1024 };

void __real___sanitizer_cov_8bit_counters_init(uint8_t *start, uint8_t *end);
void __real___sanitizer_cov_pcs_init(const uintptr_t *start, const uintptr_t *end);

static uint8_t *counters;
static size_t count;
/* Two words for each counter: an address and flags. */
static const uintptr_t *places;

void __wrap___sanitizer_cov_8bit_counters_init(uint8_t *start, uint8_t *end)
{
    counters = start;
    count = end - start;
    if (count > MAX_BLOCKS * BLOCK)
        __builtin_trap();
}

void __wrap___sanitizer_cov_pcs_init(const uintptr_t *start, const uintptr_t *end)
{
    places = start;
}

/* Forgets what the preparation of a target has reached. */
void clear_counters(void)
{
    memset(counters, 0, count);
}

/* Called after each input and before libFuzzer reads the counters, so the input that first reaches a block gets its coverage. */
void register_reached_counters(void)
{
    static char is_registered[MAX_BLOCKS];
    for (size_t start = 0; start < count; start += BLOCK) {
        if (is_registered[start / BLOCK])
            continue;
        size_t end = start + BLOCK < count ? start + BLOCK : count;
        uint8_t any = 0;
        for (size_t at = start; at < end; at++)
            any |= counters[at];
        if (any) {
            is_registered[start / BLOCK] = 1;
            __real___sanitizer_cov_8bit_counters_init(counters + start, counters + end);
            __real___sanitizer_cov_pcs_init(places + 2 * start, places + 2 * end);
        }
    }
}
