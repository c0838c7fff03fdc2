// Rules for `readHeads`, `peekHead` and `followTail`. A loglet without them passes with whole entries and `waitTail`.

import assert from 'node:assert/strict'
import { type Entry, type Loglet, position } from '../contract.ts'
import { headPrefixBytes, writeHeadPrefix } from '../entry-head.ts'
import { followTail } from '../follow-tail.ts'
import { readEntries } from '../read-entries.ts'
import { bytesOf, plain, type Rules, range } from './suite.ts'

/** An entry, and the length to which it may be cut. */
interface Sample {
  readonly bytes: Uint8Array
  readonly cutBytes: number
}

export const headRules: Rules = rule => {
  rule('cuts an entry only at the end of an intact head', async loglet => {
    for (const [round, offset] of [0, 3].entries()) {
      const samples = range(0, 12).map(n => sampleOf(n, offset))
      await Promise.all(samples.map(sample => loglet.append(split(sample))))
      await expectHeads(loglet, round * samples.length, samples, offset)
    }
  })

  rule('reads heads during appends', async loglet => {
    const samples = range(0, 60).map(n => sampleOf(n, 0))
    const appends = (async () => {
      for (let n = 0; n < samples.length; n += 5)
        await Promise.all(samples.slice(n, n + 5).map(sample => loglet.append(split(sample))))
    })()
    for (let at = 0; at < samples.length; ) {
      const { tail } = await loglet.waitTail(position(at))
      await expectHeads(loglet, at, samples.slice(at, tail), 0)
      at = tail
    }
    await appends
    await loglet.seal()
    await expectHeads(loglet, 0, samples, 0)
  })

  rule('pushes committed tails until the seal, and peeks at the right heads', async loglet => {
    const samples = range(0, 30).map(n => sampleOf(n, 0))
    const peeked = new Map<number, ReturnType<NonNullable<Loglet['peekHead']>>>()
    const { promise: reachedEnd, resolve: reachEnd } = Promise.withResolvers<void>()
    const onTail = (tail: number): void => {
      for (let at = peeked.size; at < tail; at++) peeked.set(at, loglet.peekHead?.(position(at), 0))
      if (tail >= samples.length) reachEnd()
    }
    const following = followTail(loglet, position(0), onTail, new AbortController().signal)
    for (let n = 0; n < samples.length; n += 3)
      await Promise.all(samples.slice(n, n + 3).map(sample => loglet.append(split(sample))))
    await reachedEnd
    await loglet.seal()
    assert.equal((await following).sealed, true)
    assert.equal(peeked.size, samples.length)
    for (const [at, head] of peeked) {
      const { bytes, cutBytes } = samples[at] as Sample
      assert.ok(head !== 'filler', `position ${at} is no filler`)
      if (head === undefined || head.length === bytes.length)
        assert.deepEqual(plain(head ?? bytes), bytes)
      else assert.deepEqual(plain(head), bytes.slice(0, cutBytes))
    }
  })

  rule('returns heads that the reader may modify, and none below the trim point', async loglet => {
    const samples = range(0, 8).map(n => sampleOf(n, 0))
    for (const [n, sample] of samples.entries()) {
      await loglet.append(split(sample))
      const [item] = await readEntries(loglet, position(0), position(n + 1), 1, 0)
      if (item?.kind === 'entry') item.bytes.fill(0)
    }
    for (const item of await readEntries(loglet, position(4), position(8), 1 << 20, 0))
      if (item.kind === 'entry') item.bytes.fill(0)
    await expectHeads(loglet, 4, samples.slice(4), 0)
    await loglet.prefixTrim(position(6))
    const [first] = await readEntries(loglet, position(4), position(8), 1 << 20, 0)
    assert.deepEqual(first, { ...first, kind: 'gap', gap: 'trimmed', from: 4 })
  })
}

/** In turn: a head with a body, only a head, no head, and a head with a wrong CRC. */
function sampleOf(n: number, offset: number): Sample {
  const headEnd = offset + headPrefixBytes + 20 + n
  const bytes = bytesOf(n, n % 4 === 1 ? headEnd : 3000)
  if (n % 4 !== 2) writeHeadPrefix(bytes.subarray(offset, headEnd))
  if (n % 4 === 3) bytes[headEnd - 1] = ~(bytes[headEnd - 1] as number)
  return { bytes, cutBytes: n % 4 === 0 ? headEnd : bytes.length }
}

/** A head may span the buffers of an entry. */
function split({ bytes }: Sample): Entry {
  return [bytes.slice(0, 6), bytes.slice(6, 25), bytes.slice(25)]
}

async function expectHeads(
  loglet: Loglet,
  from: number,
  samples: readonly Sample[],
  offset: number,
): Promise<void> {
  const to = position(from + samples.length)
  for (let at = from; at < to; ) {
    const items = await readEntries(loglet, position(at), to, 4096, offset)
    assert.ok(items.length > 0, `no item at ${at}, below ${to}`)
    for (const item of items) {
      assert.ok(item.kind === 'entry' && item.position === at && at < to, `no entry at ${at}`)
      const { bytes, cutBytes } = samples[at++ - from] as Sample
      const isCut = item.bytes.length !== bytes.length
      assert.deepEqual(plain(item.bytes), isCut ? bytes.slice(0, cutBytes) : bytes)
    }
  }
}
