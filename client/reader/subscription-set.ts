// One subscription with one credit window for the partitions of a reader or consumer (protocol.md 6.4). Partitions
// that join or leave together share a request.
//
// Partitions that cannot be read, for example because they are paused, would fill the window and block the others. Once
// they hold a quarter of it, they are suspended: they leave the set, and together keep at most half of the largest
// window. What they drop is read again later.

import { type Frame, LogloomError, supportedCodecs, type WireError } from '../../wire/index.ts'
import { asLogloomError } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { checkMessageSize, costOf, type PushCost } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import type { WindowBounds } from './adaptive-window.ts'
import type { ReadFilter, ReadSettings } from './read-options.ts'
import { ReceiveWindow } from './receive-window.ts'

/** A partition, as seen by its set. */
export interface SetMember {
  /** For error messages. */
  readonly label: string
  readonly queuedBytes: number
  readonly isSuspended: boolean
  /** True if it cannot be read now. */
  readonly isBlocked: boolean
  /** When its queue last became non-empty, in ms. */
  readonly queuedSinceMs: number
  /** True if the broker had more records at its last delivery. */
  readonly isBehind: boolean
  /** True while it has its own subscription and window. Its queue then does not count toward the set's. */
  readonly isSeparate: boolean
  /** Moves to its own subscription until the application keeps up with it. */
  separate(window: WindowBounds): void
  /** Copies its queued batches. Views would retain whole messages, which are mostly about other partitions. */
  detach(): void
  /** Leaves the set, and drops the end of its queue down to `keepBytes`. */
  suspend(keepBytes: number): void
  /** Gets a start position, a partition count or items. @throws BAD_FRAME */
  receive(delivery: Frame, cost: PushCost): void
  /** Its slot is gone. */
  onError(link: Link, error: LogloomError): void
}

interface Slot {
  readonly member: SetMember
  /** The value of `#grants` when it last overdrew the credit. */
  overdrawnAt: number
}

/** How often queued bytes are checked for blocked partitions. */
const checkMs = 100
/** The first window. A larger one would delay all partitions on a slow link, since one of them can fill it. */
const firstWindowBytes = 128 << 10
/** Keeps a request below the broker's limits on elements and bytes per frame. */
const rowsPerRequest = 1000
const rowBytesMax = 400

export class SubscriptionSet {
  readonly window: ReceiveWindow
  /** The members of a set with a filter MUST NOT subscribe on their own. */
  readonly filter: ReadFilter | undefined
  /** Called periodically and after each push, while at least half of the window is queued. */
  onBacklog: ((members: ReadonlySet<SetMember>, share: WindowBounds) => void) | undefined
  readonly #connection: Connection
  readonly #boundsOf: (members: number) => WindowBounds
  readonly #asOf: number | undefined
  /** All members, with or without a slot. */
  readonly #members = new Set<SetMember>()
  /** The members that are subscribed on `#link`. Numbers are not reused, so late deliveries find no slot. */
  readonly #slots = new Map<number, Slot>()
  /** The window does not shrink when members leave, because the suspended ones could then fill it. */
  #membersMax = 0
  #nextSlot = 0
  #joining: (Frame & { readonly slot: number })[] = []
  #leaving: number[] = []
  #link: Link | undefined
  #sub: number | undefined
  #isCreating = false
  #isSendScheduled = false
  #grants = 0
  #cancelCheck: (() => void) | undefined

  /** `boundsOf` gives each member's share of the window. */
  constructor(
    connection: Connection,
    boundsOf: (members: number) => WindowBounds,
    { asOf, filter }: Partial<ReadSettings> = {},
  ) {
    this.filter = filter
    this.#connection = connection
    this.#boundsOf = boundsOf
    this.#asOf = asOf
    this.window = new ReceiveWindow(boundsOf(1), connection.clock)
  }

  add(member: SetMember): void {
    this.#membersMax = Math.max(this.#membersMax, this.#members.add(member).size)
  }

  /** The member MUST have left, and dropped its queue. */
  delete(member: SetMember): void {
    this.#members.delete(member)
    this.#scheduleSend()
  }

