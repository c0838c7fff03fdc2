#!/bin/bash
# setup.sh DIR: installs the locked packages of site/ into a directory outside the repository. The tests expect it to be
# $LOGLOOM_TEST_TOOLS/site.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
source "$from/../support/install-once.sh"

manifest=("$from"/../../site/{package.json,package-lock.json,.npmrc})
install_packages() {
  mkdir packages
  cp "${manifest[@]}" packages
  npm ci --ignore-scripts --loglevel=error --prefix packages
}
once packages "$(cat "${manifest[@]}" | cksum)" install_packages
