// Table calls over connections that break, so that requests and responses are lost.
//
// Areas: broker/applications/tables

import { describe, expect, it, onTestFinished } from 'vitest'
import type { Client } from '../../../client/index.ts'
import {
  connectForTest,
  keysOf,
  numbers,
  range,
  valuesIn,
} from '../../support/client/table/setup.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()
const brokerPort = (): number => Number(new URL(broker().url).port)
const quickRetries = { retryBackoffMs: 1, retryBackoffMaxMs: 2 }

async function throughBreakable(): Promise<[Client, TcpProxy]> {
  const proxy = await TcpProxy.start(brokerPort())
  onTestFinished(() => proxy.close())
  return [await connectForTest(proxy.url, quickRetries), proxy]
}

describe('table calls', () => {
  it('take effect once and report their real result, wherever the connection is cut', async () => {
    let connections = 0
    const proxy = await TcpProxy.startCutting(
      brokerPort(),
      () => 1500 + ((connections++ * 137) % 1000),
    )
    onTestFinished(() => proxy.close())
    const one = await connectForTest(proxy.url, quickRetries)
    const table = await numbers(one)
    let next = 0
    const expected: string[] = []
    const written = (value: number): { revision: number } => {
      expected.push(`${value}`)
      return { revision: next++ }
    }
    for (let i = 0; proxy.cuts < 25; i++) {
      const put = await table.put('k', i)
      expect(put).toEqual(written(i))
      expect(await table.put('k', -1, { ifRevision: put.revision })).toEqual(written(-1))
      const stale = table.put('k', -2, { ifRevision: put.revision })
      await expect(stale).rejects.toMatchObject({ code: 'CONFLICT' })
      expect(await table.update('k', (n = 0) => n + 2)).toMatchObject(written(1))
      const burst = await Promise.all(range(8).map(n => table.put('k', n)))
      expect(burst).toEqual(range(8).map(written))
      expect(await keysOf(table.list())).toEqual(['k'])
    }
    expect(await valuesIn(await client(), 't')).toEqual(expected)
  })

  it('get the first decision if only the response was lost and the row has changed since', async () => {
    const [one, proxy] = await throughBreakable()
    const [table, direct] = [await numbers(one), await numbers(await client())]
    const { revision } = await table.put('k', 1, { ifRevision: null })
    proxy.dropResponses()
    const swapped = table.put('k', 2, { ifRevision: revision })
    await until(async () => (await direct.get('k'))?.value === 2)
    await direct.put('k', 3)
    proxy.cut()
    proxy.restore()
    expect(await swapped).toEqual({ revision: 1 })
    expect(await valuesIn(one, 't')).toEqual(['1', '2', '3'])
  })

  it('report an unknown outcome, without a retry, if close gives up on them', async () => {
    const [one, proxy] = await throughBreakable()
    const [table, direct] = [await numbers(one), await numbers(await client())]
    await table.put('n', 0, { ifRevision: null })
    let attempts = 0
    const transaction = one.transaction(async tx => {
      attempts++
      tx.put(table, 'n', ((await tx.get(table, 'n'))?.value ?? 0) + 1)
      proxy.dropResponses()
    })
    const failed = expect(transaction).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    await until(async () => (await direct.get('n'))?.value === 1)
    proxy.cut()
    await Promise.all([one.close({ timeoutMs: 0 }), failed])
    expect(attempts).toBe(1)
  })
})
