#!/usr/bin/env bash
# Installs what is missing to build, test or benchmark Quorate, and nothing else:
#
#   scripts/setup.sh [build|example|image|cluster|test|bench]
#
# The default is test. All include build, and bench includes test. The mode cluster is for test-cluster.sh and its images.
#
# Says nothing and takes no time when nothing is missing. On Debian and its derivatives it installs with apt-get,
# as root or through sudo; elsewhere it names what is missing and fails. Starts no service, not even those
# of the packages it installs, neither now nor at the next boot.
set -euo pipefail

PATH="$PATH:${CARGO_HOME:-$HOME/.cargo}/bin"
need="${1:-test}"
case "$need" in
    build | example | image | cluster | test | bench) ;;
    *)
        echo "usage: scripts/setup.sh [build|example|image|cluster|test|bench]" >&2
        exit 2
        ;;
esac

missing=() # the names for messages
packages=() # what Debian calls it

want() { # want COMMAND PACKAGE: the command, or else the package
    command -v "$1" >/dev/null && return
    missing+=("$1")
    packages+=("$2")
}

want_library() { # want_library FILE PACKAGE: only Debian and its derivatives split their packages so
    [[ ! -e /etc/debian_version ]] || compgen -G "/usr/lib/*/$1" >/dev/null || want "$1" "$2"
}

# RocksDB's bindings are generated from its headers. That requires libclang and the compiler's own headers, such as
# stddef.h. If LIBCLANG_PATH is set, both are assumed to be present.
have_libclang() {
    [[ -n "${LIBCLANG_PATH:-}" ]] && return
    compgen -G '/usr/lib/llvm-*/lib/libclang*.so*' >/dev/null ||
        compgen -G '/usr/lib*/libclang*.so*' >/dev/null ||
        compgen -G '/usr/lib/*-linux-gnu/libclang*.so*' >/dev/null ||
        return
    compgen -G '/usr/lib/llvm-*/lib/clang/*/include/stddef.h' >/dev/null ||
        compgen -G '/usr/lib*/clang/*/include/stddef.h' >/dev/null
}

# Cargo needs CA certificates to verify the certificate of crates.io.
have_certificates() {
    [[ -n "${SSL_CERT_FILE:-}${CARGO_HTTP_CAINFO:-}" || -s /etc/ssl/certs/ca-certificates.crt ]] ||
        [[ -s /etc/pki/tls/certs/ca-bundle.crt || -s /etc/ssl/ca-bundle.pem || -s /etc/ssl/cert.pem ]]
}

# Checks the version of Rust. This script doesn't install Rust, because the packages of distributions are mostly too
# old.
check_rust() {
    local wanted have
    wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    if ! command -v cargo >/dev/null || ! have=$(rustc --version 2>/dev/null); then
        echo "Rust $wanted or newer is missing. Install it from https://rustup.rs, then run this again." >&2
        exit 1
    fi
    have=$(cut -d' ' -f2 <<<"$have")
    if [[ "$(printf '%s\n' "$wanted" "${have%%-*}" | sort -V | head -n1)" != "$wanted" ]]; then
        echo "Rust $wanted or newer is needed, but rustc is $have. Run 'rustup update stable'." >&2
        exit 1
    fi
}

as_root() {
    if [[ $EUID -eq 0 ]]; then
        "$@"
    else
        sudo --non-interactive -- "$@"
    fi
}

