// A real sequencer whose replicas are a model of a link and a disk. The caller uses fake timers.

import { onTestFinished } from 'vitest'
import { AdaptiveTimeouts } from '../../../loglets/adaptive-timeouts.ts'
import { entryBytes } from '../../../loglets/entry-size.ts'
import type { LinkListener, ReplicaLink } from '../../../loglets/native/replica-link.ts'
import { Sequencer } from '../../../loglets/native/sequencer.ts'
import type { StoreMessage } from '../../../loglets/native/stream-messages.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { LocalNet } from './local-net.ts'

/** A test may change it at any time. */
export interface Path {
  bytesPerMs: number
  roundTripMs?: number
  /** The duration of a group commit. */
  syncMs?: number
  /** How many of the first messages get no ack. */
  lost?: number
}

export class ModeledReplica {
  readonly path: Path
  /** The number of entries in each message. */
  readonly sizes: number[] = []
  /** The ends of the entries that were sent to it, and that it has acked. */
  sent = 0
  stored = 0
  private idleAt = 0
  private ackAt = 0
  private sync = { from: -Infinity, to: 0 }

  constructor(path: Path) {
    this.path = path
  }

  open(listener: LinkListener): ReplicaLink {
    let isOpen = true
    return {
      store: message => this.transmit(message, () => isOpen && listener.onStored(this.stored)),
      close: () => {
        isOpen = false
      },
    }
  }

  private transmit({ at, entries }: StoreMessage, ack: () => void): void {
    const { bytesPerMs, roundTripMs = 0, lost = 0, syncMs = 0 } = this.path
    if (entries.length === 0 || this.sizes.push(entries.length) <= lost) return
    const now = performance.now()
    this.sent = at + entries.length
    this.idleAt = Math.max(this.idleAt, now) + entryBytes(entries.flat()) / bytesPerMs
    if (this.idleAt > this.sync.from) {
      const from = Math.max(this.idleAt, this.sync.to)
      this.sync = { from, to: from + syncMs }
    }
    this.ackAt = Math.max(this.ackAt, Math.ceil(this.sync.to + roundTripMs))
    setTimeout(() => {
      this.stored = at + entries.length
      ack()
    }, this.ackAt - now)
  }
}

export function sequencerOf(replicas: readonly ModeledReplica[]): Sequencer {
  const sequencer = new Sequencer({
    id: '000000-abcdef',
    placement: {
      sequencer: { node: 'n1', incarnation: 'a' },
      servers: replicas.map((_, i) => ({ node: 'n1', store: String(i) })),
      stripeUnit: 1,
    },
    net: new LocalNet().endpoint('n1'),
    clock: nodeClock,
    timeouts: new AdaptiveTimeouts(nodeClock),
    localServer: {
      sentEntries: undefined,
      findReplica: () => undefined,
      openLink: ({ store }, listener) => (replicas[Number(store)] as ModeledReplica).open(listener),
    },
    active: new Set(),
    create: async () => {},
  })
  onTestFinished(() => sequencer.close())
  return sequencer
}
