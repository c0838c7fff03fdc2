// Keeps a standalone broker's open `file` segment on the right log directories: it reconfigures the log when one of
// them is no longer online, or when its stripes could use more of them. It warns if the spec has too few stripes.
//
// It cannot loop, because a new placement has neither problem until the state of a directory changes.

import type { Segment } from '../../loglets/chain.ts'
import { dirIdsOf, type LogDirs } from '../../loglets/file/log-dirs.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { sleepUntilTick } from '../../loglets/ports/ticks.ts'
import { stripesMax } from '../../loglets/spec.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

export interface LogDirMonitorOptions {
  readonly log: VirtualLog
  readonly dirs: LogDirs
  readonly clock: Clock
  readonly logger: BrokerLogger
}

const checkBackoff = { baseMs: 500, maxMs: 60_000 }

/** Runs until the signal is aborted. Never rejects. */
export async function monitorLogDirs(
  options: LogDirMonitorOptions,
  signal: AbortSignal,
): Promise<void> {
  const { log, clock, logger } = options
  let reported: string | undefined
  for (let failures = 0; !signal.aborted; ) {
    const open = log.chain.segments.at(-1) as Segment
    const unused = describeUnused(options, open)
    if (unused !== undefined && unused !== reported)
      logger.warn(
        { hint: 'to use all of them, run `logloom log switch striped:auto:file`' },
        unused,
      )
    reported = unused
    const reason = misplacement(options, open)
    try {
      if (reason !== undefined) {
        await log.reconfigure(open.index, open.spec, `placement: ${reason}`, { isRecovery: true })
      }
      failures = 0
    } catch (error) {
      failures++
      const fields = { reason, error: (error as Error).message }
      if (!signal.aborted) logger.warn(fields, 'the log could not move to other log directories')
    }
    await sleepUntilTick(clock, backoffMs(checkBackoff, failures), signal)
  }
}

/** A log keeps its spec when directories are added, and earlier releases created it with two stripes. */
function describeUnused({ dirs, log }: LogDirMonitorOptions, open: Segment): string | undefined {
  if (dirs.all.length === 1 || dirIdsOf(open).length === 0) return undefined
  const [leaves, usable] = [log.registry.leaves(open.spec), dirs.usable().length]
  if (leaves >= Math.min(usable, stripesMax)) return undefined
  return `${open.spec} writes to only ${leaves} of ${usable} log directories at a time`
}

function misplacement({ dirs, log }: LogDirMonitorOptions, open: Segment): string | undefined {
  if (dirs.all.length === 1) return undefined
  const current = dirIdsOf(open)
  const usable = dirs.usable()
  if (current.length === 0 || usable.length === 0) return undefined
  const unusable = dirs.all.find(({ id, state }) => current.includes(id) && state !== 'online')
  if (unusable !== undefined) return `the log directory ${unusable.path} is ${unusable.state}`
  const possible = Math.min(usable.length, log.registry.leaves(open.spec))
  return possible > current.length ? `the log can use ${possible} log directories` : undefined
}
