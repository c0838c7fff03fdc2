// Turns the bottleneck into the next step: the specs worth considering, the best of them, or what would help instead.
// Pure. The candidates keep the loglet, its options and its replication factor.

import { syncOption } from '../../../../loglets/file/sync-interval.ts'
import { formatSpec, isAuto, leafOf, parseSpec, stripesMax } from '../../../../loglets/spec.ts'
import type {
  Bottleneck,
  BottleneckResource,
  LogAdvice,
  SwitchRecommendation,
} from '../../../../wire/bottleneck.ts'
import { maxBy, sumBy } from '../../../../wire/statistics.ts'
import { formatMs } from './diagnose.ts'
import { countReplicas, type Estimate, estimateGain, nearlyBest } from './gain.ts'
import { type Layout, meanByWrites, type Observation, totalWriteRate } from './observation.ts'

export interface Assessment {
  readonly spec: string
  readonly bottleneck: Bottleneck
  /** Absent without load, and if reports are missing. */
  readonly observation?: Observation
  /** Set until a load has lasted long enough to be judged. */
  readonly isWarmingUp?: true
}

/** A spec that `checkSwitch` has accepted. */
export interface Candidate extends Layout {
  readonly weaker: readonly string[]
  /** See measured-gain.ts. */
  readonly measured?: Estimate | undefined
}

/** A switch is recommended only if the low end of its range reaches this. */
const gainMin = 1.05

const remedies: Readonly<Record<BottleneckResource, string>> = {
  'disk-bandwidth':
    'add log directories on other devices, use faster disks, or compress in the producers',
  'fsync-latency': 'keep more records in flight in the producers, or use disks with faster syncs',
  link: 'add nodes, use faster links, or compress in the producers',
  cpu: 'send larger batches, spread the clients over more brokers, or give the node more CPU time',
  backend: 'keep more records in flight in the producers, or give the backend more capacity',
  producers:
    'add producers or keep more records in flight, and check their CPU, network and quotas',
  unknown: 'repeat this under a steady load, or measure a spec with `logloom log try`',
}

/** The specs that might relieve the bottleneck, simplest first. */
export function listCandidates({
  spec,
  bottleneck: { resource },
  observation,
}: Assessment): readonly string[] {
  if (observation === undefined || observation.layout.stripes.length === 0) return []
  if (resource === 'producers' || resource === 'unknown') return []
  const { layout, nodes } = observation
  const leaf = leafOf(parseSpec(spec))
  const replicas = countReplicas(layout)
  // The default replication factor depends on the striping only in a larger cluster.
  const isExplicit = nodes.length > 3 && replicas % 2 === 1
  const inner = formatSpec(
    isExplicit ? { ...leaf, options: { ...leaf.options, replicas: String(replicas) } } : leaf,
  )
  const unstriped = layout.stripes.length > 1 ? [inner] : []
  if (resource === 'fsync-latency') return [...unstriped, `${spec},${syncOption}=1000ms`]
  if (resource !== 'disk-bandwidth' && resource !== 'link') return unstriped
  const dirs = Math.min(
    stripesMax,
    Math.max(...nodes.map(node => node.dirs.filter(dir => dir.isTarget).length)),
  )
  const striped = [
    ...(isAuto(parseSpec(spec)) ? [] : [`striped:auto:${inner}`]),
    ...(dirs > 1 && resource !== 'link' ? [`striped:${dirs}:${inner}`] : []),
  ].filter(each => each !== spec)
  // A switch to the same spec may move the sequencer (choose-sequencer.ts).
  const same = resource === 'link' && layout.stripes.length === 1 ? [spec] : []
  return [...same, ...unstriped, ...striped]
}

/** `rejections` say why the other specs of {@link listCandidates} cannot be used. */
export function advise(
  { spec, bottleneck, observation }: Assessment,
  candidates: readonly Candidate[],
  rejections: readonly string[],
): LogAdvice {
  const { resource } = bottleneck
  const without = (verdict: LogAdvice['verdict'], ...notes: readonly string[]): LogAdvice => ({
    spec,
    bottleneck,
    verdict,
    recommendation: null,
    tradeoff: null,
    notes: [...notes, ...rejections, remedies[resource]],
  })
  if (resource === 'unknown') return without('unknown')
  if (observation === undefined || resource === 'producers') return without('no-switch')
  const doubt = findDoubt(observation, resource, candidates)
  if (doubt !== undefined) return without('unknown', doubt)
  const { layout } = observation
  const estimates = candidates
    .filter(to => countReplicas(to) === countReplicas(layout))
    .filter(to => to.measured !== undefined || isPredictable(resource, layout, to))
    .map(to => ({ to, ...(to.measured ?? estimateGain(observation, bottleneck, to)) }))
    .filter(({ to, gain }) => to.spec !== spec || gain.low >= gainMin)
  const best = maxBy(estimates, ({ gain }) => gain.low)
  const chosen = estimates.find(
    ({ gain }) => gain.low >= Math.max(gainMin, nearlyBest * (best?.gain.low ?? 0)),
  )
  const hints = listHints(observation, bottleneck)
  const untried = candidates.find(to => to.stripes.length < layout.stripes.length && !to.measured)
  if (resource === 'cpu' && untried !== undefined) {
    hints.push(
      `stripes cost some CPU time: \`logloom log try ${untried.spec}\` shows what a single one would gain`,
    )
  }
  if (chosen === undefined) {
    return without('no-switch', ...(best ? explainNoGain(best, resource) : []), ...hints)
  }
  const { to, gain } = chosen
  if (to.weaker.length > 0)
    return {
      ...without('tradeoff'),
      tradeoff: { spec: to.spec, gainMin: gain.low, weaker: to.weaker },
    }
  return {
    ...without('switch'),
    recommendation: recommend(observation, to, chosen),
    notes: [...explainGain(layout, to, resource), ...hints],
  }
}

