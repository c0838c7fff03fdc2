// Relays that send with idempotency keys write no duplicate through failovers.

import { expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { withCluster } from '../../support/cluster.ts'

const rows = Array.from({ length: 6000 }, (_, i) => `${i}`)

function relay(client: Client, onAck: (row: string) => void = () => {}): Promise<unknown> {
  const producer = client.producer()
  const send = (value: string) => producer.send('t', { value }, { idempotencyKey: value })
  return Promise.all(rows.map(row => send(row).then(() => onAck(row))))
}

it('writes each row once and in order, with relays on all brokers while one is killed', () =>
  withCluster(async (cluster, reader) => {
    const { urls } = cluster
    const clients = await Promise.all(
      urls.map((_, i) => connect([...urls.slice(i), ...urls.slice(0, i)], { balance: false })),
    )
    let killed: Promise<unknown> | undefined
    const onAck = (row: string): void => {
      if (row === '1000') killed ??= cluster.kill(0)
    }
    try {
      await Promise.all(clients.map(client => relay(client, onAck)))
      await killed
      await cluster.startNode(0)
      await relay(reader)
    } finally {
      await Promise.all(clients.map(client => client.close({ timeoutMs: 0 })))
    }
    const values: unknown[] = []
    for await (const { value } of reader.read('t', { from: 'beginning', until: 'end' }))
      values.push(value)
    expect(values).toEqual(rows)
  }))

it('makes progress while another broker writes single records without a pause', () =>
  withCluster(async (cluster, client) => {
    const other = await connect(cluster.urls.slice(1), { balance: false })
    const done = new AbortController()
    const writers = Array.from({ length: 16 }, async (_, writer) => {
      const producer = other.producer()
      for (let i = 0; !done.signal.aborted; i++)
        await producer.send('single', { value: 'v' }, { idempotencyKey: `${writer}-${i}` })
    })
    try {
      await expect(relay(client)).resolves.toHaveLength(rows.length)
    } finally {
      done.abort()
      await Promise.all(writers)
      await other.close()
    }
  }))
