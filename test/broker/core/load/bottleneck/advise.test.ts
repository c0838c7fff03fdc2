// The rules and the gain model on observations whose ideal gain is known.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { formatAdvice } from '../../../../../broker/cli/admin/log-advise.ts'
import { advise, listCandidates } from '../../../../../broker/core/load/bottleneck/advise.ts'
import { diagnose } from '../../../../../broker/core/load/bottleneck/diagnose.ts'
import type { Observation } from '../../../../../broker/core/load/bottleneck/observation.ts'
import type { DirUsage, NodeUsage } from '../../../../../broker/core/load/bottleneck/usage.ts'
import type { LogAdvice } from '../../../../../wire/bottleneck.ts'
import { makeLayout, makeNode, observe } from './fixtures.ts'

function adviseOn(
  observation: Observation,
  shape: Parameters<typeof makeLayout>[1] = {},
): LogAdvice {
  const assessment = {
    spec: observation.layout.spec,
    bottleneck: diagnose(observation),
    observation,
  }
  const candidates = listCandidates(assessment).map(spec => ({
    ...makeLayout(spec, spec.startsWith('striped') ? shape : { ...shape, stripes: 1 }),
    weaker: spec.includes('sync=') ? ['acks come first'] : [],
  }))
  return advise(assessment, candidates, [])
}

function expectGain({ recommendation }: LogAdvice, ideal: number): void {
  if (recommendation === null) return expect(ideal).toBeLessThan(1.25)
  const { low, high } = recommendation.gain
  expect(low).toBeGreaterThan(1)
  expect(low).toBeLessThan(ideal)
  expect(high).toBeGreaterThan(ideal)
  expect((high - low) / (high + low)).toBeLessThanOrEqual(0.3)
}

describe('a disk', () => {
  /** Only the first directory is written. */
  const dirsOn = (devices: readonly string[], latencyMs = 1): readonly DirUsage[] =>
    devices.map((device, i) => {
      const busyShare = Number(i === 0)
      return {
        path: `/${i}`,
        device,
        isTarget: true,
        rate: 1e6 * busyShare,
        busyShare,
        syncMs: 200,
        latencyMs,
      }
    })
  const standalone = (fields: Partial<NodeUsage>): Observation =>
    observe(makeLayout('file'), [makeNode('n0', { dirs: dirsOn(['a', 'b', 'c', 'd']), ...fields })])

  it('limits producers that wait for each record by its latency, whatever their sizes', () => {
    const observation = standalone({ dirs: dirsOn(['a'], 199), steadyWaitShare: 0, writeMs: 200 })
    const resourceIf = (isUnbatched: boolean): string =>
      diagnose({ ...observation, isSaturated: false, isUnbatched }).resource
    expect([resourceIf(true), resourceIf(false)]).toEqual(['fsync-latency', 'producers'])
  })

  it('is not named if it is outside the quorum', () => {
    const nodes = ['n0', 'n1', 'n2'].map(node =>
      makeNode(node, { writeMs: 3, waitShare: 0.1, dirs: node === 'n2' ? dirsOn(['a']) : [] }),
    )
    const layout = makeLayout('native', { nodes: 3, replicas: 3 })
    expect(diagnose(observe(layout, nodes, { isSaturated: false })).resource).toBe('producers')
  })

  it('gains as much as the device with the most directories allows', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f'), { minLength: 1 }),
        devices => {
          const advice = adviseOn(standalone({ dirs: dirsOn(devices) }), {
            stripes: devices.length,
          })
          const most = Math.max(...devices.map(a => devices.filter(b => a === b).length))
          expect(advice.bottleneck).toMatchObject({ resource: 'disk-bandwidth', directory: '/0' })
          expectGain(advice, devices.length / most)
        },
      ),
    )
  })

  it.each([
    ['cpu', { activeShare: 0.7, usedCores: 0.7 }],
    ['producers', { writesInFlight: 2 }],
  ])('gains less if the next bottleneck is %s', (next, fields) => {
    const advice = adviseOn(standalone(fields), { stripes: 4 })
    expectGain(advice, 2)
    expect(formatAdvice(advice, [])).toContain(`then limited by ${next}`)
  })

  it.each([
    ['switch', {}],
    ['no-switch', { machine: 'shared' }],
  ])('of a replica leads to %s on nodes with %j', (verdict, fields) => {
    const nodes = [0, 1, 2].map(i =>
      makeNode(`n${i}`, { dirs: dirsOn(['a', 'a']).slice(Math.sign(i)), ...fields }),
    )
    expect(
      adviseOn(observe(makeLayout('native,replicas=1'), nodes), { nodes: 3, stripes: 3 }).verdict,
    ).toBe(verdict)
  })

  it('that is idle at times gains nothing from stripes on the same device', () => {
    const dirs = dirsOn(['a', 'a']).map(dir => ({ ...dir, busyShare: 0.65 * dir.busyShare }))
    expect(adviseOn(standalone({ dirs }), { stripes: 2 }).verdict).toBe('no-switch')
  })

  it('with slow syncs gets a tradeoff, and no recommendation', () => {
    const advice = adviseOn(standalone({ dirs: dirsOn(['a', 'b'], 190) }))
    expect(advice).toMatchObject({ verdict: 'tradeoff', recommendation: null })
    expect(formatAdvice(advice, [])).toMatch(/log try file,sync=1000ms[^]*acks come first/)
  })

  it('gets no estimate with a synchronous mirror, or for a node that is down', () => {
    expect(adviseOn({ ...standalone({}), isMirrored: true }, { stripes: 4 }).verdict).toBe(
      'unknown',
    )
    expect(adviseOn(standalone({}), { nodes: 2, stripes: 2 }).notes[0]).toContain('n1 is down')
  })

  it('is not blamed while the event loop is full', () => {
    expect(adviseOn(standalone({ activeShare: 0.95 }))).toMatchObject({
      bottleneck: { resource: 'cpu' },
      verdict: 'no-switch',
    })
  })
})

