// A rate limit that is enforced after the fact.

import { describe, expect, it } from 'vitest'
import { TokenBucket } from '../../../../broker/core/load/token-bucket.ts'

describe('a token bucket', () => {
  it('allows a one-second burst and throttles the rest', () => {
    const bucket = new TokenBucket(100, 0)
    expect(bucket.take(100, 0)).toBe(0)
    expect(bucket.take(50, 0)).toBe(500)
    expect(bucket.debtMs(200)).toBe(300)
    expect(bucket.debtMs(500)).toBe(0)
  })

  it('holds the average rate for any request sizes', () => {
    const bucket = new TokenBucket(1000, 0)
    let now = 0
    let taken = 0
    while (now < 100_000) {
      now += bucket.take(2500, now)
      taken += 2500
    }
    // The initial burst and the last request are on top of the rate.
    expect(taken / (now / 1000)).toBeGreaterThan(990)
    expect(taken - now).toBeLessThanOrEqual(1000 + 2500)
  })

  it('accumulates at most one second of tokens, and tolerates a clock that stops or goes backward', () => {
    const bucket = new TokenBucket(10, 0)
    expect(bucket.take(20, 60_000)).toBe(1000)
    expect(bucket.take(10, 59_000)).toBe(2000)
  })

  it('keeps its debt when the rate changes, and repays it at the new rate', () => {
    const bucket = new TokenBucket(10, 0)
    bucket.take(30, 0)
    bucket.setRate(40, 0)
    expect(bucket.debtMs(0)).toBe(500)
  })

  it('gives single tokens only while it has some', () => {
    const bucket = new TokenBucket(2, 0)
    expect([bucket.tryTake(0), bucket.tryTake(0), bucket.tryTake(0)]).toEqual([true, true, false])
    expect(bucket.tryTake(500)).toBe(true)
    expect(bucket.isFull(600)).toBe(false)
    expect(bucket.isFull(2000)).toBe(true)
  })
})
