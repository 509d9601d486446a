#!/usr/bin/env bash
# Builds a container image of a binary that is built already:
#
#   scripts/image.sh BINARY NAME ENGINE [ARGUMENT...]
#
# ENGINE is buildah, podman or docker, followed by its global options. The image has no base and no shell. It holds the
# binary, and the libraries and certificate authorities of this machine. QUORATE_LICENCES names a file with the licences
# of its components.
set -euo pipefail

if [[ $# -lt 3 || ! -x "$1" ]]; then
    echo "usage: scripts/image.sh BINARY NAME ENGINE [ARGUMENT...]" >&2
    exit 2
fi
binary=$(realpath "$1")
name=$2
shift 2
cd "$(dirname "${BASH_SOURCE[0]}")/.."

umask 022
context=$(mktemp -d)
trap 'rm -rf -- "$context"' EXIT
root=$context/root
mkdir -p "$root/usr/bin" "$root/etc" "$context/data"
mkdir -m 1777 "$root/tmp"

put() { # put MODE FILE PATH
    install -D -m "$1" "$2" "$root/$3"
}

strip -o "$root/usr/bin/quorate" "$binary"
chmod 755 "$root/usr/bin/quorate"
libraries=$(ldd "$binary" | grep -o '/[^ ]*')
# Before version 2.34, glibc loads the following libraries at run time to resolve host names.
libc=$(grep '/libc\.so' <<<"$libraries")
for library in $libraries "${libc%/*}"/lib{nss_dns,nss_files,resolv}.so.2; do
    [[ ! -e $library ]] || put 755 "$library" "$library"
done

for authorities in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/ca-bundle.pem ""; do
    [[ ! -s $authorities ]] || break
done
if [[ -z $authorities ]]; then
    echo "This machine has no certificate authorities, which HTTPS receivers need. Install ca-certificates." >&2
    exit 1
fi
put 644 "$authorities" etc/ssl/certs/ca-certificates.crt
echo 'quorate:x:7400:7400::/var/lib/quorate:/sbin/nologin' >"$root/etc/passwd"
echo 'quorate:x:7400:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"

put 644 deploy/debian/quorate.yaml etc/quorate/quorate.yaml
for example in $(scripts/standard-examples.sh); do
    put 644 "$example" "usr/share/doc/quorate/examples/${example#deploy/}"
done
put 644 LICENSE usr/share/doc/quorate/copyright
[[ -z ${QUORATE_LICENCES:-} ]] || put 644 "$QUORATE_LICENCES" usr/share/doc/quorate/licences.txt
for package in libc6 libgcc-s1 libstdc++6 ca-certificates; do
    [[ ! -e /usr/share/doc/$package/copyright ]] || put 644 "/usr/share/doc/$package/copyright" "usr/share/doc/$package/copyright"
done

version=$("$binary" --version | cut -d' ' -f2)
"$@" build --quiet --file deploy/image/Containerfile --tag "$name:$version" --tag "$name:latest" \
    --label org.opencontainers.image.title=Quorate --label "org.opencontainers.image.version=$version" \
    --label org.opencontainers.image.licenses=Apache-2.0 "$context" >&2
echo "$name:$version"
