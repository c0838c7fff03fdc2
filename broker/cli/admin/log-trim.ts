// `logloom log trim`: deletes the log before a position.

import type { Command } from 'commander'
import { loadWindows, query } from '../../../wire/text/previews/preview.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { withConnection } from '../base/broker-client.ts'
import { warn } from '../base/failure.ts'
import { integer, subcommandFactory } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { type GuardOptions, guard, withGuardFlags } from '../preview/guard.ts'
import { previewLogTrim } from '../preview/log-previews.ts'

interface TrimOptions extends GuardOptions {
  readonly force?: boolean
  readonly cutHistory?: boolean
}

export function addTrimCommand(log: Command): void {
  const command = subcommandFactory(log)(
    'trim',
    'delete the log before a position; fails if that includes live records',
    'trim 40960',
    'trim 40960 --force --cut-history --dry-run',
  )
    .argument('<lsn>', 'first position to keep', integer(0))
    .option('--force', 'delete live records too')
    .option('--cut-history', 'also delete what a chosen history window keeps before the position')
  withGuardFlags(command).action((lsn: number) => trim(lsn, command.optsWithGlobals()))
}

function trim(lsn: number, o: TrimOptions): Promise<void> {
  const { force = false, cutHistory = false } = o
  return withConnection(o.url, async connection => {
    const request = { lsn, force, cutHistory }
    const preview = () => previewLogTrim(connection, request)
    if (!(await guard(connection, o, { question: 'Trim the log?', preview }))) return
    const { trim: start } = await query(connection, 'trimLog', request)
    await writeResult(o.format, { trim: start }, `the log starts at ${start}\n`)
    if (start >= lsn || cutHistory) return
    const { windowMs = 0, isDefault = false } = (await loadWindows(connection)) ?? {}
    if (windowMs === 0 || isDefault) return
    warn(
      `the history window of ${formatDuration(windowMs)} keeps the log from position ${start} instead of ${lsn}: ` +
        'to free that space now and give up its history, add --cut-history',
      o.format,
    )
  })
}
