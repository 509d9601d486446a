#!/usr/bin/env bash
# Makes the files of a release from a binary that is built already, and lists them:
#
#   scripts/dist.sh BINARY DIRECTORY
#
# They are a tarball, a Debian package, a container image as an OCI archive, the Helm chart, a list of components, and
# SHA256SUMS. Nothing appears in DIRECTORY unless all were made.
set -euo pipefail

if [[ $# -ne 2 || ! -x "$1" ]]; then
    echo "usage: scripts/dist.sh BINARY DIRECTORY" >&2
    exit 2
fi
binary=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=$("$binary" --version | cut -d' ' -f2)
if ! grep -qx "appVersion: \"$version\"" deploy/helm/quorate/Chart.yaml; then
    echo "$binary is version $version, but the appVersion in deploy/helm/quorate/Chart.yaml is another." >&2
    exit 1
fi
name="quorate-$version-linux-$(dpkg --print-architecture)"
umask 022
scratch=$(mktemp -d)
trap 'rm -rf -- "$scratch"' EXIT
files=$scratch/files
tree=$scratch/$name
mkdir -p "$files" "$tree"

archive() { # archive FILE PARENT FOLDER
    tar --create --sort=name --owner=0 --group=0 --numeric-owner --directory "$2" "$3" | gzip --no-name >"$files/$1"
}

scripts/components.sh "$tree/components.txt" "$tree/licences.txt"
cp "$tree/components.txt" "$files/$name.components.txt"
export QUORATE_LICENCES=$tree/licences.txt

install -m 755 "$binary" "$tree/quorate"
scripts/manual.sh "$tree"
archive "$name.tar.gz" "$scratch" "$name"

scripts/package.sh "$binary" "$files" >/dev/null

buildah=(buildah --root "$scratch/images" --runroot "$scratch/run" --storage-driver vfs)
image=$(scripts/image.sh "$binary" localhost/quorate "${buildah[@]}")
"${buildah[@]}" push --quiet --compression-format gzip --compression-level 9 "$image" "oci-archive:$files/$name.oci.tar:$image"

archive "quorate-$version.tgz" deploy/helm quorate

(cd "$files" && sha256sum -- * >"$scratch/SHA256SUMS")
mv "$scratch/SHA256SUMS" "$files"
for file in "$files"/*; do
    mv "$file" "$out"
    printf '%s\t%s bytes\n' "$out/${file##*/}" "$(stat -c %s "$out/${file##*/}")"
done
