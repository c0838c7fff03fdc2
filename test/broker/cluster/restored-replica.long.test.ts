// The open segment has replicas on n1 and n2. Then n2 is down, and n1 has an older data directory.

import { cp } from 'node:fs/promises'
import { describe, expect, it } from 'vitest'
import { tailLossId } from '../../../loglets/native/sealed-end.ts'
import { runServices } from '../../simulation/service/service-cluster.ts'
import { World } from '../../simulation/world.ts'
import { write } from '../../support/broker/start/bucket.ts'
import { until } from '../../support/until.ts'
import { firstNode, prepareNodes } from '../core/host/health/real-brokers.ts'
import { continueWithoutEntries, rollBack } from '../core/host/health/rollback.ts'
import { SimNodes } from '../core/host/health/sim-nodes.ts'

async function simulate(test: (nodes: SimNodes) => Promise<void>): Promise<void> {
  const nodes = new SimNodes(new World(1), 3)
  await runServices(nodes.world, () => nodes.start().then(() => test(nodes)))
}

/** Returns the id of the loss. */
async function expectRefusal(nodes: SimNodes): Promise<string> {
  await nodes.clock.sleep(20_000)
  expect(nodes.names.filter(name => nodes.machine(name).node !== undefined)).toEqual([])
  const pattern = /^n3: .*n1 has applied its position.*--accept-loss ([\w-]+)/m
  const errors = nodes.errors.join('\n')
  expect(errors).toMatch(pattern)
  return pattern.exec(errors)?.[1] as string
}

describe.each(['', 'striped:2:'])('on %snative', stripes => {
  it('waits for the other replica if a broker has applied an entry that is missing', () =>
    simulate(async nodes => {
      const bringBack = await rollBack(nodes, { stripes, keepsState: true })
      await expectRefusal(nodes)
      bringBack()
      await nodes.untilHealthy()
      expect(nodes.reports('SEGMENT_TRUNCATED')).toBe(false)
    }))

  it('continues with the --accept-loss that the error names', () =>
    simulate(async nodes => {
      const bringBack = await rollBack(nodes, { stripes, keepsState: true })
      const acceptLoss = await expectRefusal(nodes)
      await nodes.machine('n1').stop('SIGTERM')
      nodes.flags.set('n1', { acceptLoss })
      nodes.machine('n1').start()
      await nodes.untilServing('n1', 'n3')
      await nodes.write('later')
      bringBack()
      await nodes.untilServing('n2')
      // A broker that has skipped lost positions is degraded until it restarts.
      await nodes.machine('n3').stop('SIGTERM')
      nodes.machine('n3').start()
      await nodes.untilServing('n3')
      await nodes.restart('n1', {})
    }))

  it.each([true, false])(
    'stops the node that has applied the entries; partitioned: %s',
    isPartitioned =>
      simulate(async nodes => {
        const n2 = nodes.machine('n2')
        await continueWithoutEntries(nodes, { stripes, isPartitioned })
        await nodes.strict.until('the loss', 30_000, () => nodes.reports('SEGMENT_LOST'))
        await nodes.clock.sleep(5000)
        expect([[...nodes.diverged], n2.node]).toEqual([['n2'], undefined])
        await n2.stop('SIGTERM')
        await Promise.all([n2.directory.state.clear(), n2.disk.remove('state')])
        n2.start()
        await nodes.untilHealthy()
        expect(nodes.reports('SEGMENT_TRUNCATED')).toBe(true)
      }),
  )

  it('continues on a copied directory with --accept-loss, and makes offsets jump', async () => {
    const nodes = await prepareNodes()
    // The segment cannot include n3, which has never started.
    const loglet = `${stripes}native`
    await Promise.all([nodes.start('n1', { loglet }), nodes.start('n2', { loglet })])
    await write(firstNode(nodes), 'a')
    const { segments } = await nodes.withClient(client => client.admin().describeLog())
    await nodes.stopAll()
    const data = `${nodes.data('n1')}-copy`
    await cp(nodes.data('n1'), data, { recursive: true })

    const acceptLoss = tailLossId(segments.at(-1)?.id ?? '')
    await Promise.all([nodes.start('n1', { data, acceptLoss }), nodes.start('n3')])
    await write(firstNode(nodes), 'b')
    await nodes.withClient(async client => {
      const found: unknown[] = []
      const range = { from: 'beginning', until: 'end', onLost: 'skip' } as const
      for await (const { value, offset } of client.read('orders', range))
        found.push([value, offset])
      expect(found).toEqual([
        ['a', 0],
        ['b', 2 ** 32 + 1],
      ])
    })
    await nodes.stop('n3')
    await Promise.all([nodes.start('n2'), nodes.start('n3')])
    await until(() => nodes.running.get('n3')?.broker.health().status === 'ok')
  })
})
