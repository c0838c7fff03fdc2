// `logloom log takeover --data DIR`: lets a restored copy of a data directory replace the original.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { LogloomError } from '../../../wire/errors.ts'
import { examples, type GlobalOptions, globalsOf } from '../base/options.ts'
import { writeJson, writeText } from '../base/output.ts'

export function addTakeoverCommand(log: Command): void {
  log
    .command('takeover')
    .description("let a restored data directory take over the original's storage backend")
    .requiredOption('--data <dir>', 'the restored directory; its broker must be stopped')
    .addHelpText('after', examples('logloom log takeover --data /restored/logloom'))
    .action((o: { readonly data: string }, command: Command) =>
      takeOver(o.data, globalsOf(command)),
    )
}

async function takeOver(data: string, { format }: GlobalOptions): Promise<void> {
  if (!existsSync(join(data, 'VERSION'))) {
    const hint = 'use the directory that was passed to `logloom start --data`'
    throw new LogloomError('INVALID_REQUEST', `${data} contains no log`, {}, { hint })
  }
  const { openDataDirectory } = await import('../../core/host/data-directory.ts')
  const directory = await openDataDirectory(data)
  const { path } = directory
  try {
    directory.origin.claim(true)
  } finally {
    directory.release()
  }
  if (format === 'json') return writeJson({ data: path, takeover: 'pending' })
  return writeText(`${path} will take over and fence the previous owner on its next start\n`)
}
