#!/usr/bin/env bash
# Unpacks Debian's packages into a directory, with those of their dependencies that this machine lacks. It installs
# nothing, runs none of their scripts, and needs no root:
#
#   scripts/unpack-debian.sh DIRECTORY PACKAGE...
#
# It does nothing if DIRECTORY exists, so that name has to change with the packages.
set -euo pipefail
directory=$(realpath --canonicalize-missing "${1:?usage: scripts/unpack-debian.sh DIRECTORY PACKAGE...}")
shift
[[ ! -d "$directory" ]] || exit 0
command -v apt-get >/dev/null || {
    echo "apt-get is missing, so these packages can't be unpacked: $*. Run this on Debian." >&2
    exit 1
}

mkdir -p "$(dirname "$directory")"
scratch=$(mktemp --directory "$directory.XXXXXX")
trap 'rm -rf -- "$scratch"' EXIT
cd "$scratch"
mkdir -p lists/partial cache/archives/partial root
# The machine's own package lists may be missing or outdated, and only root can refresh them. So apt gets private lists.
apt=(apt-get -qq -o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch/cache" -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update
# The dependencies of each package are resolved separately, because the packages may conflict with each other.
missing=$(for package in "$@"; do
    "${apt[@]}" install --simulate --no-install-recommends "$package" | awk '$1 == "Inst" { print $2 }'
done)
printf '%s\n' "$@" "$missing" | sort --unique | xargs "${apt[@]}" download
for file in *.deb; do dpkg-deb --extract "$file" root; done
# If a concurrent run has created the directory first, the move fails and that directory is used.
mv --no-target-directory root "$directory" || [[ -d "$directory" ]]
