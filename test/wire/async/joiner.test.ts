import { describe, expect, it } from 'vitest'
import { afterMicrotasks, nextLoopIteration } from '#platform'
import { Joiner } from '../../../wire/async/joiner.ts'

describe('Joiner', () => {
  it('sends the calls of an idle owner together, before the next event loop iteration', async () => {
    const sent: number[][] = []
    const joiner = new Joiner<number>(calls => sent.push(calls))
    const next = nextLoopIteration()
    joiner.add(1)
    for (let depth = 0; depth < 5; depth++) await Promise.resolve()
    joiner.add(2)
    await next
    expect(sent).toEqual([[1, 2]])
  })

  it('joins the calls of a whole event loop iteration while its owner is busy', async () => {
    const sent: number[][] = []
    const joiner = new Joiner<number>(
      calls => sent.push(calls),
      () => true,
    )
    for (const call of [1, 2, 3]) {
      joiner.add(call)
      await new Promise<void>(afterMicrotasks)
    }
    expect(sent).toEqual([])
    await nextLoopIteration()
    expect(sent).toEqual([[1, 2, 3]])
  })

  it('keeps the order across a flush, and across calls that are added while it sends', async () => {
    const sent: number[][] = []
    const joiner: Joiner<number> = new Joiner(calls => {
      if (sent.push(calls) === 2) joiner.add(3)
    })
    joiner.add(1)
    joiner.flush()
    joiner.add(2)
    await nextLoopIteration()
    expect(sent).toEqual([[1], [2], [3]])
  })
})
