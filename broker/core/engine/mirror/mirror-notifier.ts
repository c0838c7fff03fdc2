// Records in a mirror that acks no longer wait for it: steps 2 and 3 of loglets/mirror/primary-chain.ts. Each broker
// retries this until one succeeds, also after a restart, and after the mirror was removed.

import { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import {
  MirrorMissingError,
  MirrorPromotedError,
} from '../../../../loglets/mirror/mirror-metastore.ts'
import { completeNotice, unnotifiedMirrors } from '../../../../loglets/mirror/primary-chain.ts'
import type { MirrorNotice } from '../../../../loglets/mirror-record.ts'
import { abortable, sleepUnless } from '../../../../wire/async/abortable.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import { unnotifiedWarning } from '../../../../wire/text/mirror.ts'
import { LogThrottle } from '../../host/log-throttle.ts'
import { type MirrorContext, mirrorLogOptions } from './mirror-context.ts'
import { requireMirrorOwnership } from './mirror-ownership.ts'

const retryBackoff = { baseMs: 100, maxMs: 10_000 }

export function warnIfUnnotified({ log, logger }: MirrorContext): void {
  for (const spec of unnotifiedMirrors(log.chain)) logger?.warn({ spec }, unnotifiedWarning(spec))
}

export class MirrorNotifier {
  private readonly context: MirrorContext
  private readonly signal: AbortSignal
  private readonly logThrottle: LogThrottle
  /** The deliveries in progress, by `MirrorNotice.version`. */
  private readonly deliveries = new Map<number, Promise<void>>()

  constructor(context: MirrorContext, signal: AbortSignal) {
    this.context = context
    this.signal = signal
    this.logThrottle = new LogThrottle(context.clock)
  }

  /** Starts to deliver the chain's new notices. */
  onChainChanged(): void {
    const { context, deliveries } = this
    for (const { version } of context.log.chain.mirrorNotices ?? []) {
      if (deliveries.has(version)) continue
      const delivery = this.deliverWithRetry(version).finally(() => deliveries.delete(version))
      deliveries.set(version, delivery)
    }
  }

  /** The signal MUST be aborted first. */
  async close(): Promise<void> {
    await Promise.all(this.deliveries.values())
  }

  private findNotice(version: number): MirrorNotice | undefined {
    const { mirror, mirrorNotices } = this.context.log.chain
    if (mirror?.failure === 'promoted') return undefined
    return mirrorNotices?.find(notice => notice.version === version)
  }

  private async deliverWithRetry(version: number): Promise<void> {
    const { context, signal } = this
    for (let failures = 0; !signal.aborted; ) {
      const notice = this.findNotice(version)
      if (notice === undefined) return
      try {
        await abortable(this.deliver(notice), signal)
      } catch (error) {
        const fields = { spec: notice.spec, error: (error as Error).message }
        if (!signal.aborted && this.logThrottle.isDue) {
          context.logger?.warn(fields, 'cannot write to the mirror that acks no longer wait for it')
        }
        await sleepUnless(context.clock, backoffMs(retryBackoff, failures++), signal)
      }
    }
  }

  private async deliver(notice: MirrorNotice): Promise<void> {
    const { log, logger } = this.context
    const { id, spec } = notice
    try {
      if (!(await this.clearMark(notice))) return
      logger?.info({ spec }, 'the mirror has recorded that acks no longer wait for it')
    } catch (error) {
      if (error instanceof MirrorPromotedError) {
        await log.changeMirror(latest =>
          latest?.id === id ? { ...latest, failure: 'promoted' } : latest,
        )
        if (log.chain.mirror?.id === id) return
        logger?.warn({ spec }, 'the mirror was removed, and is now promoted: the two logs diverge')
      } else if (!(error instanceof MirrorMissingError)) {
        throw error
      }
    }
    await log.annotateAndPush(chain => completeNotice(chain, notice))
  }

  private async clearMark(notice: MirrorNotice): Promise<boolean> {
    const { context, signal } = this
    const { log } = context
    // A metastore that has seen the mirror would report its deletion as a rollback.
    const metaStore = context.openMetaStore(notice.spec)
    const mirror = new MirrorLog(mirrorLogOptions(context, notice, metaStore))
    const isPending = async (): Promise<boolean> => {
      requireMirrorOwnership(context, notice.spec, mirror.chain)
      await log.refresh()
      return this.findNotice(notice.version) !== undefined
    }
    try {
      await abortable(mirror.refresh(), signal)
      return await abortable(mirror.setSynchronous(undefined, isPending), signal)
    } finally {
      await mirror.close()
      await metaStore.dispose?.()
    }
  }
}
