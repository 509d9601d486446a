#!/usr/bin/env bash
# Fails unless a binary starts on Debian 12, Ubuntu 22.04 and RHEL 9, going by the libraries and versions that it needs:
#
#   scripts/portable.sh BINARY
set -euo pipefail

if [[ $# -ne 1 || ! -x "$1" ]]; then
    echo "usage: scripts/portable.sh BINARY" >&2
    exit 2
fi
headers=$(objdump -p "$1")
problems=()

for library in $(awk '$1 == "NEEDED" { print $2 }' <<<"$headers"); do
    [[ $library =~ ^(libc\.so\.6|libm\.so\.6|libgcc_s\.so\.1|libstdc\+\+\.so\.6|ld-linux.*)$ ]] || problems+=("$library")
done
# These are the versions of RHEL 9, which has the oldest libraries of the supported systems.
for newest in GLIBC_2.34 GLIBCXX_3.4.29 CXXABI_1.3.13 GCC_7.0.0; do
    for version in $(grep -o "\\b${newest%_*}_[A-Z0-9_.]*" <<<"$headers" | sort -u); do
        [[ $(printf '%s\n' "$version" "$newest" | sort -V | tail -n1) == "$newest" ]] || problems+=("$version")
    done
done

if ((${#problems[@]})); then
    echo "$1 needs ${problems[*]}, which RHEL 9 may lack. Build it on Debian 12, with \`make dist\`." >&2
    echo "\`objdump -T\` shows which functions need a version." >&2
    exit 1
fi
