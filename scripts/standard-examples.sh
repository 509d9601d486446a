#!/usr/bin/env bash
# Lists the standard rules and dashboards, which the Debian package and the image both install as examples.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
printf '%s\n' deploy/rules/*.yml deploy/dashboards/*.json | grep -v 'tests\.yml$'