describe('a link', () => {
  const heartbeatRate = 5000

  /** Each broker gets 1 MB/s, and n0 is the sequencer. Data queues on the link of the node `full`. */
  function cluster(count: number, replicas: number, full: number, delayMs = 1): Observation {
    const all = Array.from({ length: count }, (_, i) => i)
    const nodes = all.map(to => {
      const peers = all
        .filter(from => from !== to)
        .map(from => ({
          node: `n${from}`,
          receiveRate:
            heartbeatRate +
            (to === 0 ? 1e6 : Number(from === 0 && to < replicas) * (count - 1) * 1e6),
          queueMs: from === full || to === full ? 60 : 0,
        }))
      return makeNode(`n${to}`, { peers, delayMs })
    })
    return observe(makeLayout('native', { nodes: count, replicas }), nodes)
  }

  it('of the sequencer is relieved by stripes with the same replicas', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 5, max: 12 }), fc.constantFrom(3, 5), (nodes, replicas) => {
        const advice = adviseOn(cluster(nodes, replicas, 0), { nodes, stripes: nodes, replicas })
        const tolerated = (replicas - 1) / 2
        expect(advice).toMatchObject({
          bottleneck: { resource: 'link', node: 'n0' },
          recommendation: {
            spec: `striped:auto:native,replicas=${replicas}`,
            failuresTolerated: { before: tolerated, after: tolerated },
          },
        })
        // A striped node receives 1 MB/s for each of its replicas.
        expectGain(advice, ((replicas - 1) * (nodes - 1)) / replicas)
      }),
    )
  })

  it('of a replica is named, and no switch helps on three nodes', () => {
    expect(adviseOn(cluster(3, 3, 2), { nodes: 3, stripes: 3, replicas: 3 })).toMatchObject({
      bottleneck: { resource: 'link', node: 'n2' },
      verdict: 'no-switch',
    })
  })

  it('gets no estimate while a replica falls behind', () => {
    const { layout, nodes } = cluster(3, 3, 0)
    const dir = { path: '/a', device: 'a', isTarget: true, busyShare: 0, syncMs: 1, latencyMs: 1 }
    const lagging = nodes.map((node, i) => ({
      ...node,
      dirs: [{ ...dir, rate: i === 2 ? 1e6 : 3e6 }],
    }))
    const { verdict, notes } = adviseOn(observe(layout, lagging), {
      nodes: 3,
      stripes: 3,
      replicas: 3,
    })
    expect([verdict, notes[0]]).toEqual(['unknown', expect.stringContaining('n2 falls behind')])
  })

  it('is not blamed for the delays of the event loops', () => {
    expect(diagnose(cluster(3, 3, 0, 80)).resource).toBe('unknown')
  })
})

it('blames a backend only if the producers wait for it', () => {
  const layout = makeLayout('s3://bucket/log', { stripes: 0 })
  const paced = makeNode('n0', { waitShare: 0.1, steadyWaitShare: 0 })
  expect(adviseOn(observe(layout, [makeNode('n0')]))).toMatchObject({
    bottleneck: { resource: 'backend' },
    verdict: 'unknown',
  })
  expect(diagnose(observe(layout, [paced], { isRateConstant: true })).resource).toBe('producers')
})
