#!/bin/bash
# setup.sh DIR: installs the packages of the manual's Python, Java, Debezium and NestJS samples into a directory
# outside the repository, for LOGLOOM_TEST_DOCS=DIR. Needs python3 with venv, and mvn.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
source "$from/../support/install-once.sh"
install_python "$from/requirements.txt"
install_jars lib "$from/pom.xml"
install_jars debezium "$from/debezium/pom.xml"

pins=(@nestjs/{common,core,microservices,platform-express}@12.9.0 kafkajs@2.2.4 reflect-metadata@0.2.2 rxjs@7.8.2 @types/node@26.6.12)
once nest "${pins[*]}" npm install --save-exact --ignore-scripts --no-audit --loglevel=error --prefix nest "${pins[@]}"
