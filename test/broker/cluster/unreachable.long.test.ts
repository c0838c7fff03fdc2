// Without a quorum, clients get a clear error or the last known state: never a hang, never INTERNAL.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, ReadRetry } from '../../../client/index.ts'
import { produceNumbers, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'

const records = 50
let nodes: ThreeNodes
let client: Client

beforeAll(async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll()
  await nodes.stop('n3')
  client = await nodes.connect('n1')
  await client.admin().createTopic('t')
  await client.admin().sealLog()
  await client.admin().switchLog('native,replicas=1')
  await produceNumbers(client, records)
  await client.admin().switchLog('native')
  await client.close()
  // The records are in a segment on n1 only. Without a cache, the third node must read them from the log.
  await nodes.start('n3', { tailCacheBytes: 0 })
  const late = await nodes.connect('n3')
  await late.admin().sealLog()
  await late.close()
  await Promise.all([nodes.stop('n1'), nodes.stop('n2')])
  client = await nodes.connect('n3')
})

afterAll(async () => {
  await client?.close()
  await nodes.close()
})

describe('a node without a quorum', () => {
  it('describes the last known state of the log, and says so', async () => {
    const { segments, stale } = await client.admin().describeLog()
    expect(segments.length).toBeGreaterThan(1)
    expect(stale).toMatch(/segment \d+ is unavailable/)
  })

  it('describes the cluster immediately', async () => {
    const { nodes } = await client.admin().describeCluster()
    expect(nodes.map(({ node, up }) => [node, up])).toEqual([
      ['n1', false],
      ['n2', false],
      ['n3', true],
    ])
  })

  it('rejects requests that need the tail of the log, naming the required nodes', async () => {
    await expect(client.admin().listTopics()).rejects.toMatchObject({
      code: 'LOG_UNAVAILABLE',
      retriable: true,
      message: expect.stringMatching(/n1|n2/),
    })
  })

  it('completes a log verification, naming the ranges whose replicas are unreachable', async () => {
    const { ok, damaged } = await client.admin().verifyLog()
    expect(ok).toBe(false)
    expect(damaged.map(({ kind }) => kind)).toContain('unreachable')
  })

  it('reports to readers why they wait, and they resume when the nodes are back', async () => {
    const heard: ReadRetry[] = []
    let hear: () => void = () => {}
    const refused = new Promise<void>(resolve => {
      hear = resolve
    })
    const onRetry = (retry: ReadRetry): void => {
      heard.push(retry)
      hear()
    }
    const values: unknown[] = []
    const reading = (async () => {
      for await (const { value } of client.read('t', { from: 'beginning', until: 'end', onRetry }))
        values.push(value)
    })()
    await refused
    expect(heard[0]).toMatchObject({ topic: 't', error: { code: 'LOG_UNAVAILABLE' } })
    await Promise.all([nodes.start('n1'), nodes.start('n2')])
    await reading
    expect(values).toEqual(Array.from({ length: records }, (_, i) => `${i}`))
  })

  it('is healthy again afterwards, without a reconfiguration', async () => {
    const { url = '' } = nodes.running.get('n3') ?? {}
    for (;;) {
      const health = await fetch(`${url.replace('ws', 'http')}/health`)
      const { status, problems } = (await health.json()) as { status: string; problems: string[] }
      if (status === 'ok') break
      expect(problems).not.toEqual([])
    }
  })
})
