// FIFO order and removal in WaitQueue.

import { describe, expect, it } from 'vitest'
import { WaitQueue } from '../../../client/producer/wait-queue.ts'

describe('a wait queue', () => {
  it('returns items in FIFO order, skipping removed ones', () => {
    const queue = new WaitQueue<{ n: number }>()
    const leave = Array.from({ length: 100 }, (_, n) => queue.push({ n }))
    for (const [n, quit] of leave.entries()) if (n % 3 === 0) quit()
    expect(queue.size).toBe(66)
    const taken: number[] = []
    for (let one = queue.shift(); one; one = queue.shift()) {
      taken.push(one.n)
      // Add an item during iteration.
      if (one.n === 50) queue.push({ n: 100 })
    }
    const stayed = Array.from({ length: 101 }, (_, n) => n).filter(n => n === 100 || n % 3 !== 0)
    expect(taken).toEqual(stayed)
    expect(queue.size).toBe(0)
  })

  it('ignores removing an item twice or after it was returned', () => {
    const queue = new WaitQueue<{ n: number }>()
    const first = queue.push({ n: 1 })
    const second = queue.push({ n: 2 })
    expect(queue.shift()).toEqual({ n: 1 })
    first()
    second()
    second()
    expect(queue.size).toBe(0)
    expect(queue.shift()).toBeUndefined()
  })
})
