// Stops a node whose history differs from its cluster's (docs/design/membership.md).
//
//   state/diverged   the error's message and hint, a line each
//
// The file keeps a node stopped that could find a quorum again: it runs a second log, or its state includes entries
// that the log has lost. After a restart, it would otherwise serve until it noticed that again.

import { makeDir, readFile, replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'

export interface DivergenceOptions {
  readonly disk: Disk
  readonly logger: BrokerLogger
  readonly onFatal: (error: Error) => void
}

const dir = 'state'
const fileName = 'diverged'
export const divergedFile = `${dir}/${fileName}`

export class Divergence {
  private readonly options: DivergenceOptions
  private readonly controller = new AbortController()

  constructor(options: DivergenceOptions) {
    this.options = options
  }

  /** Its reason is a LOG_DIVERGED or DATA_DIR_FOREIGN error. */
  get signal(): AbortSignal {
    return this.controller.signal
  }

  /** @throws the reason of {@link signal} */
  check(): void {
    this.signal.throwIfAborted()
  }

  /** Aborts the signal at once, and reports the error after recording it and `notify`. Never rejects. */
  async stop(
    error: LogloomError,
    isRecorded: boolean,
    notify?: () => Promise<void>,
  ): Promise<void> {
    const { disk, logger, onFatal } = this.options
    if (this.signal.aborted) return
    this.controller.abort(error)
    try {
      if (isRecorded) {
        await makeDir(disk, dir)
        const text = `${error.message}\n${error.hint}\n`
        await replaceFile(disk, dir, fileName, [new TextEncoder().encode(text)])
      }
      await notify?.()
    } catch (cause) {
      logger.warn({ error: (cause as Error).message }, 'cannot record that this node has diverged')
    }
    onFatal(error)
  }
}

/** @throws LOG_DIVERGED */
export async function rejectDiverged(disk: Disk): Promise<void> {
  const bytes = await readFile(disk, divergedFile)
  if (bytes === undefined) return
  const [message = '', hint = ''] = new TextDecoder().decode(bytes).split('\n')
  throw new LogloomError('LOG_DIVERGED', message, {}, hint === '' ? {} : { hint })
}