give_up() {
    echo "Missing: ${missing[*]}. On Debian: apt-get install ${packages[*]}" >&2
    [[ $# -eq 0 ]] || echo "$1" >&2
    exit 1
}

# dpkg runs this file to ask whether a package may start its service, and the exit status 101 means no. If the file
# already exists, as it often does in containers, it is left unchanged.
readonly policy=/usr/sbin/policy-rc.d
forbid_services() {
    [[ -e $policy ]] && return
    trap 'as_root rm -f "$policy"' EXIT
    printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
    as_root chmod 755 "$policy"
}

# Does what `systemctl disable` does, but also works without systemctl.
keep_from_starting() {
    local name
    for name; do as_root rm -f /etc/systemd/system/*.target.wants/"$name".{service,socket,timer}; done
}

install_packages() {
    command -v apt-get >/dev/null || give_up
    if [[ $EUID -ne 0 ]]; then
        command -v sudo >/dev/null || give_up "Or run this as root."
        echo "Installing ${packages[*]} takes root's rights." >&2
        if [[ -t 0 ]]; then sudo --validate; fi || give_up
    fi
    echo "Installing ${packages[*]}" >&2
    forbid_services
    local log apt=(env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300)
    log=$(mktemp)
    # After an installation was killed, apt refuses to run until dpkg has finished that installation. A person can read
    # the error and decide what to do. In CI, the script runs dpkg itself.
    if [[ -n "${CI:-}" ]]; then
        as_root env DEBIAN_FRONTEND=noninteractive dpkg --configure -a >>"$log" 2>&1 ||
            echo "dpkg can't finish an interrupted installation; trying without." >&2
    fi
    as_root "${apt[@]}" update >>"$log" 2>&1 ||
        echo "Can't refresh the package lists; trying with the old ones." >&2
    if ! as_root "${apt[@]}" install -y --no-install-recommends "${packages[@]}" >>"$log" 2>&1; then
        cat "$log" >&2
        rm -f "$log"
        give_up
    fi
    rm -f "$log"
    local package
    for package in "${packages[@]}"; do
        case "$package" in
            prometheus | prometheus-alertmanager | prometheus-node-exporter | victoria-metrics | zabbix-agent | carbon-c-relay | containerd) keep_from_starting "$package" ;;
            collectd-core) keep_from_starting collectd ;;
            podman) keep_from_starting podman podman-auto-update podman-restart ;;
        esac
    done
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The Makefile's targets call this script before they write to the target directory.
[[ -z "${CARGO_TARGET_DIR:-}" ]] || scripts/claim-target.sh
check_rust
want make make
want setpriv util-linux
want cc gcc
want c++ g++
have_libclang || {
    missing+=(libclang)
    packages+=(libclang-dev)
}
have_certificates || {
    missing+=("certificate authorities")
    packages+=(ca-certificates)
}
if [[ $need == image ]]; then
    want buildah buildah
    want podman podman
    want runc runc
fi
if [[ $need == cluster ]]; then
    want buildah buildah
    want runc runc
    want containerd containerd
    want /usr/lib/cni/ptp containernetworking-plugins
    want /usr/sbin/iptables iptables
    want busybox busybox-static
    want ip iproute2
    want openssl openssl
    want nsenter util-linux
fi
if [[ $need == example || $need == test || $need == bench ]]; then
    # examples/shop and the clients in some tests need packages from PyPI.
    want python3 python3
    want pip3 python3-pip
    # curl turns the shop's faults on and off, and the runbooks use it to call the admin API.
    want curl curl
fi
if [[ $need == test || $need == bench ]]; then
    want prometheus prometheus
    want prometheus-node-exporter prometheus-node-exporter
    # Tests call our Alertmanager API with amtool.
    want amtool prometheus-alertmanager
    # These are agents that push metrics. The package of collectd only suggests the libraries that its plugin write_http
    # needs, so they are listed here. From Debian 13 on, zabbix_sender has a package of its own.
    want /usr/sbin/collectd collectd-core
    want_library libyajl.so.2 libyajl2
    want_library libcurl-gnutls.so.4 libcurl3-gnutls
    want carbon-c-relay carbon-c-relay
    want /usr/sbin/zabbix_agentd zabbix-agent
    grep -qs '^12' /etc/debian_version || want zabbix_sender zabbix-sender
    # Tests send notifications to a real mail server.
    /usr/bin/python3 -c 'import aiosmtpd' 2>/dev/null || {
        missing+=(aiosmtpd)
        packages+=(python3-aiosmtpd)
    }
    # examples/python/plot.py needs these modules. The check doesn't import them, because that would take a second.
    for module in grpc:grpcio google.protobuf:protobuf pandas:pandas matplotlib:matplotlib; do
        /usr/bin/python3 -c "import importlib.util as u; assert u.find_spec('${module%:*}')" 2>/dev/null || {
            missing+=("${module#*:}")
            packages+=("python3-${module#*:}")
        }
    done
    want protoc protobuf-compiler
    # Tests use libfaketime to skew the clocks of nodes that don't run in a namespace of their own.
    want_library faketime/libfaketimeMT.so.1 libfaketime
    # The web UI is tested in a browser.
    want chromium-headless-shell chromium-headless-shell
    # Debian's Node.js is too old for the tests. scripts/node.sh uses Debian's npm to install a newer Node.js.
    want node nodejs
    want npm npm
    want chromium chromium
    want /usr/sbin/nginx nginx-light
    # systemd-analyze checks the systemd unit in deploy/.
    want systemd-analyze systemd
    # Tests verify our signatures with openssl.
    want openssl openssl
    # Tests need these tools to run nodes in network namespaces with disks of their own. See
    # jepsen-like-tests/src/testbed.
    want ip iproute2
    want nft nftables
    want mkfs.ext4 e2fsprogs
    want losetup mount
    want nsenter util-linux
fi
if [[ $need == bench ]]; then
    want victoria-metrics victoria-metrics
fi
[[ ${#packages[@]} -eq 0 ]] || install_packages
if [[ $need == test || $need == bench ]]; then scripts/node.sh; fi
