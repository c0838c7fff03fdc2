#!/usr/bin/env node
// The `logloom-win` command. On Windows, package managers run a command with the program that its first line names,
// and that of logloom.cjs names `sh` (docs/internals/design/package.md).

require('./logloom.cjs')
