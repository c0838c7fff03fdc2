// How the brokers of a cluster find the shipper, and follow its progress.
//
// The maintenance leader cannot be the shipper: with `acks: 'both'`, a failed leader is replaced by applying a command,
// which waits for the shipper.

import { type Message, NetError, RemoteError } from '../../../../loglets/ports/net.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { MirrorOptions } from '../broker-options.ts'
import type { MirrorContext } from './mirror-context.ts'
import type { ShipperReport } from './mirror-progress.ts'

export type PeerStatus = {
  readonly node: string
  readonly isShipping: boolean
  /** Its consecutive failures as the shipper. */
  readonly failures: number
  readonly problem?: string
  readonly report?: ShipperReport
}

/** The storage that a broker's own settings and data directory tie it to. */
export type BrokerStorage = {
  readonly node: string
  readonly tierTo: string
  readonly directoryCopyId?: string | undefined
}

type StatusRequest = {
  readonly id: string
  /** The version of the caller's chain. */
  readonly version: number
  readonly needed: number
  /** The shipper delays its response while this is its report. */
  readonly known?: ShipperReport
  /** The caller has found a problem that the shipper must check now. */
  readonly needsCheck?: boolean
}

const verb = 'mirror.status'
const storageVerb = 'mirror.storage'
const storageTimeoutMs = 10_000
const reportKeys = ['copied', 'tail', 'isSeeding', 'isSynchronous'] as const
const pollMs = 1000
const responseMs = 1000
const announceMs = 5000

export class MirrorPeers {
  private readonly context: MirrorContext
  private readonly cluster: MirrorOptions['cluster']
  private readonly status: () => PeerStatus

  constructor(context: MirrorContext, cluster: MirrorOptions['cluster'], status: () => PeerStatus) {
    this.context = context
    this.cluster = cluster
    this.status = status
  }

  /** Responds to the other brokers. @returns a function that ends that */
  serve(signal: AbortSignal): () => void {
    const respond = (_: string, request: unknown): Promise<Message> =>
      this.respond(request as StatusRequest, signal)
    const net = this.cluster?.net
    const stops = [net?.handle(verb, respond), net?.handle(storageVerb, () => this.describeSelf())]
    return () => {
      for (const stop of stops) stop?.()
    }
  }

  /** Describes the brokers that are up, which first read the latest chain. @throws LOG_UNAVAILABLE */
  describeBrokers(): Promise<readonly BrokerStorage[]> {
    const describe = async (node: string): Promise<BrokerStorage> => {
      try {
        return (await this.cluster?.net.call(
          node,
          storageVerb,
          {},
          { timeoutMs: storageTimeoutMs },
        )) as BrokerStorage
      } catch (cause) {
        if (!(cause instanceof NetError || cause instanceof RemoteError)) throw cause
        const message = `broker ${node} does not report its storage (${cause.message}); nothing was changed`
        const hint = 'retry once all brokers have started'
        throw new LogloomError('LOG_UNAVAILABLE', message, {}, { cause, hint })
      }
    }
    return Promise.all([this.describeSelf(), ...(this.cluster?.others() ?? []).map(describe)])
  }

  /** The brokers that respond, and know this mirror. */
  async askAll(id: string, signal: AbortSignal): Promise<readonly PeerStatus[]> {
    const nodes = this.cluster?.others() ?? []
    const statuses = await Promise.all(nodes.map(node => this.ask(node, id, undefined, signal)))
    return statuses.filter(status => status !== undefined)
  }

  /** A broker may have missed the chain that has the mirror. Each request makes it read a newer one. */
  async announce(id: string, signal: AbortSignal): Promise<void> {
    while (this.cluster !== undefined) {
      await this.context.clock.sleep(announceMs, signal)
      const request = { id, version: this.context.log.chain.version, needed: 0 }
      const options = { timeoutMs: responseMs, signal }
      const { net, others } = this.cluster
      // The next round repeats a request that has failed.
      await Promise.allSettled(others().map(node => net.call(node, verb, request, options)))
    }
  }

  /** With `known`, it waits a while for other progress. Undefined if the broker is down, or has another mirror. */
  async ask(
    node: string,
    id: string,
    known: ShipperReport | undefined,
    signal: AbortSignal,
  ): Promise<PeerStatus | undefined> {
    const { log, progress, schedule } = this.context
    const needsCheck = known !== undefined && schedule.isRequested
    const request = { id, version: log.chain.version, needed: progress.needed, known, needsCheck }
    const timeoutMs = responseMs + (known === undefined ? 0 : pollMs)
    try {
      const response = await this.cluster?.net.call(node, verb, request, { timeoutMs, signal })
      if (needsCheck && response?.isShipping === true) schedule.reset()
      if (Number(response?.version) > log.chain.version) await log.refresh()
      return response?.node === undefined ? undefined : (response as PeerStatus)
    } catch (error) {
      // A broker that is starting or stopping has no handler.
      if (error instanceof NetError || error instanceof RemoteError) return undefined
      throw error
    }
  }

  private async describeSelf(): Promise<BrokerStorage> {
    const { directoryCopyId, log, nodeId, settings } = this.context
    await log.refresh()
    return { node: nodeId, tierTo: settings.tierTo, directoryCopyId }
  }

  private async respond(
    { id, version, needed, known, needsCheck }: StatusRequest,
    signal: AbortSignal,
  ): Promise<Message> {
    const { log, progress, schedule } = this.context
    if (needsCheck === true) schedule.requestCheck()
    if (version > log.chain.version) await log.refresh()
    if (log.chain.mirror?.id === id) progress.need(needed)
    const hasNews = (): boolean => {
      const { isShipping, report } = this.status()
      return !isShipping || reportKeys.some(key => report?.[key] !== known?.[key])
    }
    if (known !== undefined) await progress.waitUpTo(pollMs, hasNews, signal)
    const { chain } = log
    return { ...(chain.mirror?.id === id && this.status()), version: chain.version }
  }
}
