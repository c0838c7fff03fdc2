// The cost of authentication, ACLs and TLS: the same load on brokers that differ only in these.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect, type NewAclBinding } from '../../client/index.ts'
import { type Server, startBroker } from '../brokers.ts'
import { makeCertificate, type Tls } from '../certificate.ts'
import { alternate, type BenchContext } from '../context.ts'
import { type FramesResult, framesLoad, framesResult } from '../load/common-loads.ts'
import { withGenerator } from '../load/generator.ts'
import type { FramesTarget } from '../load/load.ts'
import { blocks, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, quantileOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly turnMs: number
}

interface Row {
  readonly side: string
  readonly shape: string
  readonly mb: Spread
  /** Per second. */
  readonly requests: number
  /** Request rate relative to the unsecured broker in the same round; `min` and `max` are the quartiles. */
  readonly ratio: Spread
  readonly p50: Spread
  /** Broker CPU time. */
  readonly cpuUsPerRequest: number
}

interface Result {
  readonly rows: readonly Row[]
}

interface Secured {
  readonly name: string
  readonly server: Server
  readonly credential: { readonly token?: string; readonly caFile?: string }
}

const shapes = [
  { name: '64 KB batches of 1 KB records', recordBytes: 1024, batchBytes: 65_536, inFlight: 8 },
  { name: 'one record of 100 B each', recordBytes: 100, batchBytes: 172, inFlight: 64 },
] as const
const sideNames = ['off', 'tokens and ACLs', 'TLS', 'tokens, ACLs and TLS'] as const
/** ACL count; all but one belong to other principals, so that the lookup has work to do. */
const aclCount = 500
const topic = 'bench'
const warmUps = 3
/**
 * Deletes data early, so that it fits in the `memory` loglet, which keeps the disk from hiding the cost of security.
 */
const shortRetention = [
  '--log-retention-bytes=1048576',
  '--reclaim-bytes-min=33554432',
  '--memory-loglet-bytes-max=1073741824',
]

export const securityCost = scenario<Params, Result>({
  name: 'limits-security-cost',
  group: 'limits',
  title: 'Authentication and TLS',
  params: {
    tiny: { rounds: 1, turnMs: 50 },
    short: { rounds: 21, turnMs: 100 },
    full: { rounds: 301, turnMs: 200 },
  },
  seconds: p => 5 + (p.rounds + warmUps) * sideNames.length * shapes.length * (p.turnMs / 1000),
  run: async (p, context) => {
    const tls = makeCertificate(context)
    const brokers = [
      await startSecured(context, 'off'),
      await startSecured(context, 'tokens and ACLs', { tokens: true }),
      await startSecured(context, 'TLS', { tls }),
      await startSecured(context, 'tokens, ACLs and TLS', { tokens: true, tls }),
    ]
    const sides = brokers.map(
      ({ server, credential }): FramesTarget => ({
        driver: 'frames',
        url: server.url,

        ...credential,
      }),
    )
    const cpuNow = (): Promise<readonly number[]> =>
      Promise.all(brokers.map(async ({ server }) => (await server.gauges()).cpuMs))
    const rows: Row[] = []
    for (const load of shapes) {
      const shape = load.name
      await runSlices(sides, load, { ...p, rounds: warmUps }, context)
      const before = await cpuNow()
      const results = await runSlices(sides, load, p, context)
      const after = await cpuNow()
      const rates = results.map(slices => slices.map(slice => slice.batches / slice.seconds))
      results.forEach((slices, i) => {
        const requests = slices.reduce((sum, slice) => sum + slice.batches, 0)
        rows.push({
          side: sideNames[i] as string,
          shape,
          mb: spreadOf(slices.map(({ bytes, seconds }) => bytes / 1e6 / seconds)),
          requests: medianOf(rates[i] ?? []),
          ratio: quartilesOf(rates[i] ?? [], rates[0] ?? []),
          p50: spreadOf(slices.map(({ p50 }) => p50)),
          cpuUsPerRequest: (((after[i] ?? 0) - (before[i] ?? 0)) * 1000) / requests,
        })
      })
      context.tick(shape)
    }
    return { rows }
  },
  section,
})

/** One client loads the brokers in short alternating time slices, so that background load affects them alike. */
function runSlices(
  sides: readonly FramesTarget[],
  shape: (typeof shapes)[number],
  { rounds, turnMs }: Params,
  context: BenchContext,
): Promise<readonly (readonly FramesResult[])[]> {
  const frames = { ...shape, topic }
  const load = framesLoad(frames, { kind: 'closed', callers: shape.inFlight })
  const limit = { seconds: turnMs / 1000 }
  return withGenerator(sides, generator =>
    alternate(context, rounds, [...sides.keys()], async target =>
      framesResult(frames, await generator.call('produce', { ...load, target }, limit)),
    ),
  )
}

/** Median and quartiles of the per-round ratios. */
function quartilesOf(values: readonly number[], base: readonly number[]): Spread {
  const ratios = values.map((value, i) => value / (base[i] as number))
  const [min, max] = [quantileOf(ratios, 0.25), quantileOf(ratios, 0.75)]
  return { median: medianOf(ratios), min, max, n: ratios.length }
}

/** Starts a broker and creates the topic and, if tokens are required, a principal that may write to it. */
async function startSecured(
  context: BenchContext,
  name: (typeof sideNames)[number],
  { tokens = false, tls }: { readonly tokens?: boolean; readonly tls?: Tls } = {},
): Promise<Secured> {
  const data = context.directory('broker')
  const server = await startBroker(context, {
    loglet: 'memory',
    data,
    args: [
      ...shortRetention,
      ...(tokens ? ['--authentication', 'required'] : []),
      ...(tls ? ['--tls-cert-file', tls.cert, '--tls-key-file', tls.key] : []),
    ],
  })
  const trust = tls === undefined ? {} : { caFile: tls.cert }
  const admin = await connect(server.url, {
    ...(tokens ? { token: readFileSync(join(data, 'admin.token'), 'utf8').trim() } : {}),
    ...(tls ? { tls: { ca: readFileSync(tls.cert, 'utf8') } } : {}),
  })
  try {
    await admin.admin().createTopic({ topic })
    if (!tokens) return { name, server, credential: trust }
    const principal = 'User:load'
    const acl = { principal, resource: 'topic', name: topic, operation: 'write' } as const
    const others = Array.from({ length: aclCount - 1 }, (_, i): NewAclBinding => {
      return { ...acl, principal: `User:other-${i}`, name: `topic-${i}` }
    })
    await admin.admin().createAcls([acl, ...others])
    const { token } = await admin.admin().createToken({ principal })
    return { name, server, credential: { token, ...trust } }
  } finally {
    await admin.close()
  }
}

function section({ rows }: Result): Section {
  return {
    body: blocks(
      `Throughput relative to an unsecured broker, with ${aclCount} ACLs and the \`memory\` loglet.
      Ranges are quartiles.`,
      table(
        ['security', '64 KiB batches', 'single 100 B records'],
        sideNames
          .slice(1)
          .map(side => [
            side,
            ...rows.filter(row => row.side === side).map(row => timesSpread(row.ratio)),
          ]),
      ),
    ),
  }
}
