// Subscriptions of the raw client. They collect their deliveries, and by default grant credit only when none is left.

import { onTestFinished } from 'vitest'
import type { ClientOptions } from 'ws'
import { type Frame, RawClient, type WireError } from './raw-client.ts'
import type { Item } from './read-items.ts'

/** What one partition of a subscription has received. */
export interface Received {
  readonly items: Item[]
  /** The `next` of its last delivery, or -1. */
  next: number
  error?: WireError
}

export interface RawSubscription {
  readonly sub: number
  /** By slot. A single subscription has the slot 0. */
  readonly slots: Map<number, Received>
  /** What the client has granted, minus what it has received. */
  credit: number
  /** At this credit, it is restored to the result of `refill`, if there is one. */
  refillAt: number
  refill?: (() => number) | undefined
}

export function received({ slots }: RawSubscription, slot = 0): Received {
  return slots.getOrInsertComputed(slot, () => ({ items: [], next: -1 }))
}

export class RawSubscriber {
  readonly client: RawClient
  private readonly subscriptions = new Map<number, RawSubscription>()
  private onPush = (): void => {}

  private constructor(client: RawClient) {
    this.client = client
    client.ws.on('message', () => {
      for (const frame of client.pushes.splice(0)) this.receive(frame)
      this.onPush()
    })
  }

  /** The connection is closed when the test finishes. */
  static async connect(
    url: string,
    hello: Frame = {},
    options: ClientOptions = {},
  ): Promise<RawSubscriber> {
    const client = await RawClient.dial(url, options)
    onTestFinished(() => client.ws.terminate())
    await client.call('hello', { protocol: 1, client: 'raw', ...hello })
    return new RawSubscriber(client)
  }

  async subscribe(
    op: 'subscribe' | 'subscribeMany',
    fields: Frame & { readonly credit: number },
    refill?: () => number,
    refillAt = 0,
  ): Promise<RawSubscription> {
    const subscription = this.find(await this.client.call(op, fields))
    subscription.credit += fields.credit
    subscription.refill = refill
    subscription.refillAt = refillAt
    this.refill(subscription)
    return subscription
  }

  grant(subscription: RawSubscription, bytes: number): void {
    subscription.credit += bytes
    this.client.send({ op: 'credit', sub: subscription.sub, bytes })
  }

  /** Resolves once the deliveries satisfy the condition. One call may be pending at a time. */
  async until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.onPush = () => void (condition() && resolve())
    this.onPush()
    const closed = this.client.closed.then(({ code, reason }) => {
      throw new Error(`closed with ${code} ${reason}`)
    })
    await Promise.race([promise, closed])
  }

  /** @returns the items of a slot up to an offset @throws the error that ends it first */
  async readTo(subscription: RawSubscription, slot: number, end: number): Promise<Item[]> {
    const partition = received(subscription, slot)
    await this.until(() => partition.next >= end || partition.error !== undefined)
    if (partition.error !== undefined) throw new Error(JSON.stringify(partition.error))
    return partition.items
  }

  private find(frame: Frame): RawSubscription {
    const create = (sub: number): RawSubscription => ({
      sub,
      slots: new Map(),
      credit: 0,
      refillAt: 0,
    })
    return this.subscriptions.getOrInsertComputed(frame['sub'] as number, create)
  }

  private receive(frame: Frame): void {
    const subscription = this.find(frame)
    const deliveries = (frame['deliveries'] ?? [frame]) as readonly (Partial<Received> & {
      readonly slot?: number
      readonly bytes?: number
    })[]
    for (const { bytes = 0, error, items = [], next, slot } of deliveries) {
      const partition = received(subscription, slot)
      partition.items.push(...items)
      partition.next = next ?? partition.next
      if (error !== undefined) partition.error = error
      subscription.credit -= bytes
    }
    this.refill(subscription)
  }

  private refill(subscription: RawSubscription): void {
    const { credit, refill, refillAt } = subscription
    if (credit <= refillAt && refill !== undefined) this.grant(subscription, refill() - credit)
  }
}
