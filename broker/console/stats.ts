// Polls the broker once a second for its state and its load history. The broker keeps the history, so it survives a
// reload and covers the whole cluster.

import type {
  Admin,
  BrokerDescription,
  LoadPoint,
  LogDescription,
  SwitchComparison,
} from '../../client/index.ts'
import { LogloomError } from '../../wire/errors.ts'

const pollIntervalMs = 1000
/** The time span of the plots. */
const historyMs = 300_000

export class Stats {
  /** One per second, oldest first. */
  points: readonly LoadPoint[] = []
  /** Oldest first. */
  switches: readonly SwitchComparison[] = []
  /** Why the history is incomplete or unavailable. */
  notices: readonly string[] = []
  broker: BrokerDescription | undefined
  log: LogDescription | undefined
  /** Why the last poll failed. */
  error: unknown
  private readonly admin: Admin
  private readonly listeners = new Set<() => void>()

  constructor(admin: Admin) {
    this.admin = admin
    void this.poll()
  }

  /** Calls `listener` now and after each poll, until `signal` aborts. */
  watch(listener: () => void, signal?: AbortSignal): void {
    this.listeners.add(listener)
    signal?.addEventListener('abort', () => this.listeners.delete(listener))
    listener()
  }

  private async poll(): Promise<void> {
    for (;;) {
      try {
        const { admin } = this
        const [broker, log] = await Promise.all([admin.describeBroker(), admin.describeLog()])
        this.log = log
        // After a restart or a failover, the history is another process's.
        if (broker.serverId !== this.broker?.serverId) this.points = []
        this.broker = broker
        await this.pollHistory(broker)
        this.error = undefined
      } catch (error) {
        this.error = error
      }
      for (const listener of this.listeners) listener()
      await new Promise(resolve => setTimeout(resolve, pollIntervalMs))
    }
  }

  private async pollHistory({ version }: BrokerDescription): Promise<void> {
    const since = this.points.at(-1)?.at ?? 0
    const history = await ifSupported(this.admin.describeLoad({ since }))
    const points = [...this.points, ...(history?.points ?? [])]
    // Use the broker's clock, because the browser's may differ.
    const from = (points.at(-1)?.at ?? 0) - historyMs
    this.points = points.filter(({ at }) => at > from)
    this.switches = history?.switches ?? []
    this.notices = history?.missing.map(
      ({ node, reason }) => `The figures do not include ${node}: ${reason}.`,
    ) ?? [
      `This broker (${version}) keeps no load history. Upgrade it to see graphs and comparisons.`,
    ]
  }
}

/** Resolves with undefined if the broker is too old for the request, as during a rolling upgrade. */
export async function ifSupported<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'UNKNOWN_OP') return undefined
    throw error
  }
}
