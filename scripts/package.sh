#!/usr/bin/env bash
# Makes a Debian package of a binary that is built already, and prints where it is:
#
#   scripts/package.sh BINARY DIRECTORY
#
# The package holds the binary, its systemd unit, completions for shells, the manual, and a configuration for a node that is alone.
# It starts nothing: which cluster a node belongs to is decided at its first start, for ever. QUORATE_LICENCES names
# a file with the licences of its components.
set -euo pipefail

if [[ $# -ne 2 || ! -x "$1" ]]; then
    echo "usage: scripts/package.sh BINARY DIRECTORY" >&2
    exit 2
fi
binary=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=$("$binary" --version | cut -d' ' -f2)
architecture=$(dpkg --print-architecture)
root=$(mktemp -d)
trap 'rm -rf -- "$root"' EXIT
chmod 755 "$root"

put() { # put MODE FILE PATH
    install -D -m "$1" "$2" "$root/$3"
}
completions() { # completions SHELL PATH
    mkdir -p "$root/$(dirname "$2")"
    "$binary" completions "$1" >"$root/$2"
}

put 755 "$binary" usr/bin/quorate
put 644 deploy/systemd/quorate.service usr/lib/systemd/system/quorate.service
put 644 deploy/systemd/quorate-agent.service usr/lib/systemd/system/quorate-agent.service
put 644 deploy/debian/quorate.yaml etc/quorate/quorate.yaml
# The manual is packaged because the standard alerts link to its runbooks.
doc=$root/usr/share/doc/quorate
scripts/manual.sh "$doc"
# Users' configurations refer to these files under examples/. They are hard links, because symbolic links would break
# when they are copied elsewhere.
mkdir "$doc"/examples/{rules,dashboards}
for example in deploy/{quorate.example.yaml,prometheus.yml,alerts.yml,alertmanager.yml} $(scripts/standard-examples.sh); do
    ln "$doc/$example" "$doc/examples/${example#deploy/}"
done
put 644 LICENSE usr/share/doc/quorate/copyright
[[ -z ${QUORATE_LICENCES:-} ]] || put 644 "$QUORATE_LICENCES" usr/share/doc/quorate/licences.txt
completions bash usr/share/bash-completion/completions/quorate
completions zsh usr/share/zsh/vendor-completions/_quorate
completions fish usr/share/fish/vendor_completions.d/quorate.fish

# Prints the newest symbol version that the binary needs from a library.
needs() { # needs PREFIX
    objdump -T "$binary" | grep -o "$1_[0-9.]*" | cut -d_ -f2 | sort -V | tail -n1
}
libraries="libc6 (>= $(needs GLIBC)), libgcc-s1"
# A release binary links the C++ library statically, and then doesn't depend on its package.
[[ $(objdump -p "$binary") != *libstdc++.so* ]] || libraries+=", libstdc++6"
size=$(du -sk "$root" | cut -f1)
for script in postinst prerm postrm; do
    put 755 "deploy/debian/$script" "DEBIAN/$script"
done
echo /etc/quorate/quorate.yaml >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: quorate
Version: $version
Architecture: $architecture
Maintainer: The Quorate project <quorate@localhost>
Section: database
Priority: optional
Installed-Size: $size
Depends: $libraries, passwd
Description: Replicated metrics database that speaks Prometheus's protocols
 A sample is acknowledged when a majority of the nodes has it on disk. Write to
 any node and query any node with PromQL.
END
dpkg-deb --root-owner-group -Zxz -z1 --build "$root" "$out/quorate_${version}_$architecture.deb" >&2
echo "$out/quorate_${version}_$architecture.deb"
