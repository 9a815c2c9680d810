#!/usr/bin/env bash
# in_root.sh PROGRAM ROOT SCRIPT [ARGUMENT...]: runs a script of this directory with the programs of another system.

set -euo pipefail
if [ -z "${ANGARIUM_TEST_NAMESPACE:-}" ]; then
    ANGARIUM_TEST_NAMESPACE=1 exec unshare --net --mount --pid --fork --kill-child "$0" "$@"
fi

program=$1 root=$2 script=$3
shift 3
ip link set lo up
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs none "$root/tmp"
# All of tests/interop, because the scripts import the libraries there.
mount --bind "$(dirname "$0")/.." "$root/mnt"
mount --bind "$(dirname "$program")" "$root/opt"

env --unset=PYTHONPATH --unset=TMPDIR PATH=/usr/sbin:/usr/bin chroot "$root" python3 -B "/mnt/adoption/$script" "/opt/$(basename "$program")" "$@"
