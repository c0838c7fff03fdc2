// Finds the programs that test/support/backends/install.sh has installed.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NotRunError } from '../scenario.ts'

/** The path of the program. @throws {NotRunError} if it is not installed */
export function installedProgram(name: 'etcd' | 'MinIO'): string {
  const { LOGLOOM_TEST_ENGINES = '' } = process.env
  const program = join(LOGLOOM_TEST_ENGINES, 'bin', name.toLowerCase())
  if (LOGLOOM_TEST_ENGINES !== '' && existsSync(program)) return program
  throw new NotRunError(
    `${name} is not installed: run \`test/support/backends/install.sh DIR\` and set \`LOGLOOM_TEST_ENGINES=DIR\``,
  )
}
