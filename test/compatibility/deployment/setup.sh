#!/bin/bash
# setup.sh DIR: installs Next.js and webpack into a directory outside the repository. The tests expect it to be
# $LOGLOOM_TEST_TOOLS/deployment.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
source "$from/../../support/install-once.sh"

pins=(next@16.5.3 react@19.3.1 react-dom@19.3.1 webpack@5.114.5 typescript@7.1.2 @types/node@26.6.12 @types/react@19.3.4)
# Turbopack takes the directory with the lockfile as the root of the projects below it.
once web "${pins[*]}" npm install --save-exact --ignore-scripts --no-audit --loglevel=error --prefix web "${pins[@]}"