  /** Subscribes a member with the fields of a row of `subscribeMany`. @returns its slot */
  join(link: Link, member: SetMember, fields: Frame): number {
    if (link !== this.#link) this.#reset(link)
    const slot = this.#nextSlot++
    this.#slots.set(slot, { member, overdrawnAt: -1 })
    this.#joining.push({ slot, ...fields })
    this.#scheduleSend()
    return slot
  }

  leave(slot: number): void {
    if (!this.#slots.delete(slot)) return
    this.#leaving.push(slot)
    this.#scheduleSend()
  }

  /** Call this when a member's queue has shrunk. */
  onTaken(): void {
    if (this.window.activeBytes === 0) this.window.size.emptied()
    this.#returnCredit()
  }

  /** Call this when there is nothing to read. Otherwise blocked members are found only by the periodic check. */
  suspendBlocked(): void {
    const { activeBytes, bytes, size } = this.window
    if (this.#sub === undefined || activeBytes * 4 <= bytes) return
    const blocked = [...this.#members].filter(
      member => !member.isSeparate && (member.isSuspended || member.isBlocked),
    )
    const blockedBytes = blocked.reduce((sum, member) => sum + member.queuedBytes, 0)
    const isNeeded = (blockedBytes - this.window.suspendedBytes) * 4 > bytes
    // If all are blocked, none is waiting for the window.
    if (!isNeeded || [...this.#members].every(member => member.isBlocked)) return
    const budget = size.bounds.bytesMax / 2
    const holders = blocked.filter(member => member.queuedBytes > 0).length
    for (const member of blocked) member.suspend(blockedBytes <= budget ? budget : budget / holders)
    this.#returnCredit()
  }

  #returnCredit(): void {
    if (this.#link === undefined || this.#sub === undefined) return
    if (this.window.returnCredit(this.#link, this.#sub)) this.#grants++
  }

  #reset(link: Link | undefined): void {
    this.#link = link
    this.#sub = undefined
    this.#isCreating = false
    this.#slots.clear()
    this.#joining = []
    this.#leaving = []
  }

  #scheduleSend(): void {
    if (this.#isSendScheduled) return
    this.#isSendScheduled = true
    queueMicrotask(() => {
      this.#isSendScheduled = false
      this.#send()
    })
  }

  #send(): void {
    const [link, sub] = [this.#link, this.#sub]
    if (this.#members.size === 0) {
      this.#cancelCheck?.()
      this.#cancelCheck = undefined
    }
    if (link === undefined || this.#isCreating) return
    // An empty set would still count toward the broker's `subscriptionsMax`.
    if (this.#slots.size === 0) {
      if (sub !== undefined && link === this.#connection.link) link.unsubscribe(sub)
      this.#reset(undefined)
      return
    }
    this.window.size.resize(this.#bounds)
    const size = Math.min(rowsPerRequest, Math.ceil(link.limits.frameBytesMax / rowBytesMax / 2))
    if (sub === undefined) this.#leaving = []
    else while (this.#leaving.length > 0) link.removeSlots(sub, this.#leaving.splice(0, size))
    this.#joining = this.#joining.filter(({ slot }) => this.#slots.has(slot))
    while (this.#joining.length > 0 && !this.#isCreating)
      void this.#request(link, this.#joining.splice(0, size))
    this.#returnCredit()
    this.#scheduleCheck()
  }

  get #bounds(): WindowBounds {
    const count = this.#membersMax
    const { bytesMin, bytesMax } = this.#boundsOf(count)
    return { bytesMin: Math.max(bytesMin, firstWindowBytes), bytesMax: bytesMax * count }
  }

  /** Adds partitions to the subscription, or creates it. Never rejects. */
  async #request(link: Link, partitions: readonly { readonly slot: number }[]): Promise<void> {
    const options = { timeoutMs: this.#connection.requestTimeoutMs }
    const fields: Frame = { partitions, codecs: [...supportedCodecs] }
    if (this.filter) fields['filter'] = this.filter
    const isFirst = this.#sub === undefined
    try {
      if (isFirst) {
        this.#isCreating = true
        fields['credit'] = this.window.begin(link)
        if (this.#asOf !== undefined) fields['asOf'] = this.#asOf
        const sink = (frame: Frame, bytes: number): void => this.#onPush(link, frame, bytes)
        const sub = await link.open('subscribeMany', fields, sink, options)
        if (link === this.#link) this.#sub = sub
      } else await link.channel.request('subscribeMany', { sub: this.#sub, ...fields }, options)
    } catch (error) {
      for (const { slot } of partitions) {
        const member = this.#slots.get(slot)?.member
        // After a timeout, the request may still take effect.
        this.leave(slot)
        member?.onError(link, asLogloomError(error))
      }
    }
    if (!isFirst || link !== this.#link) return
    this.#isCreating = false
    this.#send()
  }

  /** @throws BAD_FRAME if it exceeds the credit granted */
  #onPush(link: Link, frame: Frame, messageBytes: number): void {
    if (link !== this.#link || frame['op'] !== 'deliverMany') return
    const deliveries = frame['deliveries'] as readonly Frame[]
    const costs = deliveries.map(costOf)
    checkMessageSize(costs, messageBytes)
    const { credit } = this.window
    deliveries.forEach((delivery, i) => {
      const cost = costs[i] as PushCost
      const slot = this.#slots.get(delivery['slot'] as number)
      // Reads run concurrently, so each partition may overdraw the credit once.
      if (slot !== undefined && cost.bytes > 0 && credit.bytes <= 0) {
        if (slot.overdrawnAt === this.#grants) credit.spend(cost, slot.member.label)
        slot.overdrawnAt = this.#grants
      }
      credit.add(-cost.bytes)
      if (delivery['error'] === undefined) slot?.member.receive(delivery, cost)
      else {
        this.#slots.delete(delivery['slot'] as number)
        slot?.member.onError(link, LogloomError.fromWire(delivery['error'] as WireError))
      }
    })
    this.#reportBacklog()
    this.#returnCredit()
    this.#scheduleCheck()
  }

  #reportBacklog(): void {
    if (this.#sub === undefined || this.window.activeBytes * 2 < this.window.bytes) return
    this.onBacklog?.(this.#members, this.#boundsOf(this.#members.size))
  }

  #scheduleCheck(): void {
    const { clock, closedBy } = this.#connection
    if (this.#cancelCheck || closedBy || this.window.activeBytes === 0) return
    this.#cancelCheck = clock.schedule(checkMs, () => {
      this.#cancelCheck = undefined
      if (this.window.activeBytes === 0) return
      this.suspendBlocked()
      this.#reportBacklog()
      for (const member of this.#members)
        if (member.queuedBytes > 0 && member.isBlocked) member.detach()
      // A slow application takes long for half a window. Until then, no other partition would get a record.
      const [link, sub] = [this.#link, this.#sub]
      if (link && sub !== undefined && this.window.returnAll(link, sub)) this.#grants++
      this.#scheduleCheck()
    })
  }
}
