// Rules for several handles on one loglet, as in a cluster, where each broker has its own. They catch state that a
// handle keeps to itself: a cached tail, a local seal flag, positions assigned without the store.

import assert from 'node:assert/strict'
import { type Loglet, LogletSealedError, position, type TailState } from '../contract.ts'
import { AppendHistory } from './append-history.ts'
import {
  appendMany,
  bytesOf,
  expectEntries,
  failureOf,
  plain,
  range,
  readAll,
  type WriterRules,
} from './suite.ts'

export const writerRules: WriterRules = rule => {
  rule('gives concurrent appends distinct, dense positions', async handles => {
    const history = new AppendHistory()
    const write = async (handle: Loglet): Promise<void> => {
      for (const _ of range(0, 6)) await history.append(handle)
    }
    await all([...handles, ...handles].map(write))
    await history.verify(handles)
  })

  rule('acks the pipelined appends of each handle in position order', async handles => {
    const history = new AppendHistory()
    const write = async (handle: Loglet): Promise<void> => {
      const acked: number[] = []
      await all(range(0, 30).map(() => history.append(handle).then(at => acked.push(at))))
      assert.deepEqual(
        acked,
        acked.toSorted((a, b) => a - b),
      )
    }
    await all(handles.map(write))
    await history.verify(handles)
  })

  rule('does not interleave large entries', async handles => {
    const history = new AppendHistory()
    await all(handles.map(handle => history.append(handle, 1 << 20)))
    await history.verify(handles.slice(0, 1))
  })

  rule('orders an append after all that were acked on other handles', async handles => {
    const history = new AppendHistory()
    for (const writer of [0, 1, 2, 2, 0, 2, 1, 1, 0])
      await history.append(handles[writer] as Loglet)
    await history.verify(handles)
  })

  rule('reports a tail that covers the acks and tails of other handles', async handles => {
    const history = new AppendHistory()
    let reported = 0
    const check = async (handle: Loglet): Promise<void> => {
      const floor = Math.max(history.ackedTail, reported)
      const { tail } = await handle.checkTail()
      assert.ok(tail >= floor, `tail ${tail} is below ${floor}, which was known before the call`)
      reported = Math.max(reported, tail)
    }
    const write = async (handle: Loglet): Promise<void> => {
      for (const _ of range(0, 5)) {
        await history.append(handle)
        await all(handles.map(check))
      }
    }
    // The third handle learns nothing from acks of its own.
    await all(handles.slice(0, 2).map(write))
  })

  rule('wakes waiters when another handle appends or seals', async ([a, b, c]) => {
    const history = new AppendHistory()
    for (const writer of [a, b, a]) {
      const { tail } = await c.checkTail()
      const waiting = waitTail(c, tail)
      // Gives the wait time to reach the store. It may already resolve, because of a late filler.
      await c.checkTail()
      await history.append(writer)
      const woken = await waiting
      assert.ok(woken.tail > tail && woken.tail <= (await writer.checkTail()).tail)
    }
    const waiting = [b, c].map(handle => waitTail(handle, Number.MAX_SAFE_INTEGER))
    await a.seal()
    for (const { sealed } of await Promise.all(waiting)) assert.equal(sealed, true)
  })

  rule('stops all handles when one of them seals', async ([a, b, c], open) => {
    const history = new AppendHistory()
    for (const writer of [a, b, c, b]) await history.append(writer)
    await a.seal()
    // One handle finds the seal by appending, and one by checking the tail.
    assert.ok((await failureOf(history.append(b))) instanceof LogletSealedError)
    const handles = [c, b, a, await open()]
    for (const handle of handles) assert.equal((await handle.checkTail()).sealed, true)
    for (const handle of handles)
      assert.ok((await failureOf(history.append(handle))) instanceof LogletSealedError)
    await history.verify(handles)
  })

  rule('acks nothing at or past any sealed tail when seals race with appends', async handles => {
    const history = new AppendHistory()
    const [a, b, c] = handles
    let sealedTail = Number.POSITIVE_INFINITY
    const sealsDone = new AbortController()
    const write = async (handle: Loglet): Promise<void> => {
      // Bounded, because appends that never yield to the event loop would starve a seal that does.
      for (let n = 0; n < 200 && !sealsDone.signal.aborted; n++) await history.append(handle)
    }
    const seal = async (handle: Loglet): Promise<void> => {
      for (const _ of range(0, 3)) await history.append(handle).catch(ignoreSeal)
      await handle.seal()
      const { tail, sealed } = await handle.checkTail()
      sealedTail = Math.min(sealedTail, tail)
      assert.equal(sealed, true)
    }
    const sealing = all([seal(b), seal(c)]).finally(() => sealsDone.abort())
    await all<unknown>([sealing, ...[a, a, b, b].map(handle => write(handle).catch(ignoreSeal))])
    assert.ok(
      history.ackedTail <= sealedTail,
      `${history.ackedTail - 1} was acked, sealed at ${sealedTail}`,
    )
    await history.verify(handles)
  })

  rule('shares the trim point', async ([a, b, c]) => {
    await appendMany(a, 12)
    await c.checkTail()
    // This handle has not seen the tail, which limits a trim.
    assert.equal(await b.prefixTrim(position(7)), 7)
    // Until a handle asks for the trim point, it may still return trimmed entries.
    for (const item of await readAll(c, 0, 12))
      if (item.kind === 'entry') assert.deepEqual(plain(item.bytes), bytesOf(item.position))
      else assert.ok(item.gap === 'trimmed' && item.to <= 7, `${item.gap} up to ${item.to}`)
    for (const handle of [a, c]) {
      assert.equal(await handle.prefixTrim(position(3)), 7)
      for (const item of await readAll(handle, 0, 7))
        assert.ok(item.kind === 'gap' && item.gap === 'trimmed')
      await expectEntries(handle, 7, range(7, 12))
    }
  })

  rule('keeps working while other handles are opened and closed', async ([a, b, c], open) => {
    const history = new AppendHistory()
    for (const writer of [a, b]) await history.append(writer)
    const late = await open()
    await history.verify([late])
    for (const writer of [a, late]) await history.append(writer)
    const waiting = waitTail(c, (await c.checkTail()).tail)
    await Promise.all([a.close(), late.close()])
    await history.append(b)
    assert.equal((await waiting).sealed, false)
    await history.append(c)
    await history.verify([b, c])
  })

  rule('stores a conditional append exactly if it returns a position', async handles => {
    const history = new AppendHistory()
    const appendBelow = async (handle: Loglet, limit: number): Promise<boolean> => {
      const result = await history.attempt(
        entry => handle.appendBelow?.(entry, position(limit)) ?? handle.append(entry),
      )
      if (typeof result === 'number') return true
      assert.ok(result.next >= limit, `a conflict at ${result.next}, below the limit ${limit}`)
      // The positions that it reports as taken commit.
      await handle.waitTail(position(result.next - 1))
      return false
    }
    for (const handle of handles) {
      const { tail } = await handle.checkTail()
      const stored = await all(handles.map(each => appendBelow(each, tail + 1)))
      assert.ok(stored.includes(true), `no append took the free position ${tail}`)
      await appendBelow(handle, tail + 1)
      await history.append(handle)
    }
    await history.verify(handles)
  })
}

/** Like `Promise.all`, but no task is still running when it rejects. */
async function all<T>(tasks: readonly Promise<T>[]): Promise<readonly T[]> {
  await Promise.allSettled(tasks)
  return Promise.all(tasks)
}

/** A wait that is awaited later. If the rule fails before that, closing the handle causes no unhandled rejection. */
function waitTail(handle: Loglet, beyond: number): Promise<TailState> {
  const waiting = handle.waitTail(position(beyond))
  waiting.catch(() => {})
  return waiting
}

function ignoreSeal(error: unknown): void {
  if (!(error instanceof LogletSealedError)) throw error
}
