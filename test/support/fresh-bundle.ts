// Tests that start the CLI or import `logloom` run the bundle, which `tsc -b` alone does not update.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { rootDirectory } from '../repo/sources.ts'

/** Vitest's global setup: bundles the compiled modules if they have changed. */
export function setup(): void {
  execFileSync(process.execPath, [join(rootDirectory, 'scripts/bundle.mjs')])
}