/** The model knows the bytes that a layout moves, but not what its stripes cost in CPU time or in waiting. */
function isPredictable(resource: BottleneckResource, from: Layout, to: Layout): boolean {
  return (
    resource === 'link' || resource === 'disk-bandwidth' || from.waitsForSync !== to.waitsForSync
  )
}

function explainNoGain(
  { to, nextBottleneck }: Estimate & { readonly to: Candidate },
  resource: BottleneckResource,
): readonly string[] {
  if (to.measured !== undefined) {
    return [
      `${to.spec} gained little or nothing at a recent switch: \`logloom log try\` measures it again`,
    ]
  }
  const next = nextBottleneck === resource ? [] : [remedies[nextBottleneck]]
  return [`${to.spec} would gain little or nothing, limited by ${nextBottleneck}`, ...next]
}

function explainGain(from: Layout, to: Candidate, resource: BottleneckResource): readonly string[] {
  if (to.measured !== undefined)
    return ['this gain was measured at a recent switch, under a similar load']
  const others = resource === 'link' ? 'links' : 'disks'
  const assumed = `this assumes that the producers have more to send, and that the other ${others} are as fast`
  const [stripe, ...more] = to.stripes
  if (resource !== 'link' || stripe === undefined || more.length > 0) return [assumed]
  const change =
    from.stripes.length > 1
      ? 'the stripes cost more than they gain'
      : 'the sequencer is on a saturated link'
  return [`${change}: the switch puts a single sequencer on ${stripe.sequencer}`, assumed]
}

function recommend(
  { layout, nodes }: Observation,
  to: Layout,
  { gain, nextBottleneck }: Estimate,
): SwitchRecommendation {
  const beforeMs = meanByWrites(nodes, node => node.writeMs)
  const afterMs = (2 * beforeMs) / (gain.low + gain.high)
  const { length } = to.stripes
  const latency =
    `about ${formatMs(afterMs)} instead of ${formatMs(beforeMs)}` +
    (length > 1 ? `; at a light load p99 may rise, as acks wait for ${length} stripes` : '')
  const failuresTolerated = { before: countTolerated(layout), after: countTolerated(to) }
  return { spec: to.spec, gain, nextBottleneck, latency, failuresTolerated }
}

/** Why the model does not apply, if so. */
function findDoubt(
  { layout, nodes, isMirrored }: Observation,
  resource: BottleneckResource,
  candidates: readonly Layout[],
): string | undefined {
  if (resource === 'cpu') return undefined
  if (isMirrored) return 'acks also wait for the mirror, whose capacity is not known'
  if (layout.stripes.length === 0)
    return 'the speed of other storage is not known until it is used: measure it with `logloom log try`'
  const servers = [layout, ...candidates].flatMap(({ stripes }) =>
    stripes.flatMap(stripe => stripe.servers),
  )
  const absent = servers.find(server => !nodes.some(({ node }) => node === server))
  if (absent !== undefined) return `${absent} is down, so its capacity is not known`
  const lagging = resource === 'fsync-latency' ? undefined : findLagging(nodes, layout)
  return (
    lagging &&
    `${lagging} falls behind the other replicas, and stripes would wait for it: check its link and disks`
  )
}

/** A node that stores much less for each of its stripes than another. */
function findLagging(nodes: Observation['nodes'], { stripes }: Layout): string | undefined {
  const replicas = nodes.flatMap(({ node, dirs }) => {
    const held = stripes.filter(({ servers }) => servers.includes(node)).length
    return held === 0 ? [] : { node, rate: sumBy(dirs, dir => dir.rate) / held }
  })
  const highest = Math.max(...replicas.map(({ rate }) => rate))
  return replicas.find(({ rate }) => rate < highest / 2)?.node
}

function listHints(
  { nodes, layout }: Observation,
  { resource, node, directory }: Bottleneck,
): string[] {
  const hints: string[] = []
  const { dirs = [], writeRate = 0 } = nodes.find(each => each.node === node) ?? {}
  const device = dirs.find(({ path }) => path === directory)?.device
  const sharing = dirs.filter(dir => dir.isTarget && dir.device === device).map(({ path }) => path)
  if (resource === 'disk-bandwidth' && sharing.length > 1)
    hints.push(`these directories share one device: ${sharing.join(', ')}`)
  const share = writeRate / totalWriteRate(nodes)
  if (directory === undefined && share > 1.5 / nodes.length)
    hints.push(
      `${node} receives ${Math.round(100 * share)}% of the writes: spread the clients over the brokers`,
    )
  if ((resource === 'link' || resource === 'disk-bandwidth') && countReplicas(layout) > 3)
    hints.push('replicas=3 would send and store less, but tolerates only one failure')
  return hints
}

/** An ack needs a majority of the replicas. */
function countTolerated(layout: Layout): number {
  return Math.floor((countReplicas(layout) - 1) / 2)
}
