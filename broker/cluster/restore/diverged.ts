// Stops a node whose history differs from its cluster's (docs/internals/design/membership.md).
//
//   state/diverged   the error's message and hint, a line each; empty if the disk was full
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
const defaultText =
  "this node has stopped, because its history differs from its cluster's\n" +
  'back up its directories; then start it with --join and an empty data directory'

export class Divergence {
  private readonly options: DivergenceOptions
  private readonly controller = new AbortController()
  private recording = Promise.resolve()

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

  /** Resolves once a divergence is recorded, if there is one. A start that it has failed waits for that. */
  get recorded(): Promise<void> {
    return this.recording
  }

  /** Aborts the signal at once, and reports the error after recording it and `notify`. Never rejects. */
  async stop(
    error: LogloomError,
    isRecorded: boolean,
    notify?: () => Promise<void>,
  ): Promise<void> {
    const { disk, logger, onFatal } = this.options
    if (this.signal.aborted) return
    const warn = (cause: Error): void =>
      logger.warn({ error: cause.message }, 'cannot record that this node has diverged')
    const written = isRecorded ? writeDiverged(disk, error).catch(warn) : Promise.resolve()
    this.recording = written.then(notify).catch(warn)
    this.controller.abort(error)
    await this.recording
    onFatal(error)
  }
}

async function writeDiverged(disk: Disk, { message, hint }: LogloomError): Promise<void> {
  await makeDir(disk, dir)
  // An empty file fits on a full disk.
  await replaceFile(disk, dir, fileName, [])
  await replaceFile(disk, dir, fileName, [new TextEncoder().encode(`${message}\n${hint}\n`)])
}

/** @throws LOG_DIVERGED */
export async function rejectDiverged(disk: Disk): Promise<void> {
  const bytes = await readFile(disk, divergedFile)
  if (bytes === undefined) return
  const text = bytes.length > 0 ? new TextDecoder().decode(bytes) : defaultText
  const [message = '', hint = ''] = text.split('\n')
  throw new LogloomError('LOG_DIVERGED', message, {}, hint === '' ? {} : { hint })
}
