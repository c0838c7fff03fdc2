// Reuses the buffers of reads. With several replays at once, a new buffer outlives two minor GCs, and then only a major
// GC frees it. Idle buffers are a cache of the memory budget, which evicts them. Borrowers count the others themselves.

import type { Allocate } from '../ports/ports.ts'
import type { CacheAccount, CachePool } from './cache-pool.ts'

/** Node pools smaller buffers itself, and larger ones are rare. */
const pooledBytes = { min: 8 << 10, max: 8 << 20 }
/** A buffer's size is rounded up by at most a fifth, but one of up to twice the size is reused. */
const classesPerDoubling = 4

export class BufferPool {
  /** By size class. */
  private readonly idle = new Map<number, ArrayBuffer[]>()
  private readonly account: CacheAccount
  private readonly idleBytesMax: number

  constructor(caches: CachePool, idleBytesMax: number) {
    this.account = caches.open('buffers', () => this.evict())
    this.idleBytesMax = idleBytesMax
  }

  /** Starts a group of buffers that are returned together. If they are never returned, they are collected as usual. */
  lease(): BufferLease {
    const lent: ArrayBuffer[] = []
    return {
      allocate: bytes => {
        if (bytes < pooledBytes.min || bytes > pooledBytes.max) return Buffer.allocUnsafe(bytes)
        const buffer = this.take(bytes)
        lent.push(buffer)
        return new Uint8Array(buffer, 0, bytes)
      },
      release: () => {
        for (const buffer of lent.splice(0)) this.put(buffer)
      },
    }
  }

  private take(bytes: number): ArrayBuffer {
    const sizeClass = Math.ceil(classesPerDoubling * Math.log2(bytes))
    for (let larger = 0; larger < classesPerDoubling; larger++) {
      const buffer = this.remove(sizeClass + larger)
      if (buffer !== undefined) return buffer
    }
    return Buffer.allocUnsafeSlow(Math.ceil(2 ** (sizeClass / classesPerDoubling))).buffer
  }

  /** A full pool evicts the sizes that it has had longest. */
  private put(buffer: ArrayBuffer): void {
    const { account } = this
    const { byteLength } = buffer
    if (byteLength > this.idleBytesMax || !account.hasCapacity(byteLength)) return
    while (account.bytes + byteLength > this.idleBytesMax) this.evict()
    account.makeSpace(byteLength)
    account.add(byteLength)
    const sizeClass = Math.round(classesPerDoubling * Math.log2(byteLength))
    this.idle.getOrInsertComputed(sizeClass, () => []).push(buffer)
  }

  private evict(): void {
    this.remove(this.idle.keys().next().value as number)
  }

  private remove(sizeClass: number): ArrayBuffer | undefined {
    const buffers = this.idle.get(sizeClass)
    const buffer = buffers?.pop()
    if (buffers?.length === 0) this.idle.delete(sizeClass)
    if (buffer !== undefined) this.account.add(-buffer.byteLength)
    return buffer
  }
}

export interface BufferLease {
  readonly allocate: Allocate
  /** No view of the buffers may be used afterwards, not even by a socket or a read in flight. Idempotent. */
  readonly release: () => void
}
