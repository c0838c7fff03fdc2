#!/bin/bash
# setup.sh DIR: installs the packages of the manual's Python and Java samples into a directory outside the repository,
# for LOGLOOM_TEST_DOCS=DIR. Needs python3 with venv, and mvn.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
source "$from/../support/install-once.sh"
install_python "$from/requirements.txt"
install_jars lib "$from/pom.xml"
